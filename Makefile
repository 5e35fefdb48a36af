# `build`, `demo`, `check` and `test` need only Go. CONTRIBUTING.md lists the tools that `integration` uses.
GO         ?= go
LINT        = "$(CURDIR)/bin/golangci-lint"
VERSION    ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)
FUZZTIME   ?= 20000x
BENCHTIME  ?= 1s
SEEDS      ?= 5
FINDINGS   ?= *
PREFIX     ?= $(HOME)/.local

# All builds are static and use the flags in ci/goflags, like the binaries that tests and runs build, so each package
# is compiled only once. The flags omit debug information, which makes compilation a fifth faster. For a debugger, use
# the go command directly: `go build ./cmd/assay`, `go test -c PACKAGE` or `dlv test PACKAGE`.
# vet is off because `lint` includes its checks, and go test would analyse every dependency again.
export CGO_ENABLED ?= 0
export GOFLAGS     := $(GOFLAGS) $(shell cat ci/goflags) -vet=off

# Property tests use a fixed seed, so a commit always gets the same cases. The nightly workflow varies it.
export RAPID_SEED ?= 1

# Compiling and linking are cheaper with less garbage collection. GOGC is not part of a build's cache key.
build test: export GOGC ?= 400

# The passes of `make integration`. Real systems run in real time, so they come last, when the machine is quiet.
PASSES = integration-race integration-harness integration-broker integration-clients integration-packaging \
	integration-browser integration-real integration-service integration-own-server integration-databases \
	integration-mosquitto integration-queues integration-defaults

.NOTPARALLEL:
.PHONY: all build install demo check test example integration $(PASSES) systems race linter lint matrix table findings findings-sample
.PHONY: clients engines audit-steps groundtruth bench peers fuzz mutants mutants-sample generate tidy clean

all: build test lint

build:
	$(GO) build -v -ldflags "-s -w -X github.com/assay-project/assay/cli.version=$(VERSION)" -o bin/assay ./cmd/assay
	@echo "bin/assay: $$(($$(wc -c <bin/assay) / 1000000)) MB"

install: build
	mkdir -p "$(PREFIX)/bin"
	install -m 755 bin/assay "$(PREFIX)/bin/assay"

# The README's first experiment, which must lose messages, and its synchronous variant, which must not.
demo: build
	@rm -rf bin/demo
	@ci/demo.sh bin/assay bin/demo

# A smoke test: the demo, and the tests of a few central packages.
check: demo
	$(GO) test ./histories ./checker/delivery ./checker/order ./checker/judge ./report ./nemesis

# Many tests wait in real time, so a small machine tests more packages at once than it has processors.
JOBS = $(if $(filter 1 2 3,$(shell getconf _NPROCESSORS_ONLN)),-p 4)
TEST = $(GO) test -timeout 30m

# The fast suite. A test binary uses less CPU time on one processor; the integration suite uses them all.
# .ci/run sets TEST_PACKAGES, because integration-harness includes the fast tests of all other packages.
TEST_PACKAGES ?= ./...
test: build
	(cd ci/e2e && GOWORK="$$PWD/test.work" $(TEST) -cpu 1 ./...) & e2e=$$!; \
		$(TEST) -cpu 1 $(JOBS) $(TEST_PACKAGES); status=$$?; wait $$e2e && exit $$status
	@ci/untested.sh test

# The three modes in containers, each safe and unsafe. It needs Docker. `make test` runs the same file simulated.
example:
	$(GO) test -count=1 -v ./examples -env docker

integration: $(PASSES)
	@ci/untested.sh integration

$(PASSES): build

# These targets include the integration tests, and run sweeps at full size: see internal/testing/trials.
$(filter-out integration-race,$(PASSES)) systems race clients bench fuzz: export ASSAY_INTEGRATION = 1

# $(call packages-except,PATTERN) lists the main module's packages whose directory does not match the pattern.
# If go list fails, it names a package that does not exist, so that a pass cannot succeed without its packages.
packages-except = $$({ $(GO) list ./... || echo ./go-list-failed; } | grep -vE "^$$($(GO) list -m)/($(1))(/|$$)")

# The race detector makes tests eight times slower. So this pass runs the fast suite, without the packages whose
# goroutines share little memory. `make race` runs everything.
PLAIN = assaytest|checker|ci|cli|docs|experiment|harness/env/docker|internal/archtest|internal/testing/forge|report|systems$$
integration-race:
	$(RACE) $(JOBS) ./cli/internal/externaltest $(call packages-except,$(PLAIN)|broker/replication/masterslave/protocol)

