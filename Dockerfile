# The test cluster as an image: docker build -t assay .  See docs/your-code.md.
FROM golang:1.27 AS build
WORKDIR /src
COPY . .
# Any user can write /tmp and /certs, so that --user and runAsUser work.
RUN mkdir -p /out/etc/ssl/certs && cp /etc/ssl/certs/ca-certificates.crt /out/etc/ssl/certs/ && mkdir -m 1777 /out/tmp /out/certs
RUN CGO_ENABLED=0 go build -trimpath -o /out/bin/assay ./cmd/assay

FROM scratch
COPY --from=build --chown=65534:65534 /out /
USER 65534:65534
# The control socket is in /dev/shm, which is writable even with a read-only root file system.
ENV PATH=/bin HOME=/tmp XDG_CACHE_HOME=/dev/shm
WORKDIR /tmp
EXPOSE 9092-9094
HEALTHCHECK --interval=2s --start-period=30s CMD ["assay", "cluster", "status"]
ENTRYPOINT ["assay", "cluster", "--listen", "0.0.0.0", "--port", "9092"]
