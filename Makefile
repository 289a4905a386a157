# make test does everything on a machine with Go, make and git. Each target can be run by itself; see `make help`.

SHELL  := /bin/bash
GO     ?= go
BUILD  := .build
CONTAINER ?= docker
# As releases are built. All that is not for the race detector is compiled once.
export CGO_ENABLED := 0
# How much the tests do that can do more or less; `make e2e-big` and `make failover` raise them.
E2E_MESSAGES  ?= 3000
FAILOVER_RUNS ?= 2
RELOCATIONS   ?= 1000
SIM_SEEDS     ?= 250
FUZZ_TIME     ?= 20s

.PHONY: help test check quick fmt fmt-check vet vet-systems lint tidy-check dead-code race race-all e2e e2e-big redrive traces ordered-moves relocations new-disks emptied-disks failover gaps zones wires sites-latency sites-disasters sites-switches sites-parted sites-outage upgrade consumers push-failover push-bench publish-bench mixed-bench private-bench tenants-bench peek-bench members-bench spread-proof backup-proof loads-bench history-bench console-bench alarms-proof alerts test-faults powercuts flips full-disks hung-disks failed-syncs sim sim-long sim-sites mutants bench bench-quick bench-peers browser fuzz node build release image chart try-package clean

help: ## show this list
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/^([a-z0-9-]+):.*## /\1\t/' | expand -t 12

test: fmt-check vet vet-systems lint node race sim ## what continuous integration runs

check: test ## the same as test

quick: ## is what changed since main in order? Builds, vets, lints and tests it; under a minute on a quiet machine; SINCE=REVISION
	@GO=$(GO) SINCE=$(SINCE) tools/quick.sh

fmt: ## format all Go files
	gofmt -w $$(git ls-files -co --exclude-standard '*.go')

fmt-check: ## fail if a Go file is not formatted
	@bad=$$(gofmt -l $$(git ls-files -co --exclude-standard '*.go')); if [ -n "$$bad" ]; then echo "not formatted (make fmt): $$bad"; exit 1; fi

# The analysers keep the whole program in memory, and spend much of their time collecting garbage.
vet vet-systems lint dead-code sim sim-long sim-sites: export GOGC := 400
vet vet-systems lint dead-code: export GOMEMLIMIT := 4GiB

# What go vet looks for, from source: go vet itself compiles everything first, for each of the three systems.
VET := package main; import ("golang.org/x/tools/go/analysis/multichecker"; "golang.org/x/tools/go/analysis/suite/vet"); func main() { multichecker.Main(vet.Suite...) }

vet: ## go vet
	@mkdir -p $(BUILD) && echo '$(VET)' > $(BUILD)/vet.go
	$(GO) build -modfile=tools/go.mod -o $(BUILD)/vet $(BUILD)/vet.go
	$(BUILD)/vet ./...

vet-systems: vet ## go vet for macOS, and for what runs on Windows: commands, SDK and agent
	GOOS=darwin GOARCH=arm64 $(BUILD)/vet ./...
	GOOS=windows GOARCH=amd64 $(BUILD)/vet ./cmd/... ./client/... ./examples/... ./internal/agent/...

lint: tidy-check dead-code ## staticcheck, pinned in tools/go.mod as all tools are; go.mod is tidy; every function is called
	$(GO) tool -modfile=tools/go.mod staticcheck ./...

# It may need modules that no build needs. Without a network they are not there, and this must not stop who works without one.
tidy-check: ## fail if go.mod or go.sum lists too much or too little, here and of the benchmarks, which nothing else builds
	@for dir in . test/bench/peers; do diff=$$($(GO) -C $$dir mod tidy -diff) || { \
	  if [ -n "$$diff" ]; then echo "$$diff"; echo "make: run go -C $$dir mod tidy"; exit 1; fi; \
	  echo "make: $$dir/go.mod was not checked, modules for that are missing"; }; done

