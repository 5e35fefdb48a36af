#!/usr/bin/env bash
# Builds the release files in a directory: binaries, their hashes, and the notes from CHANGELOG.md.
# The version "snapshot" builds the same files for any commit, without notes.
# usage: ci/release.sh v1.2.3 DIR [OS/ARCH...]
set -euo pipefail
version=${1-}
if [[ $# -lt 2 || ! $version =~ ^(v[0-9]+\.[0-9]+\.[0-9]+|snapshot)$ ]]; then
	echo "usage: ci/release.sh v1.2.3 DIR [OS/ARCH...]" >&2
	exit 1
fi
mkdir -p "$2"
out=$(cd "$2" && pwd)
shift 2
[ $# -gt 0 ] || set -- linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
cd "$(dirname "$0")/.."
GOFLAGS="$(go env GOFLAGS) $(<ci/goflags)"
export GOFLAGS

# The notes are the version's section, up to the next heading or the links.
awk -v start="## [${version#v}]" '/^## |^\[.*\]: / { on = index($0, start) == 1; next } on' CHANGELOG.md >"$out/notes.txt"
if [ "$version" != snapshot ] && ! grep -q '[^[:space:]]' "$out/notes.txt"; then
	echo "CHANGELOG.md has no section [${version#v}]: rename [Unreleased]" >&2
	exit 1
fi

# Prints the licences and notices of Go and of each module that is linked into a binary.
licenses() {
	local goroot module dir file files
	goroot=$(go env GOROOT)
	echo "assay includes the software below. The source of each module is available with: go mod download MODULE@VERSION"
	printf '\n==== Go\n\n'
	cat "$goroot/LICENSE" 2>/dev/null || echo "https://go.dev/LICENSE" # some distributions move the file
	go version -m "$@" | awk '$1 == "dep" { print $2 }' | sort -u | xargs go list -m -f '{{.Path}}@{{.Version}} {{.Dir}}' |
		while read -r module dir; do
			files=$(find "$dir" -type f \( -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' \) ! -name '*.go' | sort)
			if [ -z "$files" ]; then
				echo "$module has no licence file" >&2
				exit 1
			fi
			while read -r file; do
				printf '\n==== %s: %s\n\n' "$module" "${file#"$dir"/}"
				cat "$file"
			done <<<"$files"
		done
}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp LICENSE "$work"
# usage: build OS ARCH NAME
build() {
	CGO_ENABLED=0 GOOS=$1 GOARCH=$2 go build \
		-ldflags "-s -w -X github.com/assay-project/assay/cli.version=$version" -o "$work/$3" ./cmd/assay
	binaries+=("$3")
}
for platform in "$@"; do
	archive=assay_${version#v}_${platform/\//_}.tar.gz
	binaries=()
	build "${platform%/*}" "${platform#*/}" assay
	[ "${platform%/*}" = linux ] || build linux "${platform#*/}" assay-linux # it runs in containers
	licenses "${binaries[@]/#/$work/}" >"$work/THIRD_PARTY_LICENSES"
	tar -czf "$out/$archive" -C "$work" "${binaries[@]}" LICENSE THIRD_PARTY_LICENSES
	echo "$archive"
done
cd "$out"
if command -v sha256sum >/dev/null; then sha256sum ./*.tar.gz; else shasum -a 256 ./*.tar.gz; fi | sed 's,\./,,' >SHA256SUMS
