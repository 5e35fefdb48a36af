# Publishes a release with binaries for a tag. See "Releases" in CONTRIBUTING.md for the preceding steps.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - run: ci/release.sh "$GITHUB_REF_NAME" dist
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --title "assay $GITHUB_REF_NAME" --notes-file dist/notes.txt dist/*.tar.gz dist/SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