# What only tests call counts as called. Examples that are only to be read are called by nobody.
dead-code: ## fail if there is a function that nobody calls, tests included
	@found=$$($(GO) tool -modfile=tools/go.mod deadcode -test ./...) || exit 1; \
	if grep -v 'func: Example' <<< "$$found"; then echo "make: nobody calls these"; exit 1; fi

# These tests and the root package's run in one goroutine, where the race detector finds nothing and takes six times as long. BESIDE are the
# exceptions: a test that starts goroutines belongs there.
SERIAL := internal/core/broker internal/core/meta internal/core/queue internal/founding internal/set internal/sim internal/store internal/store/archive internal/store/msgindex internal/store/segment
BESIDE := (TestImageIsWrittenBesideApply|TestReaders.*|TestHostMakesImagesAndChecksFilesInTheBackground|TestStoppingLeaderAsksAnother|TestCrashAtEveryWrite|TestDeadFileThatIsReadStaysWhole)
WITH_BESIDE = $(sort $(dir $(shell grep -lE '^func $(BESIDE)\b' $(SERIAL:%=./%/*_test.go))))

# These drive the program as it is released, in other processes, which the race detector does not see. They wait most of the time, so they run
# beside the others.
OUTSIDE := test/e2e test/upgrade test/compat examples test/surface

# These spend their time in nodes, which the tests of internal/node race already. `make race-all` races them too.
FRONTS ?= cmd/cmq internal/console test/golden test/manual

# With more than one processor, the race detector crashes now and then when goroutines of a synctest bubble meet timers that are due
# (golang/go#78156). It finds races with one too: it judges by what is synchronized, not by what runs at the same time.
RACED := $(GO) test -race -vet=off -cpu 1 -parallel 4

race: ## all tests, the end-to-end tests among them; nodes and SDK with the race detector
	CMQ_E2E_MESSAGES=$(E2E_MESSAGES) CMQ_E2E_FAILOVERS=$(FAILOVER_RUNS) $(GO) test -vet=off -timeout 15m -p 2 $(OUTSIDE:%=./%) . $(FRONTS:%=./%) $(SERIAL:%=./%) & plain=$$!; \
	export CGO_ENABLED=1 GOGC=300; $(RACED) -timeout 15m -p $$(getconf _NPROCESSORS_ONLN) ./internal/node \
		$$($(GO) list ./... | grep -v -e '/opencmq/cmq$$' $(SERIAL:%=-e '/%$$') $(OUTSIDE:%=-e '/%$$') $(FRONTS:%=-e '/%$$')) && \
	$(RACED) -run '^$(BESIDE)$$' $(WITH_BESIDE); raced=$$?; wait $$plain && exit $$raced

race-all: ## the same, and commands, console and manual with the race detector too
	$(MAKE) race FRONTS=

e2e: ## only the end-to-end tests, with real processes
	CMQ_E2E_MESSAGES=$(E2E_MESSAGES) CMQ_E2E_FAILOVERS=$(FAILOVER_RUNS) $(GO) test -count=1 -v -timeout 15m ./test/e2e

redrive: ## three processes, 100,000 dead letters put back, the leader killed three times
	CMQ_E2E_DEAD_LETTERS=100000 CMQ_E2E_DEAD_LETTER_KILLS=3 $(GO) test -count=1 -v -timeout 40m -run TestDeadLettersGoHome ./test/e2e

traces: ## 10,000 messages are pushed, die and are put back while leaders are killed and all disks replaced; 1,000 traces are compared with what clients saw
	CMQ_E2E_TRACED=10000 CMQ_E2E_TRACE_KILLS=6 $(GO) test -count=1 -v -timeout 40m -run TestTracesThroughFailover ./test/e2e

ordered-moves: ## an ordered queue is moved 50 times under load: order kept, no client has an error; prints the gaps; for a quiet machine
	CMQ_E2E_ORDERED_MOVES=50 $(GO) test -count=1 -v -timeout 30m -run TestOrderedQueueMoves ./test/e2e

relocations: ## 1,000 moves, splits and merges under load, one of four nodes killed every 5 s: none lost or doubled, every handle good once; 5 minutes
	CMQ_E2E_RELOCATIONS=$(RELOCATIONS) CMQ_E2E_RELOCATION_NODES=4 $(GO) test -count=1 -v -timeout 40m -run TestRelocationsThroughKills ./test/e2e

e2e-big: ## three processes, 200,000 messages of 1 KB, one killed and started again
	CMQ_E2E_MESSAGES=200000 $(GO) test -count=1 -v -timeout 30m -run TestNodeKilledUnderLoad ./test/e2e

new-disks: ## the disks of three nodes are replaced one after the other with 5 GB on them, under load: none lost; needs 40 GB of disk
	CMQ_E2E_STORED_MB=5000 $(GO) test -count=1 -v -timeout 60m -run TestDisksReplaced ./test/e2e

emptied-disks: ## two of three disks are emptied, in each order of starting, with and without the third node running, 5 times each: one command, none lost; 15 minutes
	CMQ_E2E_EMPTIED=5 $(GO) test -count=1 -v -timeout 60m -run TestTwoEmptiedDisksOfThree ./test/e2e

failover: ## 20 times the leader is killed under load; prints how long the gap is
	CMQ_E2E_FAILOVERS=20 $(GO) test -count=1 -v -timeout 30m -run TestFailOver ./test/e2e

gaps: ## the leader is stopped, killed, frozen and cut off, 10 times each, and a link breaks: how long clients get nothing done; needs root and ip
	CMQ_FAULTS=1 CMQ_GAPS=10 CMQ_GAPS_MOST_MS=1500 $(GO) test -count=1 -v -timeout 60m -run 'TestLeaderGoes|TestOneLinkIsBroken' ./test/faults

zones: ## each of three zones is cut off for half a minute under load, and a node is away until others have its replicas: none lost; needs root and ip
	CMQ_FAULTS=1 CMQ_ZONE_SECONDS=30 $(GO) test -count=1 -v -timeout 30m -run TestZoneIsCutOff ./test/faults

# The sizes of these can be set in the environment too; docs/develop/commands.md lists them.
SITES = CMQ_FAULTS=1 $(GO) test -count=1 -v -timeout 90m ./test/sites -run

wires:
	$(call need,ip nsenter wirefilter vde_plug,iproute2 util-linux vde-wirefilter vdeplug)

sites-latency: export CMQ_E2E_SECONDS ?= 30
sites-latency: wires ## two sites of three nodes, 20 ms apart, 1,000 sends a second to 50 queues: what sync costs; needs root; 2 minutes on a quiet machine
	$(SITES) 'TestWires|TestCostOfSync'

sites-disasters: export CMQ_E2E_DISASTERS ?= 50
sites-disasters: wires ## the active site is destroyed 50 times under load: sync loses nothing, async what the gauge and the list say; needs root; 10 minutes
	$(SITES) TestDisasters

sites-switches: export CMQ_E2E_SWITCHES ?= 10
sites-switches: export CMQ_E2E_BACKLOG_MB ?= 400
sites-switches: wires ## planned switches and returns under load: none lost or doubled, the gaps, the bytes copied back; needs root; 4 minutes
	$(SITES) 'TestPlannedSwitches|TestWayBack'

sites-parted: export CMQ_E2E_PARTINGS ?= 20
sites-parted: wires ## two living sites are parted 20 times, with a witness, and switches are forced: never two owners of a queue; needs root; 6 minutes
	$(SITES) TestNeverTwoOwners

sites-outage: export CMQ_E2E_OUTAGE_MB ?= 5000
sites-outage: wires ## the link is down for the time of 5 GB: rates, disk and memory beside those without a link, time to catch up; needs root and 15 GB of disk
	$(SITES) TestLongOutage

upgrade: ## a cluster of release 0.1.0 is upgraded node by node under load, goes back and forward again 5 times, and finishes; 5 minutes
	CMQ_UPGRADE_ROUNDS=5 $(GO) test -count=1 -v -timeout 60m ./test/upgrade

consumers: ## five minutes of consumers of the SDK while the leader is killed every 20 s: none lost, no two handlers on one message
	CMQ_E2E_CONSUMER_KILLS=15 CMQ_E2E_CONSUMER_PAUSE=20 $(GO) test -count=1 -v -timeout 30m -run TestConsumersThroughFailover ./test/e2e

push-failover: ## 100,000 messages are pushed to an endpoint while the leader is killed every 10 s: none lost, those that come twice counted
	CMQ_E2E_PUSHES=100000 CMQ_E2E_PUSH_PAUSE=10 CMQ_E2E_PUSH_KILLS=1000 $(GO) test -count=1 -v -timeout 30m -run TestPushThroughFailover ./test/e2e

push-bench: ## 1,000 endpoints, one in ten dead and one in ten bad: how much later the others get their messages; for a quiet machine
	CMQ_E2E_ENDPOINTS=1000 CMQ_E2E_PUSHES_EACH=60 CMQ_E2E_PUSH_EVERY_MS=1000 $(GO) test -count=1 -v -timeout 20m -run TestBadEndpointsBesideGoodOnes ./test/e2e

publish-bench: ## publishing to 1, 10 and 100 queues on three nodes: rates, bytes written, processor time; 2 minutes on a quiet machine
	$(GO) run ./test/bench publish -messages 500000

tenants-bench: ## what other accounts notice of one that asks as fast as it can, through 50 connections, and has a quota; 3 minutes on a quiet machine
	$(GO) run ./test/bench tenants

peek-bench: ## looking at messages in a queue of 5 million, and searching it: how long it takes, and what sends notice; 5 minutes on a quiet machine
	$(GO) run ./test/bench peek -messages 5000000 -size 200

loads-bench: ## what 10,000 queues hold and do, as a list and as metrics: how long it takes, and what sends notice; 1 minute on a quiet machine
	$(GO) run ./test/bench loads -queues 10000 -nodes 3

history-bench: ## memory, disk and answer times of the history with 10,000 busy queues and full rings; needs 1 GB of disk
	$(GO) test -p 1 -run '^$$' -bench 'FullRings|Interval' -benchtime 60x ./internal/history ./internal/monitor

console-bench: ## page times of the console with 10,000 queues
	$(GO) test ./internal/console -run '^$$' -bench Pages -benchtime 20x

alarms-proof: ## each built-in alarm fires once and clears, with the leader killed in between; 6 minutes, and 1 GB of /dev/shm
	CMQ_E2E_ALARMS=8 $(GO) test -count=1 -v -timeout 30m -exec 'env TMPDIR=/dev/shm GOTMPDIR=' -run TestBuiltInAlarms ./test/e2e

members-bench: ## nodes join, are drained, removed and replaced under 100 producers and consumers, with 2 GB of messages; needs 20 GB of disk
	$(GO) run ./test/bench members -messages 32000 -size 65536

spread-proof: ## one queue is offered twice what a set may store: spread within 30 s, 1.7 times the rate, merged when quiet, nothing lost; 1 minute
	$(GO) run ./test/bench spread -rate 1000

backup-proof: ## three nodes are copied under load, and restored into one node and into five: nothing missing, nothing twice; 5 minutes, 10 GB of disk
	$(GO) run ./test/bench backup -messages 200000 -seconds 80

private-bench: ## what TLS costs, between nodes and with clients over HTTP and TCP, beside plain connections in turns; 8 minutes on a quiet machine
	$(GO) run ./test/bench private -messages 500000

mixed-bench: ## one stream to 50 queues and 50 endpoints, with and without a dead one beside them: how much later the others get it; 2 minutes on a quiet machine
	$(GO) run ./test/bench mixed -seconds 15

sim: ## a short simulation of clusters with faults, seeds 1 to SIM_SEEDS
	$(GO) run ./cmd/cmq sim --seeds $(SIM_SEEDS)
	$(GO) run ./cmd/cmq sim --seeds $$(( $(SIM_SEEDS) / 5 )) --nodes 1

sim-long: ## the same with seeds 1 to 10,000
	$(GO) run ./cmd/cmq sim --seeds 10000

sim-sites: ## two linked clusters of one node each, which see the most switches in the least time; seeds 1 to 5,000
	$(GO) run ./cmd/cmq sim --seeds 5000 --sites --nodes 1 --mode safety

test-faults: ## faults of real disks and system calls, and a few power cuts under load; needs root, strace, loop devices
	CMQ_FAULTS=1 $(GO) test -count=1 -timeout 10m ./test/faults

powercuts: ## the power of one node is cut 300 times, that of all nodes 100 times, under load, on plain disks and on torn ones; needs the same
	CMQ_FAULTS=1 CMQ_POWERCUTS=300 CMQ_POWERCUTS_ALL=100 $(GO) test -count=1 -v -timeout 60m -run PowerCuts ./test/faults

flips: ## 200 bytes of one of three nodes are changed, half of them while it runs; needs the same
	CMQ_FAULTS=1 CMQ_FLIPS=200 $(GO) test -count=1 -v -timeout 30m -run TestFlippedBytes ./test/faults

full-disks: ## the disk of the leader, of a follower, of two nodes and of all is full, 10 times each; needs the same
	CMQ_FAULTS=1 CMQ_FULL_DISKS=10 $(GO) test -count=1 -v -timeout 30m -run 'TestFullDisks|TestOneFullDisk|TestSmallerDisk|TestStartOnAFullDisk|TestNoInodesOnNodes|TestNoDescriptorsForNodes|TestReadOnlyNode' ./test/faults

hung-disks: ## the disk of the leader hangs for 2 s and for 30 s, or is slow; needs the same
	CMQ_FAULTS=1 CMQ_HUNG_DISKS=5 CMQ_HUNG_SECONDS=30 $(GO) test -count=1 -v -timeout 30m -run 'TestHungDisks|TestSlowDisks' ./test/faults

failed-syncs: ## a sync fails 100 times, each with a power cut after the restart; needs the same
	CMQ_FAULTS=1 CMQ_FAILED_SYNCS=100 $(GO) test -count=1 -v -timeout 30m -run TestFailedSyncs ./test/faults

exhaustive: ## a crash at every write of everything a store does, in 64 ways each, and every byte of a small node's files flipped; an hour
	CMQ_EXHAUSTIVE=1 CMQ_CRASH_SEEDS=64 $(GO) test -count=1 -v -timeout 3h -run 'TestCrashAtEvery|TestEveryFlippedByte' ./internal/store ./internal/store/segment ./internal/store/msgindex ./internal/sim

mutants: ## deliberate bugs, one at a time; the simulation must catch each within 200 seeds, or a named test must
	$(GO) test -tags mutants -run TestCaught ./internal/mutant
	$(GO) build -tags mutants -o $(BUILD)/cmq-mutants ./cmd/cmq
	$(BUILD)/cmq-mutants sim --mutants

bench: build ## rates and latencies of a fresh cluster of three
	$(BUILD)/cmq dev --nodes 3 --data-dir $(BUILD)/bench-data --http-addr 127.0.0.1:0 --tcp-addr 127.0.0.1:0 --peer-addr 127.0.0.1:0 --admin-addr 127.0.0.1:0 \
	  --secret-id AKIDbench --secret-key bench > $(BUILD)/bench.log 2>&1 & pid=$$!; \
	trap 'kill $$pid; wait $$pid; rm -rf $(BUILD)/bench-data' EXIT; \
	until [ -s $(BUILD)/bench-data/ports.json ]; do kill -0 $$pid || { cat $(BUILD)/bench.log; exit 1; }; sleep 0.1; done; \
	export CMQ_SECRET_ID=AKIDbench CMQ_SECRET_KEY=bench CMQ_ENDPOINT=http://$$(grep -m1 -o '"http": "[^"]*' $(BUILD)/bench-data/ports.json | cut -d'"' -f4); \
	for mode in send receive both; do $(BUILD)/cmq bench --mode $$mode --outstanding 1000 --pid $$pid; done; \
	$(BUILD)/cmq bench --mode send --outstanding 1 --pid $$pid

bench-quick: ## did this change cost speed? This cmq and that of main in turns; OLD=REVISION or OLD=PROGRAM for another one; 3 minutes on a quiet machine
	$(GO) run ./test/bench pairs -messages 1500000 -old "$(OLD)"

bench-peers: ## cmq beside RabbitMQ, NATS and a program that only logs, all on this machine; about 45 minutes, see test/bench/peers
	test/bench/peers/scripts/run-all.sh

browser: ## use the web console in a real browser, chromium; pictures of all pages are in .build/console
	$(call need,chromium,chromium fonts-noto-cjk)
	@mkdir -p $(BUILD)/console
	cd test/browser && CMQ_SHOTS=$(CURDIR)/$(BUILD)/console $(GO) test -count=1 -v .

fuzz: ## every fuzz target for FUZZ_TIME
	@set -e; for pkg in $$($(GO) list ./...); do \
	  for f in $$($(GO) test -list '^Fuzz' $$pkg | grep '^Fuzz' || true); do \
	    echo "$$pkg $$f"; $(GO) test -run '^$$' -fuzz "^$$f$$" -fuzztime $(FUZZ_TIME) -fuzzminimizetime 1x $$pkg; done; done

# need installs Debian's packages, the second list, if a program of the first one is missing.
define need
	@missing=; for p in $(1); do command -v $$p >/dev/null || missing="$$missing $$p"; done; [ -z "$$missing" ] || { \
	  echo "make: tests need$$missing. Installing Debian's packages $(2)"; \
	  sudo=; [ "$$(id -u)" = 0 ] || sudo="sudo -n"; \
	  $$sudo apt-get update -qq && $$sudo env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $(2) || \
	  { echo "make: they could not be installed; install them by hand and run make $@ again"; exit 1; }; }
endef

# One compatibility suite runs SDKs on node, installed by npm, and curl and openssl. All others need only Go.
node:
	$(call need,node npm curl openssl,nodejs npm curl openssl)

build: ## the binary, in .build/cmq
	CGO_ENABLED=0 $(GO) build -trimpath -o $(BUILD)/cmq ./cmd/cmq

release: ## archives for all systems, .deb, .rpm and checksums, in .build/release; SYSTEMS="linux/amd64" for one only
	packaging/build.sh

image: ## a container image of what make release built; CONTAINER=podman for another tool than docker
	$(CONTAINER) build --tag cmq:$$(cat cmd/cmq/VERSION) --build-arg VERSION=$$(cat cmd/cmq/VERSION) --file packaging/Containerfile $(BUILD)/release

chart: ## the Helm chart is linted, rendered and checked against the schemas of Kubernetes; needs helm
	packaging/helm/check.sh

alerts: ## the alerts are checked, and fire when they should; needs promtool, which comes with Prometheus
	promtool check rules docs/operate/alerts.yaml
	promtool test rules docs/operate/alerts_test.yaml

try-package: ## the .deb of make release is installed, started, upgraded, removed and purged on this machine; needs root
	packaging/linux/try.sh

clean: ## remove what make made
	rm -rf $(BUILD)