# Every package that has no pass of its own, with containers, namespaces, upgrades and the previous release's programs.
# The LONG packages start first. This pass can overload a small machine, so integration-real runs DOCKER_VERDICTS.
DOCKER_VERDICTS = ^TestVerdictsInDocker
LONG = ./cli ./experiment ./harness/env/docker ./cli/internal/externaltest ./experiment/replay ./ci/mutants ./ci/released \
	./cli/internal/service ./harness/env/linux ./systems
integration-harness:
	$(TEST) -timeout 60m $(JOBS) -skip '^TestReal|$(DOCKER_VERDICTS)' $(LONG) $(call packages-except,broker|ci/outside|ci/defaults)

# The reference broker, with its long sweeps.
integration-broker:
	$(TEST) $(JOBS) ./broker/...

# Real Kafka clients against the reference broker.
integration-clients:
	cd ci/e2e && $(TEST) -skip '^TestServiceWithPostgreSQL' ./...

# Releases, other modules that import assay, the GitHub action, the guide's crontab entries and the Kubernetes manifests.
integration-packaging:
	$(TEST) ./ci/outside/...
	cd ci/kubernetes && $(TEST) ./...

# The HTML report.
integration-browser:
	cd ci/browser && $(TEST) -count=1 ./...

# The reference broker's verdicts in containers, and the shorter tests of real Kafka and RocketMQ. `make systems` runs the others too.
integration-real:
	$(TEST) -run '$(DOCKER_VERDICTS)' ./cli
	$(TEST) -p 2 -run '^TestReal' -skip '^TestReal(Canary|Group|Upgrade|Compaction)' ./harness/target/kafka ./harness/target/rocketmq

# `assay service` on a Spring Kafka listener, with a real PostgreSQL. It compiles the samples with javac -Xlint:all -Werror.
integration-service:
	cd ci/e2e && GOWORK="$$PWD/test.work" $(TEST) -count=1 -run '^TestServiceWithPostgreSQL' .

# The example of docs/new-target.md in containers, from its own module.
integration-own-server:
	cd examples/raftkv && export GOWORK="$$PWD/test.work" && $(GO) build -o bin/ ./cmd/raftkv && docker build -q --no-cache -t raftkv:dev . && \
		ASSAY_SEED=1 $(TEST) -count=1 ./...

# PostgreSQL and ZooKeeper from Debian's packages, from their own module.
integration-databases:
	cd examples/databases && export GOWORK="$$PWD/test.work" ASSAY_SEED=1 && ./images.sh && $(TEST) -count=1 -p 1 ./... && \
		PATH="$$(pg_config --bindir):$$PATH" $(TEST) -count=1 -run 'FailoverLosesNothing|SavedDirectory' ./postgres -env linux

# Mosquitto from conda-forge, in a container and in namespaces.
integration-mosquitto:
	cd examples/queues && export GOWORK="$$PWD/test.work" ASSAY_SEED=1 && mosquitto/image.sh && \
		$(TEST) -count=1 -run '^TestMosquitto$$' ./mosquitto && $(TEST) -count=1 -run QueueLimit ./mosquitto -env linux

# Also a hunt, which must find Mosquitto's issue 3202 and so exit 3, and a pair of Artemis brokers from Maven Central.
integration-queues: integration-mosquitto
	cd examples/queues && GOWORK="$$PWD/test.work" $(GO) build -o bin/ ./cmd/... && rm -rf bin/hunt && \
		{ bin/mqttassay hunt --env linux --target mosquitto/mosquitto.yaml --set per_listener_settings=true \
			--seed 1 --budget 2m --out bin/hunt; [ $$? = 3 ]; } && grep -l 'no consumer connected' bin/hunt/lost-write-*/report.md
	cd examples/queues && export GOWORK="$$PWD/test.work" ASSAY_SEED=1 && mvn -q -B -f artemis package && $(TEST) -count=1 ./artemis

# The table that defines what a test without options detects. Each row starts two clusters, which mostly wait.
integration-defaults:
	$(TEST) -timeout 50m -count=1 -parallel 3 -v ./ci/defaults

# Every real system, once with a setting that loses messages, consumer groups, upgrades and compaction.
# Redis and RabbitMQ have to be installed. With ASSAY_ALL_SYSTEMS=1, a missing system is an error.
systems:
	$(TEST) -count=1 -p 2 -v -run '^TestReal' ./...

# One processor for each test binary: with two, Go's race detector occasionally crashes in tests with virtual time
# (golang/go#78156).
RACE = CGO_ENABLED=1 $(GO) test -race -cpu 1 -timeout 40m

