#!/usr/bin/env bash
# Downloads the test histories of Knossos, Elle and elle-cli at pinned commits. Their licences
# differ from assay's, so they are not in the repository.
# usage: ci/groundtruth.sh DIR, and then set ASSAY_GROUNDTRUTH to the absolute path of DIR
set -euo pipefail
out=${1:?usage: ci/groundtruth.sh DIR}
objects=$(mktemp -d)
trap 'rm -rf "$objects"' EXIT
git init -q --bare "$objects"

fetch() {
	local repository=$1 commit=$2 directory=$3 to=$out/${1#*/}
	git --git-dir="$objects" fetch -q --depth 1 "https://github.com/$repository" "$commit"
	mkdir -p "$to"
	git --git-dir="$objects" archive "$commit:$directory" | tar -xf - -C "$to"
}

fetch jepsen-io/knossos 9b2c79e93c601fff49d7886963cc4fd7b61b728d data
fetch jepsen-io/elle ccdee6fab6c816a605ed24f72723747af054adf8 histories
fetch ligurio/elle-cli 0e3fd6ea923f8c2f1ee89f153e0e413530b1fa43 histories
