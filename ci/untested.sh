#!/usr/bin/env bash
# Lists what a test suite left out, because go test does not show skipped tests.
# usage: ci/untested.sh test|integration|commit
set -u
untested() { echo "NOT TESTED: $1" >&2; }

missing=$(bin/assay version --replay | sed -n 's/^missing: //p')
[ -z "$missing" ] || untested "byte-identical replay, and the output that the manual quotes: $missing"
[ "$(id -u)" = 0 ] || untested "that assay clean leaves the files of other users alone: it needs root"

if [ "${1-}" = test ]; then
	cat <<END
The fast suite passed for ${TEST_PACKAGES:-./...}. The following are tested only by make integration:
  the race detector; Docker, Linux namespaces and FUSE; real systems and clients; the browser;
  packaging, Kubernetes and upgrades; mutant builds; the manual's output beyond the README;
  long runs and hunts, full-size seed sweeps, and most of the data that releases wrote.
go test -v PACKAGE names each skipped test and the reason.
END
	exit
fi

if [ "${1-}" = commit ]; then
	untested "the reduced sizes of the fast suite outside the broker: plain make test does that"
	untested "the broker's long sweeps, Kafka clients, packaging, Artemis, the table of defaults, the matrix and the mutants: the workflows do that (see ci/README.md)"
fi

# With CI=true, a test whose tool is missing has already failed.
docker info >/dev/null 2>&1 || untested "everything in containers (harness/env/docker): Docker is unavailable"
bin/assay version --env | grep -qx "linux: yes" || untested "everything in --env linux, and so the real systems: bin/assay version --env says why"
command -v iptables-save >/dev/null || untested "that the host's firewall is unchanged: iptables-save is not installed"
[ "$(id -u)" = 0 ] || untested "that nodes are built from a checkout of another user (internal/process/program): it needs root"
untested "a real NATS, etcd, Redis and RabbitMQ: make systems does that"
untested "consumer groups with real clients in dledger and isr mode, and Java consumer group features (ci/e2e): make clients does that"
command -v chromium chromium-browser google-chrome >/dev/null || untested "the report and assay serve in a browser (ci/browser): chromium is not installed"
docker compose version >/dev/null 2>&1 || command -v docker-compose >/dev/null || untested "--compose and the Compose example: Docker Compose is not installed"
command -v micromamba >/dev/null || untested "the Valkey target file (systems): micromamba is not installed"
untested "rootless Docker, Podman, and a host with a VPN: make engines does that"
untested "canaries on real Kafka: make systems does that"
command -v promtool >/dev/null || untested "the canary's alert rules: promtool is not installed"
command -v kcat >/dev/null || untested "kcat as a client (ci/e2e): it is not installed"
command -v mvn >/dev/null || untested "Kafka, RocketMQ, and Kafka's Java client and tools (ci/e2e, ci/outside): Java or Maven is not installed"
compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || untested "assay service with a failing database (ci/e2e): Debian's postgresql is not installed"
[ -e /usr/include/sqlite3.h ] && [ -e /usr/include/rocksdb/c.h ] || untested "the disk with SQLite and RocksDB (ci/internal/syncs): their headers are not installed"
command -v npm >/dev/null || untested "kafkajs as a client (ci/e2e, ci/outside): Node.js or npm is not installed"
python3 -m pip --version >/dev/null 2>&1 || untested "clients from PyPI (ci/e2e, ci/outside): Python or pip is not installed"
/usr/bin/python3 -c 'import confluent_kafka' 2>/dev/null || untested "Debian's confluent-kafka as a client (ci/e2e): it is not installed"
[ -n "${ASSAY_GROUNDTRUTH-}" ] || untested "the known verdicts of Knossos's and Elle's histories (checker/models): ASSAY_GROUNDTRUTH is not set; the nightly workflow sets it"
[ -n "${ASSAY_JEPSEN_CASES-}" ] || untested "the cases of Jepsen's checker tests (checker/models): ASSAY_JEPSEN_CASES is not set"
[ -n "$missing" ] || [ -w /proc/sys/kernel/ns_last_pid ] || untested "that a replay does not depend on its process id: /proc/sys/kernel/ns_last_pid cannot be written"
