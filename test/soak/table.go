package main

import (
	"slices"
	"time"
)

// table has all soak tests. `make soak` prints it.
var table = []group{
	{"Test suites and simulation", []soakTest{
		{
			name: "flaky", shows: "repeats a test suite under processor load, and reports the failure rate of each test",
			takes: "RUNS times as long as the suite", limit: time.Hour,
			defaults: []string{"RUNS=20", "SUITE=test", "BUSY=1", "PACKAGES=./...", "GOGC=400"}, steps: []step{flaky{}},
		},
		{
			name: "large", shows: "the tests of go test ./... pass at their large sizes",
			limit: 30 * time.Minute, steps: []step{goTest{packages: []string{"./..."}, brief: true}},
		},
		{
			name: "race-all", shows: "the race detector finds nothing in any package's tests at their large sizes",
			needs: needs{programs: compiler}, limit: 2 * time.Hour,
			steps: []step{
				goTest{packages: []string{"./..."}, race: true, brief: true},
				goTest{
					packages: []string{"./test/scenarios/cost", "./test/cli", "./test/console", "./test/golden", "./test/manual", "./test/surface"},
					tag:      "integration", race: true, brief: true,
				},
			},
		},
		{
			name: "fuzz", shows: "no fuzz target finds a failing input",
			takes:    "FUZZ_TIME for each target",
			defaults: []string{"FUZZ_TIME=20s", "PACKAGES=./..."}, steps: []step{fuzzAll{}},
		},
		{
			name: "sim-long", shows: "simulated clusters with faults keep all guarantees, with seeds 1 to 10,000",
			takes:    "11 min",
			defaults: []string{"GOGC=400"}, steps: goRun("./cmd/cmq sim --seeds 10000"),
		},
		{
			name: "sim-sites", shows: "two simulated single-node sites keep all guarantees, with seeds 1 to 5,000; sites of this size switch most often",
			limit:    3 * time.Hour,
			defaults: []string{"GOGC=400"}, steps: goRun("./cmd/cmq sim --seeds 5000 --sites --nodes 1 --mode safety"),
		},
		{
			name: "random", shows: "whole nodes with random faults, clients and an operator keep all guarantees, with new seeds",
			limit:    2 * time.Hour,
			defaults: []string{"CMQ_RANDOM_RUNS=1000", "GOGC=400"},
			steps:    []step{goTest{packages: []string{"./test/scenarios/random"}, tests: []string{"TestSeeds"}}},
		},
		{
			name: "everyday", shows: "three days of random everyday use with default settings lose no message, with new seeds",
			limit:    time.Hour,
			defaults: []string{"CMQ_EVERYDAY_RUNS=200"},
			steps: []step{goTest{
				packages: []string{"./test/cli"}, tag: "integration", tests: []string{"TestEverydayUseLosesNoMessage"},
			}},
		},
		{
			name: "overload", shows: "throughput, recovery and failover behind full links of 2 to 200 Mbit/s, in a cluster and between sites",
			limit: time.Hour,
			steps: []step{goTest{packages: []string{"./test/scenarios/overload"}, tag: "soak"}},
		},
		{
			name: "random-reverts", shows: "the random test finds each of several real bugs within 300 runs, with its fix reverted",
			limit:    time.Hour,
			defaults: []string{"GOGC=400"}, steps: goRun("./test/scenarios/random/reverts"),
		},
		{
			name: "exhaustive", shows: "the store survives a crash at every write, in 64 ways each, and a flip of every byte of a small node's files",
			takes: "60 min", limit: 3 * time.Hour,
			defaults: []string{"CMQ_EXHAUSTIVE=1", "CMQ_CRASH_SEEDS=64"},
			steps: []step{goTest{
				packages: []string{"./internal/store", "./internal/store/segment", "./internal/store/msgindex", "./internal/sim"},
				tests:    []string{"TestCrashAtEvery", "TestEveryFlippedByte"},
			}},
		},
	}},

	{"Real processes", []soakTest{
		{
			name: "e2e", shows: "all end-to-end tests pass; prints their figures",
			limit:    15 * time.Minute,
			defaults: []string{"CMQ_E2E_MESSAGES=3000", "CMQ_E2E_FAILOVERS=2"}, steps: e2e(),
		},
		{
			name: "e2e-big", shows: "three nodes lose none of 200,000 messages of 1 KB while one node is killed and restarted",
			takes: "35 s", limit: 30 * time.Minute,
			defaults: []string{"CMQ_E2E_MESSAGES=200000"}, steps: e2e("TestNodeKilledUnderLoad"),
		},
		{
			name: "failover", shows: "no message is lost when the leader is killed 20 times under load; clients resume quickly after a kill, stop or freeze",
			needs: quiet, limit: 30 * time.Minute,
			defaults: []string{"CMQ_E2E_FAILOVERS=20"}, steps: e2e("TestFailOver", "TestClientsResumeAfterLeaderFailure"),
		},
		{
			name: "consumers", shows: "SDK consumers lose no message, and no two handle the same message at once, while the leader is killed every 20 s",
			takes: "5 min", limit: 30 * time.Minute,
			defaults: []string{"CMQ_E2E_CONSUMER_KILLS=15", "CMQ_E2E_CONSUMER_PAUSE=20"}, steps: e2e("TestConsumersThroughFailover"),
		},
		{
			name: "push-failover", shows: "100,000 messages reach an endpoint while the leader is killed every 10 s; counts the duplicates",
			takes: "1 min", limit: 30 * time.Minute,
			defaults: []string{"CMQ_E2E_PUSHES=100000", "CMQ_E2E_PUSH_PAUSE=10", "CMQ_E2E_PUSH_KILLS=1000"}, steps: e2e("TestPushThroughFailover"),
		},
		{
			name: "dashboard", shows: "the queries of the Grafana dashboard, run by Prometheus, agree with a client's own counts for queues and topics",
			needs: needs{programs: []program{{name: "prometheus", debian: "prometheus"}}}, limit: 10 * time.Minute,
			steps: []step{goTest{packages: []string{"./test/dashboard"}, tag: "prometheus"}},
		},
		{
			name: "redrive", shows: "100,000 dead letters return to their queue exactly once while the leader is killed three times",
			takes: "2 min", limit: 40 * time.Minute,
			defaults: []string{"CMQ_E2E_DEAD_LETTERS=100000", "CMQ_E2E_DEAD_LETTER_KILLS=3"}, steps: e2e("TestRedriveThroughLeaderKills"),
		},
		{
			name: "traces", shows: "the traces of 1,000 of 10,000 messages match what clients saw, after leaders are killed and all disks replaced",
			limit:    40 * time.Minute,
			defaults: []string{"CMQ_E2E_TRACED=10000", "CMQ_E2E_TRACE_KILLS=6"}, steps: e2e("TestTracesThroughFailover"),
		},
		{
			name: "ordered-moves", shows: "an ordered queue keeps its order through 50 moves under load, and no client gets an error; prints the pauses",
			needs: quiet, limit: 30 * time.Minute,
			defaults: []string{"CMQ_E2E_ORDERED_MOVES=50"}, steps: e2e("TestOrderedQueueMoves"),
		},
		{
			name:  "group-moves",
			shows: "a FIFO queue stores each retried send once, and keeps each group in order, through 50 moves and 25 kills of a leader",
			takes: "4 min", limit: 30 * time.Minute,
			defaults: []string{"CMQ_E2E_GROUP_MOVES=50"}, steps: e2e("TestGroupsThroughMovesAndKills"),
		},
		{
			name:  "sns-filters",
			shows: "100 filtered queues of an SNS topic, and 100 of a FIFO topic, get exactly the matching messages, once, through 16 kills of a leader",
			takes: "2 min", limit: 20 * time.Minute,
			defaults: []string{"CMQ_E2E_FILTERED_QUEUES=100", "CMQ_E2E_FILTER_KILLS=16"}, steps: e2e("TestFilteredTopicsThroughKills"),
		},
		{
			name:  "costly-tenant",
			shows: "beside an account's costliest legal requests, another account's sends on the same replica set never fail, their p99 is under 250 ms, and no node needs 1 GiB",
			needs: needs{disk: testDisk(20, ""), quiet: true}, limit: 15 * time.Minute,
			defaults: []string{"CMQ_E2E_TENANT_SECONDS=10", "CMQ_E2E_TENANT_CONNECTIONS=48"}, steps: e2e("TestCostlyTenant"),
		},
		{
			name:  "relocations",
			shows: "1,000 moves, splits and merges, with one of four nodes killed every 5 s: no loss, no duplicate, each receipt handle valid once",
			takes: "5 min", limit: 40 * time.Minute,
			defaults: []string{"RELOCATIONS=1000", "CMQ_E2E_RELOCATIONS=$RELOCATIONS", "CMQ_E2E_RELOCATION_NODES=4"}, steps: e2e("TestRelocationsThroughKills"),
		},
		{
			name:  "spread-proof",
			shows: "a queue loaded at twice its replica set's rate limit is split across sets within 30 s, reaches 1.7 times that limit, and merges again",
			takes: "1 min", steps: goRun("./test/bench spread -rate 1000"),
		},
		{
			name: "new-disks", shows: "no message is lost when the disks of three nodes, with 5 GB on them, are replaced one after another under load",
			needs: needs{disk: testDisk(40, "CMQ_E2E_STORED_MB")}, limit: time.Hour,
			defaults: []string{"CMQ_E2E_STORED_MB=5000"}, steps: e2e("TestDisksReplaced"),
		},
		{
			name: "emptied-disks", shows: "one command recovers all messages after two of three disks are emptied, in every start order, 5 times each",
			takes: "15 min", limit: time.Hour,
			defaults: []string{"CMQ_E2E_EMPTIED=5"}, steps: e2e("TestTwoEmptiedDisksOfThree"),
		},
		{
			name: "backup-proof", shows: "a backup of three nodes under load is restored into one node and into five, with no loss and no duplicate",
			needs: needs{disk: benchDisk(13)}, takes: "5 min",
			steps: goRun("./test/bench backup -messages 200000 -seconds 80"),
		},
		{
			name: "alarms-proof", shows: "each built-in alarm fires once and clears, with the leader killed in between",
			needs: needs{disk: disk{gigabytes: 1, dir: "/dev/shm"}}, takes: "6 min", limit: 30 * time.Minute,
			defaults: []string{"CMQ_E2E_ALARMS=8"},
			steps: []step{goTest{
				packages: []string{"./test/e2e"}, tag: "integration", tests: []string{"TestBuiltInAlarms"},
				flags: []string{"-exec", "env TMPDIR=/dev/shm GOTMPDIR="},
			}},
		},
		{
			name: "upgrade", shows: "clusters of earlier releases are upgraded node by node under load, rolled back and upgraded again 5 times, and lose nothing",
			limit:    time.Hour,
			defaults: []string{"CMQ_UPGRADE_ROUNDS=5"}, steps: []step{goTest{packages: []string{"./test/upgrade"}, tag: "integration"}},
		},
		{
			name:  "five-replicas",
			shows: "a cluster of 0.4.0 goes to five replicas and back under load and kills, and loses nothing with two disks destroyed at once",
			limit: 20 * time.Minute,
			steps: []step{goTest{packages: []string{"./test/upgrade"}, tag: "soak", tests: []string{"TestFiveReplicasAfterUpgrade"}}},
		},
		{
			name: "compare", shows: "requests and command scripts get the same results from the last release and the present build",
			needs: needs{programs: []program{{name: "jq", debian: "jq"}}}, takes: "2 min", limit: 20 * time.Minute,
			defaults: []string{"CMQ_COMPARE_OLD=last", "CMQ_COMPARE_NEW=present"},
			steps:    []step{goTest{packages: []string{"./test/upgrade"}, tag: "soak", tests: []string{"TestProgramsGetTheSameResults"}}},
		},
		{
			name: "browser", shows: "the web console works in Chromium; leaves screenshots of all pages in .build/console",
			needs: needs{programs: browserPrograms}, takes: "3 min", limit: 10 * time.Minute,
			defaults: []string{"CMQ_SHOTS=$PWD/.build/console"},
			steps:    []step{command{"mkdir", "-p", "$CMQ_SHOTS"}, goTest{module: "test/browser", packages: []string{"."}, tag: "soak"}},
		},
		{
			name: "single-sign-on", shows: "the console in Chromium and cmq login work with npm's oidc-provider, on three nodes behind a proxy",
			needs: needs{programs: browserPrograms}, limit: 10 * time.Minute,
			defaults: []string{"CMQ_SHOTS=$PWD/.build/console"},
			steps: []step{
				command{"mkdir", "-p", "$CMQ_SHOTS"},
				goTest{module: "test/browser", packages: []string{"."}, tag: "soak", tests: []string{"TestSingleSignOn"}},
			},
		},
		{
			name: "remove-person", shows: "one command ends all access of a person within a second; a colleague stays signed in",
			needs: needs{programs: append([]program{{name: "curl", debian: "curl"}}, browserPrograms...)}, limit: 10 * time.Minute,
			steps: []step{
				goTest{module: "test/browser", packages: []string{"."}, tag: "soak", tests: []string{"TestRemovalOfAPerson"}},
			},
		},
	}},

	{"Clients of Amazon SQS", []soakTest{
		{
			name:  "sqs-clients",
			shows: "boto3, the AWS CLI, the SDK for JavaScript, sqs-consumer, Celery, Symfony Messenger, OpenTofu and sns-validator work unmodified with SQS and SNS, as do the guides",
			needs: needs{
				programs: []program{micromamba, {name: "/usr/bin/php", debian: "php-cli"}},
				files: []file{
					debianFile("/usr/lib/python3/dist-packages/boto3", "python3-boto3"),
					debianFile("/usr/share/php/Symfony/Component/Messenger/Bridge/AmazonSqs", "php-symfony-amazon-sqs-messenger"),
				},
				disk: disk{gigabytes: 4, dirFrom: "CMQ_SQS_CLIENTS"},
			},
			takes: "11 min, and the downloads", limit: 45 * time.Minute,
			defaults: []string{sqsClientsDir}, steps: sqsClients("TestClients", "TestInMemoryServerWithClients", "TestScriptForLocalStackRunsUnchanged"),
		},
		{
			name: "first-hour", shows: "the README, the quick start and the tutorial work in one terminal, from both READMEs",
			needs: needs{programs: []program{micromamba}, disk: disk{gigabytes: 2, dirFrom: "CMQ_SQS_CLIENTS"}},
			limit: 30 * time.Minute, defaults: []string{sqsClientsDir}, steps: sqsClients("TestFirstHour"),
		},
		{
			name: "sqs-cut-over", shows: "the guide's move from moto, with live producers on 200 queues and 5 topics, loses nothing and keeps FIFO order",
			needs: needs{programs: []program{micromamba}, disk: disk{gigabytes: 3, dirFrom: "CMQ_SQS_CLIENTS"}}, limit: 30 * time.Minute,
			defaults: []string{sqsClientsDir}, steps: sqsClients("TestCutOver", "TestTerraformStateCarriesOver"),
		},
		{
			name: "sqs-celery", shows: "Celery runs all of 20,000 tasks while the leader is killed every 10 s; counts the duplicates",
			needs: needs{programs: []program{micromamba, {name: "/usr/sbin/haproxy", debian: "haproxy"}}}, takes: "6 min", limit: time.Hour,
			defaults: []string{sqsClientsDir, "CMQ_CELERY_TASKS=20000", "CMQ_CELERY_KILL_SECONDS=10"}, steps: sqsClients("TestCeleryThroughFailover"),
		},
		{
			name: "roles", shows: "boto3, the AWS CLI and the SDKs for Go and JavaScript work with Kubernetes tokens through renewal, key rotation and a lost node",
			needs: needs{programs: []program{micromamba}, disk: disk{gigabytes: 4, dirFrom: "CMQ_SQS_CLIENTS"}}, limit: 45 * time.Minute,
			defaults: []string{sqsClientsDir, "CMQ_ROLES_LIFETIME_SECONDS=900"}, steps: sqsClients("TestKubernetesTokensWithDefaultCredentialChains"),
		},
		{
			name: "roles-bench", shows: "a send with temporary credentials costs at most 1.1 times one with a static key; 100,000 exchanges leave memory bounded",
			needs: quiet, limit: 20 * time.Minute,
			defaults: []string{sqsClientsDir}, steps: sqsClients("TestTemporaryKeysCostNoMoreThanStaticKeys", "TestExchangesLeaveMemoryBounded"),
		},
		{
			name:  "java-clients",
			shows: "both AWS SDKs for Java, Spring Cloud AWS and the JMS library work with TLS, web identities and killed nodes",
			needs: needs{programs: []program{javac, maven, {name: "/usr/sbin/haproxy", debian: "haproxy"}}}, limit: 30 * time.Minute,
			defaults: []string{sqsClientsDir}, steps: sqsClients("TestJavaExample", "TestJavaClients"),
		},
		{
			name: "lambda-handlers", shows: "unchanged handlers in Go, Node.js, Python and Java handle standard, FIFO and SNS events",
			needs: needs{programs: []program{
				micromamba, javac, maven, {name: "g++", debian: "g++"}, {name: "python3", debian: "python3-venv"},
			}},
			limit: 30 * time.Minute, defaults: []string{sqsClientsDir}, steps: sqsClients("TestLambdaHandlersIn"),
		},
		{
			name: "lambda-kills", shows: "20,000 messages reach their handlers in order while handlers, commands and nodes are killed; counts the duplicates",
			takes: "2 min", defaults: []string{"CMQ_CONSUMER_MESSAGES=20000"}, steps: sqsClients("TestConsumersThroughKills"),
		},
		{
			name: "lambda-bench", shows: "a Lambda handler that does nothing reaches 0.7 of the rate of a plain SQS consumer",
			needs: needs{quiet: true}, takes: "2 min",
			defaults: []string{"CMQ_CONSUMER_PAIRS=5", "CMQ_CONSUMER_MESSAGES=50000"}, steps: sqsClients("TestLambdaRate"),
		},
		{
			name: "sqs-bench", shows: "single SQS requests reach 0.85 of the rate of CMQ's HTTP API",
			needs: needs{disk: benchDisk(12), quiet: true}, takes: "2 min", steps: goRun("./test/bench sqs -seconds 18"),
		},
		{name: "sqs-polls-bench", shows: "10,000 idle SQS long polls take at most 8 KiB each", takes: "1 min", steps: goRun("./test/bench sqs-polls")},
		{
			name: "aws-costs-bench", shows: "an SNS envelope costs at most 1.3 times raw delivery plus one signature; processor time of SQS messages of 1 MB",
			needs: needs{disk: benchDisk(20), quiet: true}, takes: "2 min", steps: goRun("./test/bench aws-costs -seconds 80"),
		},
		{
			name: "sns-bench", shows: "raw SNS delivery to 10 queues reaches 0.8 of the rate of a CMQ topic; measures the cost of envelopes and of signing",
			needs: needs{disk: benchDisk(15), quiet: true}, takes: "2 min", steps: goRun("./test/bench sns -seconds 14"),
		},
		{
			name: "groups-bench", shows: "message groups meet their goals for a blocked group, a million groups, rates and fair share",
			needs: needs{disk: benchDisk(20), quiet: true}, takes: "20 min", limit: time.Hour,
			steps: slices.Concat(goRun("./test/bench groups-blocked -messages 10000000 -size 100"), goRun("./test/bench groups-backlog -messages 20000000 -size 100"),
				goRun("./test/bench groups-rates -messages 700000"), goRun("./test/bench groups-fair -size 100 -seconds 21")),
		},
	}},

	{"Disk and network faults", []soakTest{
		{
			name: "test-faults", shows: "all tests with faults of real disks, system calls and networks pass at their small sizes",
			needs: faultNeeds, limit: 15 * time.Minute, steps: faults(),
		},
		{
			name: "powercuts", shows: "300 power cuts of one node and 100 of all nodes lose no acknowledged message, with and without torn sectors",
			needs: faultNeeds, takes: "11 min", limit: time.Hour,
			defaults: []string{"CMQ_POWERCUTS=300", "CMQ_POWERCUTS_ALL=100"}, steps: faults("PowerCuts"),
		},
		{
			name: "powercuts-encrypted", shows: "the same with encrypted disks, and no key and nonce are used twice",
			needs: faultNeeds, takes: "22 min", limit: time.Hour,
			defaults: []string{"CMQ_ENCRYPT=1", "CMQ_POWERCUTS=300", "CMQ_POWERCUTS_ALL=100"}, steps: faults("PowerCuts"),
		},
		{
			name: "flips", shows: "200 changed bytes on one of three nodes are repaired; half of them are changed while the node runs",
			needs: faultNeeds, takes: "4 min", limit: 30 * time.Minute,
			defaults: []string{"CMQ_FLIPS=200"}, steps: faults("TestFlippedBytes"),
		},
		{
			name: "full-disks", shows: "no message is lost when the disk of the leader, of a follower, of two nodes or of all nodes is full, 10 times each",
			needs: faultNeeds, limit: 30 * time.Minute,
			defaults: []string{"CMQ_FULL_DISKS=10"},
			steps: faults("TestFullDisks", "TestOneFullDisk", "TestSmallerDisk", "TestStartOnAFullDisk", "TestNoInodesOnNodes", "TestNoDescriptorsForNodes",
				"TestReadOnlyNode"),
		},
		{
			name: "hung-disks", shows: "the cluster keeps serving when the leader's disk hangs for 2 s or 30 s, or is slow",
			needs: faultNeeds, limit: 30 * time.Minute,
			defaults: []string{"CMQ_HUNG_DISKS=5", "CMQ_HUNG_SECONDS=30"}, steps: faults("TestHungDisks", "TestSlowDisks"),
		},
		{
			name: "late-requests", shows: "a purge that a node has given up deletes no later message: 100 trials in a cluster, and 100 between two sites",
			needs:    needs{root: true, files: faultNeeds.files, programs: append([]program{{name: "nft", debian: "nftables"}}, faultNeeds.programs...)},
			limit:    time.Hour,
			defaults: []string{"CMQ_LATE_TRIALS=100"}, steps: faults("TestLatePurge"),
		},
		{
			name: "failed-syncs", shows: "no message is lost when a sync fails and a power cut follows the restart, 100 times",
			needs: faultNeeds, limit: 30 * time.Minute,
			defaults: []string{"CMQ_FAILED_SYNCS=100"}, steps: faults("TestFailedSyncs"),
		},
		{
			name: "gaps", shows: "how long clients wait when the leader is stopped, killed, frozen or cut off, 10 times each, and when a link breaks",
			needs: faultNeeds, limit: time.Hour,
			defaults: []string{"CMQ_GAPS=10", "CMQ_GAPS_MOST_MS=1500"}, steps: faults("TestLeaderFailures", "TestOneLinkIsBroken"),
		},
		{
			name:  "broken-links",
			shows: "with a cut link, a wrong MTU, a ring or a bridge, healthy nodes stay ready and refuse a deleted key; prints the longest gap in sends",
			needs: needs{
				root: true, quiet: true, files: faultNeeds.files,
				programs: slices.Concat(faultNeeds.programs, []program{{name: "nft", otherPath: "/usr/sbin/nft", debian: "nftables"}}),
			},
			limit:    30 * time.Minute,
			defaults: []string{"CMQ_LINK_SECONDS=25"}, steps: faults("TestHalfBroken"),
		},
		{
			name: "narrow-links", shows: "no message is lost when all three disks are replaced, and a queue is moved, over links of 2 Mbit/s",
			needs: faultNeeds, limit: 20 * time.Minute,
			defaults: []string{"CMQ_NARROW_MESSAGES=200"}, steps: faults("TestCopiesOverNarrowLinks"),
		},
		{
			name: "overload-processes", shows: "real processes meet the goals for overload and failover behind a 2 Mbit/s link",
			needs: faultNeeds, limit: 10 * time.Minute, steps: faults("TestOverloadOfNarrowLinks", "TestFailoverOverNarrowLinks"),
		},
		{
			name: "two-of-five", shows: "with five replicas, all queues serve within 3 s after any two of five machines are unplugged",
			needs: needs{root: true, quiet: true, files: faultNeeds.files, programs: faultNeeds.programs},
			limit: 20 * time.Minute, steps: faults("TestEveryPairUnpluggedWithFiveReplicas"),
		},
		{
			name: "two-of-three", shows: "with three replicas, standard queues serve within 10 s after any two of five machines are unplugged",
			needs: needs{root: true, quiet: true, files: faultNeeds.files, programs: faultNeeds.programs},
			limit: 20 * time.Minute, steps: faults("TestEveryPairUnpluggedWithThreeReplicas"),
		},
		{
			name: "replica-cost", shows: "the processor time and network traffic of a message, with three and with five replicas",
			needs: needs{root: true, quiet: true, files: faultNeeds.files, programs: faultNeeds.programs},
			limit: 10 * time.Minute, steps: faults("TestCostOfThreeReplicas", "TestCostOfFiveReplicas"),
		},
		{
			name: "zones", shows: "no message is lost when each of three zones is cut off for 30 s, or a node is away until other nodes hold its replicas",
			needs: faultNeeds, limit: 30 * time.Minute,
			defaults: []string{"CMQ_ZONE_SECONDS=30"}, steps: faults("TestZoneIsCutOff"),
		},
	}},

	{"Two sites", []soakTest{
		{
			name: "sites-latency", shows: "at 1,000 sends a second to 50 queues, a synchronous send takes at most 1.3 round trips longer than an asynchronous send",
			needs: siteNeeds(needs{quiet: true}), takes: "2 min", limit: 90 * time.Minute,
			defaults: []string{"CMQ_E2E_SECONDS=30", "CMQ_E2E_RATE=1000"}, steps: sites("TestWires", "TestCostOfSync"),
		},
		{
			name:  "sites-disasters",
			shows: "the active site is destroyed 50 times: synchronous queues lose nothing; other queues lose at most their lag, and each loss is reported",
			needs: siteNeeds(needs{}), takes: "10 min", limit: 90 * time.Minute,
			defaults: []string{"CMQ_E2E_DISASTERS=50", "CMQ_E2E_RATE=400"}, steps: sites("TestDisasters"),
		},
		{
			name: "sites-switches", shows: "planned switchovers and failbacks under load lose and duplicate nothing, and pause clients for at most 2 s",
			needs: siteNeeds(needs{}), takes: "4 min", limit: 90 * time.Minute,
			defaults: []string{"CMQ_E2E_SWITCHES=10", "CMQ_E2E_RATE=500", "CMQ_E2E_BACKLOG_MB=400"}, steps: sites("TestPlannedSwitches", "TestFailback"),
		},
		{
			name:  "sites-parted",
			shows: "with a witness, two sites never both acknowledge writes to a queue, in 20 forced failovers after a partition or freeze",
			needs: siteNeeds(needs{}), takes: "6 min", limit: 90 * time.Minute,
			defaults: []string{"CMQ_E2E_PARTINGS=20", "CMQ_E2E_FIRST_PARTING=0"}, steps: sites("TestNeverTwoOwners"),
		},
		{
			name: "sites-outage", shows: "storing 5 GB while the link is down costs little more time, disk and memory than without a link; prints the time to catch up",
			needs: siteNeeds(needs{disk: testDisk(15, "CMQ_E2E_OUTAGE_MB")}), limit: 90 * time.Minute,
			defaults: []string{"CMQ_E2E_OUTAGE_MB=5000"}, steps: sites("TestLongOutage"),
		},
	}},

	{"Measurements", []soakTest{
		{
			name: "bench-quick", shows: "whether a change made cmq slower: compares this checkout with main, or with the revision or program OLD",
			needs: needs{programs: []program{{name: "git", debian: "git"}}, disk: benchDisk(13), quiet: true}, takes: "3 min",
			defaults: []string{"OLD="}, steps: goRun("./test/bench pairs -messages 1500000 -old $OLD"),
		},
		{
			name: "bench-encryption", shows: "encryption keeps 0.9 of the rates, and adds at most a second to a restart",
			needs: needs{disk: benchDisk(13), quiet: true}, limit: 15 * time.Minute, steps: goRun("./test/bench encryption -messages 750000"),
		},
		{
			name: "bench-peers", shows: "rates and latencies of cmq, RabbitMQ, NATS and a program that only logs, all on this machine",
			needs: peerNeeds(20),
			takes: "45 min", steps: []step{command{"test/bench/peers/scripts/run-all.sh"}},
		},
		{
			name: "bench-workers", shows: "rates of one worker and of single messages over HTTP, and the p99 of sends, beside RabbitMQ, NATS and the goals",
			needs: peerNeeds(10),
			takes: "20 min", steps: []step{command{"test/bench/peers/scripts/workers.sh"}},
		},
		{
			name: "bench-speed", shows: "the figures and the chart of docs/speed.md, beside RabbitMQ 4; OLD adds an older program",
			needs: peerNeeds(10),
			takes: "15 min", steps: []step{command{"test/bench/peers/scripts/speed.sh"}},
		},
		{
			name: "bench-counts", shows: "frames, syncs, system calls and thread switches for one message; OLD adds an older program",
			needs: needs{root: true, programs: countPrograms, quiet: true},
			takes: "2 min", steps: []step{command{"test/bench/peers/scripts/counts.sh"}},
		},
		{
			name: "bench-scaling", shows: "rates of 3, 6 and 9 nodes that each have the same share of a processor",
			needs: needs{root: true, programs: []program{curl}, disk: disk{gigabytes: 3, dirFrom: "RUN"}, quiet: true},
			takes: "6 min", steps: []step{command{"test/bench/peers/scripts/scaling.sh"}},
		},
		{
			name: "cancel-bench", shows: "time and memory of cancelling one of 10 million delayed messages, and one of 10,000",
			needs: needs{disk: testDisk(1, "CMQ_DELAYED_MESSAGES")}, limit: 30 * time.Minute, defaults: []string{"CMQ_DELAYED_MESSAGES=10000000"},
			steps: []step{goTest{packages: []string{"./internal/engine"}, tests: []string{"TestCancelCostDoesNotGrowWithTheBacklog"}}},
		},
		{
			name: "push-bench", shows: "how much 100 dead and 100 misbehaving endpoints delay the pushes to the other 800 endpoints",
			needs: quiet, limit: 20 * time.Minute,
			defaults: []string{"CMQ_E2E_ENDPOINTS=1000", "CMQ_E2E_PUSHES_EACH=60", "CMQ_E2E_PUSH_EVERY_MS=1000"}, steps: e2e("TestBadEndpointsBesideGoodOnes"),
		},
		{
			name:  "members-bench",
			shows: "no message is lost while nodes join, are drained, removed and replaced, with 2 GB stored and 100 producers and consumers",
			needs: needs{disk: benchDisk(25)}, limit: 2 * time.Hour, steps: goRun("./test/bench members -messages 32000 -size 65536"),
		},
		{
			name: "queues-bench", shows: "100,000 queues meet their goals for an idle cluster, sends, creation, lists, memory and a restart",
			needs: needs{disk: benchDisk(12), quiet: true}, takes: "8 min", limit: 30 * time.Minute,
			steps: goRun("./test/bench queues -settle 30s -seconds 120"),
		},
		{
			name: "history-bench", shows: "memory, disk and response times of a full metrics history with 10,000 busy queues",
			needs: needs{disk: testDisk(1, "")}, limit: 30 * time.Minute,
			steps: []step{goTest{
				packages: []string{"./internal/observe/history", "./internal/observe/monitor"}, benchmarks: []string{"FullRings", "Interval"},
				flags: []string{"-p", "1", "-benchtime", "60x"},
			}},
		},
		{
			name: "dead-letters-bench", shows: "the API and the console group 100,000 dead letters by their errors within 2 s",
			needs: quiet, limit: 10 * time.Minute, defaults: []string{"CMQ_QUIET_MACHINE=1"},
			steps: []step{goTest{packages: []string{"./test/console"}, tag: "integration", tests: []string{"TestGroupManyDeadLetters"}}},
		},
		{
			name: "cmqtest-bench", shows: "a cmqtest server starts within 100 ms, and a message's whole life takes under 1 s",
			needs: quiet, limit: 10 * time.Minute, defaults: []string{"CMQ_QUIET_MACHINE=1"},
			steps: []step{goTest{packages: []string{"./cmqtest"}, tests: []string{"TestStartAndAdvanceAreQuick"}}},
		},
		{
			name: "console-bench", shows: "the response times of the console's pages with 10,000 queues",
			limit: 30 * time.Minute,
			steps: []step{goTest{packages: []string{"./test/console"}, tag: "integration", benchmarks: []string{"Pages"}, flags: []string{"-benchtime", "20x"}}},
		},
	}},

	{"Packaging", []soakTest{
		{
			name: "try-package", shows: "the .deb can be installed, started, upgraded, removed and purged; changes this machine, so use a spare one",
			needs: needs{
				root: true, programs: []program{{name: "dpkg", debian: "dpkg"}, {name: "setpriv", debian: "util-linux"}},
				files: []file{{".build/release/*.deb", "a built release", "Run: make release"}},
			},
			limit: 10 * time.Minute, steps: []step{command{"packaging/linux/try.sh"}},
		},
		{
			name: "vault", shows: "Vault supplies the storage key, and its outage affects only a starting node",
			needs: needs{programs: []program{{name: "vault", source: "the package vault of conda-forge"}}}, limit: 10 * time.Minute,
			steps: []step{goTest{packages: []string{"./test/vault"}, tag: "vault"}},
		},
		{
			name: "compose", shows: "compose.yaml is valid; no container is started",
			needs: needs{programs: []program{{name: "docker-compose", source: "the package docker-compose of conda-forge"}}},
			limit: time.Minute, steps: []step{command{"docker-compose", "config"}},
		},
		{
			name: "chart", shows: "the Helm chart passes lint, matches the schemas of Kubernetes, and passes its tests when Helm itself renders it",
			needs: needs{programs: []program{helm}}, limit: 30 * time.Minute, defaults: []string{"CMQ_HELM=helm"},
			steps: []step{
				command{"packaging/helm/check.sh"},
				goTest{packages: []string{"./test/packaging"}, tag: "integration", tests: []string{"^TestChart"}},
			},
		},
		{
			name: "kubernetes", shows: "upgrades, scaling, zones and placement of the Helm chart, with the real control plane and real nodes on loopback",
			needs: needs{programs: []program{
				helm, {name: "etcd", debian: "etcd-server"},
				kubernetesServer("kube-apiserver"), kubernetesServer("kube-controller-manager"), kubernetesServer("kube-scheduler"),
			}},
			limit: 20 * time.Minute, steps: []step{goTest{packages: []string{"./test/kubernetes"}, tag: "kubernetes"}},
		},
		{
			name: "containers", shows: "both images build with Podman; Compose's command works; a cluster survives a kill and an upgrade",
			needs: containerNeeds(), limit: 30 * time.Minute,
			steps: []step{command{"test/containers/run.sh", "compose"}, command{"test/containers/run.sh", "cluster"}},
		},
		{
			name: "kubelet", shows: "the manual's TLS, roles, backups to S3, key rotation and restore work on a real kubelet",
			needs: containerNeeds(kubeletPrograms...), limit: 30 * time.Minute,
			steps: []step{command{"test/containers/run.sh", "chart"}},
		},
		{
			name: "alerts", shows: "the alerting rules for Prometheus are valid, and fire when they should",
			needs: needs{programs: []program{{name: "promtool", debian: "prometheus"}}}, limit: 10 * time.Minute,
			steps: []step{
				command{"promtool", "check", "rules", "docs/operate/alerts.yaml"},
				command{"promtool", "test", "rules", "docs/operate/alerts_test.yaml"},
			},
		},
	}},
}
