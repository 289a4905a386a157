# docs/develop/testing.md describes the three tiers of tests: go test ./..., .ci/run and make soak.

SHELL     := /bin/bash
export GO ?= go
BUILD     := .build
CONTAINER ?= docker
SIM_SEEDS ?= 100

# Releases are built without cgo, and so are the programs that these tests start. Only the race detector needs it.
TEST_TARGETS := lint race race-packages race-scenarios race-faults integration programs storage aws browser sim mutants
$(TEST_TARGETS): export CGO_ENABLED := 0

# With the default GOGC, the tests and the analyzers spend much of their time collecting garbage.
$(TEST_TARGETS): export GOGC ?= 400
lint: export GOMEMLIMIT ?= 4GiB

# go test would run a part of go vet; make lint runs all of it.
GOTEST := test -vet=off -timeout 30m

.PHONY: help test ci lint race race-packages race-scenarios race-faults integration programs storage aws browser sim mutants
.PHONY: soak release-check search benchmarks bench fmt build release freeze image clean

help: ## show this list
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/^([a-z-]+):.*## /\1\t/' | expand -t 16

test: ## all tests without a build tag; needs only Go
	$(GO) test ./...

ci: ## everything that continuous integration runs; needs a C compiler, Node.js, npm, curl, openssl, HAProxy, nginx and Chromium
	@tools/ci.sh

lint: ## gofmt, go vet for Linux, macOS and Windows, staticcheck, and checks for untidy go.mod files and unused functions
	@tools/lint.sh

# The race detector finds nothing in these packages, whose code and tests run in one goroutine.
SEQUENTIAL := api/adminapi cluster/bootstrap core/command core/converge core/delay core/filterpolicy core/meta core/meter core/queue \
  core/topic core/meta/sortedmap delivery/jobplan delivery/push/scheduler delivery/transfer node/config observe/alarm \
  delivery/pacing ops/inspect raft/fetch route/layout route/search sim sim/check site/failover site/globalmeta site/reconcile store/archive
# The tests of these packages only read source code, templates and help texts.
SEQUENTIAL += admin/console cli core
CONCURRENT = $(filter-out $(addprefix %/internal/,$(SEQUENTIAL)),$(shell $(GO) list ./internal/...)) \
  ./client/... ./cmqtest ./test/support/nodetest ./test/support/memnet
SCENARIOS := $(addprefix ./test/scenarios/,access effects lostsets messages random replay)
FAULT_SCENARIOS := $(addprefix ./test/scenarios/,replicas sites backlog)
# The race detector needs a build of its own. Disabling inlining (-l) halves its time; the busiest packages keep inlining.
FAST_COMPILE := -dwarf=false -c=1
INLINED := std go.etcd.io/... $(addprefix github.com/opencmq/cmq/internal/,base/... api iam/auth frontend/http1 frontend/aws... frontend/sqs)
# The arithmetic of TLS handshakes and RSA keys is many times slower with the race detector, so these packages get -race=false.
ARITHMETIC := $(addprefix crypto/internal/fips140/,bigmod edwards25519/... mlkem nistec/...)
RACE_FLAGS := '-gcflags=all=$(FAST_COMPILE) -l' $(foreach pattern,$(INLINED),'-gcflags=$(pattern)=$(FAST_COMPILE)') \
  $(foreach pattern,$(ARITHMETIC),'-gcflags=$(pattern)=$(FAST_COMPILE) -race=false')
# In GOFLAGS, the flags also reach the go commands that tests start.
race race-packages race-scenarios race-faults: export GOFLAGS := $(shell $(GO) env GOFLAGS) $(RACE_FLAGS)

# With more than one processor, the race detector sometimes crashes when timers fire in tests that use testing/synctest
# (golang/go#78156). It finds races with one processor too, because it checks synchronization, not simultaneous execution.
RACE_TEST := CGO_ENABLED=1 RAPID_CHECKS=20 RAPID_STEPS=15 $(GO) $(GOTEST) -race -p 2 -cpu 1 -parallel 4
# Packages in which several goroutines share state. engine, raft/set and store are left to the random test, which runs them
# concurrently: their own tests take many minutes with the race detector.
SHARED_STATE := ./client $(addprefix ./internal/,base/flow frontend/cmqtcp frontend/http1 frontend/httpcall route raft/transport \
  delivery/agent delivery/dispatch delivery/push)

race: ## ten concurrent packages and eight seeds of the random test, with the race detector
	@$(RACE_TEST) $(SHARED_STATE)
	@$(RACE_TEST) -run 'TestSeeds/^[1-8]$$' ./test/scenarios/random

race-packages: ## all concurrent packages, with the race detector
	@$(RACE_TEST) -tags integration $(CONCURRENT)

race-scenarios: ## the scenarios of whole nodes, except those of race-faults, with the race detector
	@$(RACE_TEST) -tags integration $(SCENARIOS)

# The tables of full disks are left out, because they would bring this target close to 20 minutes.
race-faults: ## the scenarios of failing replicas, sites and full disks, with the race detector
	@$(RACE_TEST) -tags integration -skip '^TestConsumersEmptyAFull' $(FAULT_SCENARIOS)

