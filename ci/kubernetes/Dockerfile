# The image for nightly runs. It includes Go and the sources, because mutants are built from them.
#   git archive HEAD | docker build -f ci/kubernetes/Dockerfile -t assay-nightly -
ARG BASE=golang:1.27
FROM ${BASE}
RUN useradd --uid 10001 --create-home assay && install -d -o assay -g assay /assay
USER 10001:10001
ENV HOME=/home/assay GOPATH=/home/assay/go
WORKDIR /assay
COPY --chown=10001:10001 . .
# This fills the caches that every pod starts with.
RUN go mod download && ci/nightly --help
