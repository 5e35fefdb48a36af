# The test cluster as an image: docker build -t assay .  See docs/test-cluster.md.
FROM golang:1.26 AS build
WORKDIR /src
COPY . .
RUN mkdir -p /out/tmp /out/certs && CGO_ENABLED=0 go build -trimpath -o /out/bin/assay ./cmd/assay

FROM scratch
COPY --from=build --chown=65534:65534 /out /
USER 65534:65534
ENV PATH=/bin HOME=/tmp
WORKDIR /tmp
EXPOSE 9092-9094
HEALTHCHECK --interval=2s --start-period=30s CMD ["assay", "cluster", "status"]
ENTRYPOINT ["assay", "cluster", "--listen", "0.0.0.0", "--port", "9092"]