# The folders whose tests have the tag integration. test/aws is another module.
INTEGRATION = $(sort $(dir $(shell grep -rl --include='*_test.go' --exclude-dir=aws '^//go:build integration' ./test)))
# These tests run under load for long, and have rows in the release check. Only the large size includes them.
LONG := Test(CostlyTenant|DisksReplaced|OrderedQueueMoves|TwoEmptiedDisksOfThree|RedriveThroughLeaderKills)
LONG := $(LONG)|TestPaymentsThroughKillsAndFreezes
LONG := $(LONG)|Test(Consumers|Push|Traces)ThroughFailover|Test(FilteredTopicsThrough|RelocationsThrough|GroupsThroughMovesAnd)Kills
ifneq ($(CMQ_TEST_SIZE),large)
SKIP_LONG := -skip '^($(LONG))$$'
# The tests of this folder create many queues each, and run one at a time. The small size runs only a sample of one.
COST_SAMPLE := $(GO) $(GOTEST) -tags integration -count 1 -run '^TestWorkOfAnIncident' ./test/scenarios/cost
INTEGRATION := $(filter-out ./test/scenarios/cost/,$(INTEGRATION))
endif
# make ci runs these folders beside the others. Their tests wait long for results, or use a virtual clock.
STORAGE := ./test/golden/ ./test/scenarios/backlog/ ./test/upgrade/

# go test must not reuse results here: it does not know that these tests depend on the cmq program that they build.
# Each target runs one package at a time, because the load of several would starve the nodes until they lose contact.
INTEGRATION_TEST := $(GO) $(GOTEST) -tags integration -count 1 -p 1 -parallel 4 $(SKIP_LONG)

integration: ## the tests with the tag integration; make ci runs them in the following two parts
	$(INTEGRATION_TEST) $(INTEGRATION)
	$(COST_SAMPLE)

programs: ## the integration tests of commands, real processes and CMQ's SDKs
	$(INTEGRATION_TEST) $(filter-out $(STORAGE),$(INTEGRATION))
	$(COST_SAMPLE)

storage: ## the integration tests of stored data: the directories of all releases, full disks and an upgrade
	$(INTEGRATION_TEST) $(STORAGE)

aws: ## the tests with the AWS SDK for Go, and the example for OpenTelemetry
	$(GO) -C test/aws $(GOTEST) -tags integration -count 1 ./...
	$(GO) -C examples/opentelemetry $(GOTEST) ./...

browser: ## the main end-to-end tests of the web console, in Chromium
	$(GO) -C test/browser $(GOTEST) -count 1 -parallel 3 .

sim: ## simulated clusters with faults, seeds 1 to SIM_SEEDS, then a fifth as many single-node clusters
	$(GO) run ./cmd/cmq sim --seeds $(SIM_SEEDS)
	$(GO) run ./cmd/cmq sim --seeds $$(( $(SIM_SEEDS) / 5 )) --nodes 1

mutants: ## deliberate bugs, one at a time; the simulation must catch each within 200 seeds, or a named test must
	$(GO) $(GOTEST) -timeout 2h -tags mutants -count 1 -v ./test/mutants/caught

soak: ## one soak test, for example make soak NAME=failover; without NAME, lists all soak tests
	@$(GO) run ./test/soak $(NAME)

release-check: ## the soak tests that a release must pass; continues where it stopped; ROWS="fuzz compare" runs only these, even if they have passed
	@$(GO) run ./test/soak -release-check $(ROWS)

BUDGET ?= 5h
search: ## new seeds, fuzzers, mutants and exhaustive tests, for the time BUDGET (5h); ROWS="mutants fuzz-long" runs only these
	@BUDGET='$(BUDGET)' $(GO) run ./test/soak -search $(ROWS)

benchmarks: ## list the benchmarks; make soak runs one by its name
	@$(GO) run ./test/soak -benchmarks

bench: build ## rates and latencies of a fresh cluster of three
	$(BUILD)/cmq dev --nodes 3 --data-dir $(BUILD)/bench-data --http-addr 127.0.0.1:0 --tcp-addr 127.0.0.1:0 --peer-addr 127.0.0.1:0 --admin-addr 127.0.0.1:0 \
	  --secret-id AKIDbench --secret-key bench > $(BUILD)/bench.log 2>&1 & pid=$$!; \
	trap 'kill $$pid; wait $$pid; rm -rf $(BUILD)/bench-data' EXIT; \
	until [ -s $(BUILD)/bench-data/ports.json ]; do kill -0 $$pid || { cat $(BUILD)/bench.log; exit 1; }; sleep 0.1; done; \
	export CMQ_SECRET_ID=AKIDbench CMQ_SECRET_KEY=bench CMQ_ENDPOINT=http://$$(grep -m1 -o '"http": "[^"]*' $(BUILD)/bench-data/ports.json | cut -d'"' -f4); \
	for mode in send receive both; do $(BUILD)/cmq bench --mode $$mode --outstanding 1000 --pid $$pid; done; \
	$(BUILD)/cmq bench --mode send --outstanding 1 --pid $$pid

fmt: ## format all Go files
	gofmt -w $$(git ls-files -co --exclude-standard '*.go')

build: ## the binary, in .build/cmq
	CGO_ENABLED=0 $(GO) build -trimpath -o $(BUILD)/cmq ./cmd/cmq

release: ## archives for all systems, .deb, .rpm, software bills of materials and checksums, in .build/release; SYSTEMS="linux/amd64" for one only
	packaging/build.sh

freeze: ## record COMMIT as the release in cmd/cmq/VERSION, and open the next feature level; see CONTRIBUTING.md
	$(GO) run ./test/freeze -binary "$(BINARY)" $(COMMIT)

# Podman's default format has no health check.
image: export BUILDAH_FORMAT := docker
image: ## a container image from the output of make release; CONTAINER=podman uses Podman instead of Docker
	$(CONTAINER) build --tag cmq:$$(cat cmd/cmq/VERSION) --build-arg VERSION=$$(cat cmd/cmq/VERSION) --file packaging/Containerfile $(BUILD)/release

clean: ## remove the .build directory
	rm -rf $(BUILD)
