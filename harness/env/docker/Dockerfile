# A node's container: one static binary, which is the broker node and the fault agent. No shell, no packages.
FROM scratch
COPY assay /assay
ENTRYPOINT ["/assay"]
