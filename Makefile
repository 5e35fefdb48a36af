# `build`, `demo`, `check` and `test` need only Go. CONTRIBUTING.md lists the tools that `integration` uses.
GO         ?= go
LINT        = "$(CURDIR)/bin/golangci-lint"
VERSION    ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)
FUZZTIME   ?= 20000x
BENCHTIME  ?= 1s
SEEDS      ?= 5
FINDINGS   ?= *

# Everything is built in one way, static and without paths, as are the programs that tests and runs build. So each package
# is compiled once. `lint` has the checks of vet, for which go test would read every dependency once more.
export CGO_ENABLED ?= 0
export GOFLAGS     := $(GOFLAGS) -trimpath -vet=off

.PHONY: all build demo check test integration systems race linter lint matrix table findings findings-sample
.PHONY: clients bench peers fuzz mutants mutants-sample clean

all: build test lint

build:
	$(GO) build -v -ldflags "-s -w -X github.com/assay-project/assay/cli.version=$(VERSION)" -o bin/assay ./cmd/assay

# The README's first experiment, which must lose messages, and its safe twin, which must not.
demo: build
	@rm -rf bin/demo
	@ci/demo.sh bin/assay bin/demo

# The demo, and the tests of a few central packages.
check: demo
	$(GO) test ./histories ./checker/delivery ./checker/order ./checker/judge ./report ./nemesis

# `test` and `integration` use the same flags, so Go's result cache skips a package that is the same in both.
TEST = $(GO) test -timeout 20m

# The fast suite. Compiling and linking are much of its cost, and are cheaper with less garbage collection.
test: build
	GOGC=$${GOGC:-400} $(TEST) ./...
	@ci/untested.sh test

# These targets include the integration tests, and run sweeps at full size: see internal/trials.
integration systems race clients bench fuzz: export ASSAY_INTEGRATION = 1

# The race detector makes tests eight times slower. So the first pass leaves out the PLAIN packages, whose goroutines
# share little memory, and shortens the longest tests. The second pass runs both in full, the LONG packages first.
# Real systems run in real time, so they come last, when the machine is quiet.
PLAIN = assaytest|checker|ci|cli|docs|experiment|harness/cluster/docker|internal/archtest|internal/forge|masterslave/protocol
LONG  = ./harness/cluster/docker ./experiment ./ci/e2e ./cli ./ci/outside ./ci/mutants ./ci/released
integration: build
	$(RACE) -p 4 -skip '^TestReal' $$($(GO) list ./... | grep -vE '/($(PLAIN))(/|$$)')
	$(TEST) -p 3 $(LONG) $$($(GO) list ./... | grep -E '/(broker|cluster/sim|osproc|$(PLAIN))(/|$$)')
	cd ci/kubernetes && $(GO) test ./...
	cd ci/browser && $(GO) test -count=1 ./...
	$(GO) test -p 2 -run '^TestReal' -skip '^TestRealGroup' ./harness/target/kafka ./harness/target/rocketmq
	@ci/untested.sh integration

# Every real system, once with a setting that loses messages, and consumer groups.
# Redis and RabbitMQ have to be installed.
systems:
	$(GO) test -count=1 -p 2 -v -run '^TestReal' ./harness/target/...

# One processor for each test binary: with two, Go's race detector crashes now and then in tests with virtual time
# (golang/go#78156). No debugger looks at these builds, and compiling is a fifth faster without what it needs.
RACE = CGO_ENABLED=1 $(GO) test -race -gcflags=all=-dwarf=false -cpu 1 -timeout 40m

# All tests with the race detector, each night.
race: build
	$(RACE) ./...

# Most of the linter is linters that are switched off: optimising them is not worth the time.
linter:
	$(GO) build -modfile=ci/tools/go.mod '-gcflags=github.com/...=-N -l -dwarf=false' '-ldflags=-s -w' -o $(LINT) \
		github.com/golangci/golangci-lint/v2/cmd/golangci-lint

lint: linter
	$(LINT) run ./...
	cd ci/kubernetes && $(LINT) run ./...
	cd ci/browser && $(LINT) run ./...

# Every row of the verification matrix, simulated. Rows that must lose nothing have SEEDS seeds.
matrix: build
	bin/assay matrix --seeds $(SEEDS) --store bin/matrix

# Kafka and RocketMQ beside the reference broker: writes docs/table.md and docs/table.zh.md anew, also if a pair differs.
# It needs Java, Maven and --env linux.
table: build
	rm -rf bin/table
	bin/assay matrix --target kafka,rocketmq,reference --store bin/table; status=$$?; \
		cp bin/table/table-1of1.json ci/results && $(GO) test ./experiment/table -run Pages -update && exit $$status

# Ten runs of each side of every finding. It needs --env linux, Java, Maven, micromamba, Redis and RabbitMQ.
findings: build
	bin/assay findings run '$(FINDINGS)' --store bin/findings

# One run of each side of three findings, which need only two builds of NATS, and Redis.
findings-sample: build
	bin/assay findings run nats-5644 nats-5729 redis-everysec --seeds 1 --store bin/findings

# Every Kafka client in every mode and with Kafka itself: writes the tables of ci/e2e/README.md anew, and prints them.
clients:
	$(GO) test -count=1 -timeout 40m -run '^Test(Clients|GroupFeatures|Answers)$$' ./ci/e2e -args -kafka -update
	@sed -n '/^## Topics/,$$p' ci/e2e/README.md

bench:
	$(GO) test -run '^$$' -bench . -benchtime $(BENCHTIME) -benchmem ./...

# The reference broker beside Kafka, RocketMQ and NATS: the tables of docs/performance.md. PEERS=-h lists the flags.
peers:
	@$(GO) run ./ci/bench/peers $(PEERS)

# One short run of every fuzz target; ci/fuzz.sh finds them.
fuzz:
	ci/fuzz.sh $(FUZZTIME)

# Plants every bug of ci/mutants, one at a time, and counts which are caught.
mutants:
	$(GO) run ./ci/mutants -out bin/mutants

# A tenth of them, another one with each commit. Those of the broker meet the seeds that caught them last.
mutants-sample:
	$(GO) run ./ci/mutants -replay -sample 10 -within 150s

clean:
	rm -rf bin
