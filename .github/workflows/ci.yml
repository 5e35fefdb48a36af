name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  ci: # .ci/run's stages, and those that take too long for one machine, as parallel jobs
    name: ${{ matrix.targets }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include: # `cache` names a set of compiler flags; one job saves each cache
          - { targets: demo test, cache: plain, saves: true }
          - { targets: lint, cache: lint, saves: true }
          - { targets: integration-race, cache: race, saves: true }
          - { targets: integration-harness, cache: plain }
          - { targets: integration-broker, cache: plain }
          - { targets: integration-clients integration-service integration-databases, cache: plain }
          - { targets: integration-packaging integration-browser integration-queues, cache: plain }
          - { targets: integration-real integration-own-server findings-sample, cache: plain }
          - { targets: integration-defaults, cache: plain }
          - { targets: matrix mutants-sample example, cache: plain }
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the build version is derived from the tags
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          cache: false # its cache is saved only when go.sum changes
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: mamba-org/setup-micromamba@v2 # for Valkey and Mosquitto
      # One cache a day: one for each commit would evict the nightly run's failure history.
      - id: today
        run: date -u +date=%F >> "$GITHUB_OUTPUT"
      - name: Restore Go's caches
        id: cache
        uses: actions/cache/restore@v5
        with:
          path: |
            ~/.cache/go-build
            ~/go/pkg/mod
          key: go-${{ matrix.cache }}-${{ steps.today.outputs.date }}
          restore-keys: go-${{ matrix.cache }}-
      - run: go clean -testcache # reuse compiled packages, but not test results
      - run: sudo env "PATH=$PATH" "HOME=$HOME" "JAVA_HOME=$JAVA_HOME" .ci/run ${{ matrix.targets }} # it installs packages
      - name: Save Go's caches
        if: matrix.saves && github.ref == 'refs/heads/main' && steps.cache.outputs.cache-hit != 'true'
        uses: actions/cache/save@v5
        with:
          path: |
            ~/.cache/go-build
            ~/go/pkg/mod
          key: ${{ steps.cache.outputs.cache-primary-key }}
  release-builds:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - name: Build the archives for Linux and macOS, on amd64 and arm64
        run: ci/release.sh snapshot dist