# All tests but ci/defaults with the race detector. The nightly workflow runs this. Go's result cache ignores RAPID_SEED.
race: build
	$(RACE) -count=1 $(call packages-except,ci/defaults)
	cd ci/e2e && $(RACE) ./...

# Built without optimization, because most of golangci-lint's code belongs to disabled linters.
linter:
	$(GO) build -modfile=ci/tools/go.mod '-gcflags=github.com/...=-N -l -dwarf=false' '-ldflags=-s -w' -o $(LINT) \
		github.com/golangci/golangci-lint/v2/cmd/golangci-lint

MODULES = . ci/e2e ci/kubernetes ci/browser examples/kfake examples/raftkv examples/databases examples/queues
lint: linter
	status=0; for module in $(MODULES); do (cd $$module && $(LINT) run ./...) || status=1; done; \
		GOOS=linux $(LINT) run ./ci/defaults/testdata/server || status=1; exit $$status

# Regenerates the files that are derived from the code, and that need only Go. Review the changes before you commit them.
generate: build
	$(TEST) ./cli -run 'TestManualExactly$$|TestCommandLineCompatibility|TestAnomaliesPage|TestGlossaryPage' -update
	$(TEST) ./systems -run RuleTables -update
	$(TEST) ./checker/invariants -run Manual -update
	$(TEST) ./cli/internal/table -run Page -update
	$(TEST) ./experiment/matrix -run StoredResults -update
	$(TEST) ./harness/target/reference/promise ./report -update

# ci/e2e imports the main module, so run this after changing a dependency.
tidy:
	for module in $(MODULES); do $(GO) -C $$module mod tidy || exit; done

# Every row of the verification matrix, simulated. Rows that must lose nothing have SEEDS seeds.
matrix: build
	bin/assay matrix --seeds $(SEEDS) --store bin/matrix

# Compares Kafka and RocketMQ with the reference broker. Regenerates docs/table.md and docs/table.zh.md, even if they disagree.
# It needs Java, Maven and --env linux.
table: build
	rm -rf bin/table
	bin/assay matrix --target kafka,rocketmq,reference --store bin/table; status=$$?; \
		cp bin/table/table-1of1.json ci/results && $(GO) test ./cli/internal/table -run Pages -update && exit $$status

# Runs the bad and the fixed side of every finding ten times.
# It needs --env linux, Java, Maven, micromamba, Redis and RabbitMQ.
findings: build
	bin/assay findings run '$(FINDINGS)' --store bin/findings $(FINDINGS_FLAGS)

# Runs both sides of three findings once. They need only two builds of NATS, and Redis.
findings-sample: build
	bin/assay findings run nats-5644 nats-5729 redis-everysec --seeds 1 --store bin/findings

# Tests every Kafka client against every mode and Kafka itself, then regenerates and prints the tables in ci/e2e/README.md.
clients:
	cd ci/e2e && $(GO) test -count=1 -timeout 40m -run '^Test(Clients|GroupFeatures|ResponsesMatchKafka)$$' . -args -kafka -update
	@sed -n '/^## Topics/,$$p' ci/e2e/README.md

# The container tests on disposable rootless Docker and Podman engines. It needs root on Debian.
engines:
	ci/engines.sh

# Executes the steps that the audit prints, with Kafka's tools on a real cluster. Needs Java and Maven.
audit-steps:
	ASSAY_KAFKA_TOOLS=1 $(GO) test -count=1 -v -run '^TestAuditStepsOnRealKafka$$' ./harness/target/kafka

# Downloads the test histories of Knossos, Elle and elle-cli, and checks their known verdicts.
groundtruth:
	ci/groundtruth.sh bin/groundtruth
	ASSAY_GROUNDTRUTH="$(CURDIR)/bin/groundtruth" $(GO) test -count=1 -v -run '^TestKnownVerdicts$$' ./checker/models

bench:
	$(GO) test -run '^$$' -bench . -benchtime $(BENCHTIME) -benchmem ./...

# Benchmarks the reference broker against Kafka, RocketMQ and NATS for broker/bench/README.md. PEERS=-h lists the flags.
peers:
	@$(GO) run ./ci/bench/peers $(PEERS)

# One short run of every fuzz target; ci/fuzz.sh finds them.
fuzz:
	ci/fuzz.sh $(FUZZTIME)

# Checks every mutant in ci/mutants against its recorded expectation. MUTANTS adds flags or IDs.
mutants:
	$(GO) run ./ci/mutants -out bin/mutants $(MUTANTS)

# Runs a tenth of the mutants, selected by the commit hash. Broker mutants start with the seeds that last caught them.
mutants-sample:
	$(GO) run ./ci/mutants -replay -sample 10 -within 150s

clean:
	rm -rf bin
