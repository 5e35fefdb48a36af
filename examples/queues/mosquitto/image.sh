#!/usr/bin/env bash
# Builds the image that mosquitto.yaml names from conda-forge's package.
set -euo pipefail
cd "$(dirname "$0")"
version=$(sed -n 's/^version: //p' mosquitto.yaml)
prefix=$(dirname "$PWD")/bin/mosquitto-$version
[ -x "$prefix/sbin/mosquitto" ] ||
	micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "mosquitto==$version"
../../../ci/local-image.sh "assay-mosquitto:$version" "$prefix/sbin"
