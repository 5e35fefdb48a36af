#!/usr/bin/env bash
# Builds the two images from this machine's packages.
set -euo pipefail
image=$(dirname "$0")/../../ci/local-image.sh
java=$(dirname "$(dirname "$(readlink -f "$(command -v java)")")")
"$image" assay-postgres:dev /usr/lib/postgresql/*/{bin,lib} /usr/share/postgresql /usr/share/zoneinfo/UTC
"$image" assay-zookeeper:dev "$java"/{bin,conf,lib} /usr/share/java /usr/bin/cp
