package main

import (
	"slices"
	"time"
)

// releaseTable has the soak tests that make release-check runs, in this order. Add a new test to the row of its
// subject. Add a row only for a new subject, or for requirements that would keep a row from running on most machines.
var releaseTable = []group{
	{"Test suites and simulation", []soakTest{
		{
			name: "large", shows: "the tests of go test ./... pass at their large sizes",
			limit: 30 * time.Minute, steps: []step{goTest{packages: []string{"./..."}, brief: true}},
		},
		{
			name:  "deployments",
			shows: "the protocol tests and the examples pass through a standby, after a switchover and with split queues",
			limit: 30 * time.Minute, steps: []step{goTest{
				packages: []string{"./test/protocol"}, small: true, brief: true,
				flags: []string{"-exec", "env CMQ_TEST_DEPLOYMENTS=all"},
			}, goTest{
				packages: []string{"./test/examples"}, tag: "integration", tests: []string{"TestScenariosOnFurtherDeployments"},
				brief: true,
				flags: []string{"-exec", "env CMQ_TEST_DEPLOYMENTS=all"},
			}},
		},
		{
			name: "race-all", shows: "the race detector finds nothing in any package's tests at their large sizes",
			needs: needs{programs: compiler}, limit: 2 * time.Hour,
			steps: []step{
				goTest{packages: []string{"./..."}, race: true, brief: true},
				goTest{
					packages: []string{
						"./test/scenarios/backlog", "./test/scenarios/cost", "./test/cli", "./test/console", "./test/golden",
						"./test/manual", "./test/surface",
					},
					tag: "integration", race: true, brief: true,
				},
			},
		},
		{
			name: "sim-long", shows: "10,000 simulated clusters and 5,000 pairs of sites keep all guarantees through faults",
			limit: 3 * time.Hour, defaults: []string{"GOGC=400"},
			steps: slices.Concat(
				goRun("./cmd/cmq sim --seeds 10000"),
				goRun("./cmd/cmq sim --seeds 5000 --sites --nodes 1 --mode safety"), // sites of one node switch most often
			),
		},
		{
			name: "random", shows: "whole nodes keep all guarantees through random faults and everyday use, with new seeds",
			limit:    2 * time.Hour,
			defaults: []string{"CMQ_RANDOM_RUNS=1000", "CMQ_EVERYDAY_RUNS=200", "GOGC=400"},
			steps: []step{
				goTest{packages: []string{"./test/scenarios/random"}, tests: []string{"TestSeeds"}},
				goTest{packages: []string{"./test/cli"}, tag: "integration", tests: []string{"TestEverydayUseLosesNoMessage"}},
			},
		},
		{
			name: "random-processes", shows: "real processes of two releases keep the guarantees through the same random scripts",
			limit: 2 * time.Hour,
			steps: []step{goTest{packages: []string{"./test/upgrade"}, tag: "soak", tests: []string{"TestRandomScriptsInMixedCluster"}}},
		},
		{
			name: "overload", shows: "throughput, recovery and failover behind full links of 2 to 200 Mbit/s, in a cluster and between sites",
			limit: time.Hour,
			steps: []step{goTest{packages: []string{"./test/scenarios/overload"}, tag: "soak"}},
		},
		{
			name: "mutants", shows: "the tests catch each deliberate bug, and the random test finds bugs whose fixes are reverted",
			limit: 2 * time.Hour, defaults: []string{"GOGC=400"},
			steps: []step{
				goTest{packages: []string{"./test/mutants/caught"}, tag: "mutants", small: true},
				command{"go", "run", "./test/scenarios/random/reverts"},
			},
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
			name:  "failover",
			shows: "sends, consumers, pushes, redrives, traces and filtered topics lose nothing while leaders are killed",
			needs: quiet, limit: 90 * time.Minute,
			defaults: []string{
				"CMQ_E2E_MESSAGES=200000", "CMQ_E2E_FAILOVERS=20", "CMQ_E2E_CONSUMER_KILLS=15", "CMQ_E2E_CONSUMER_PAUSE=20",
				"CMQ_E2E_PUSHES=100000", "CMQ_E2E_PUSH_PAUSE=10", "CMQ_E2E_PUSH_KILLS=1000",
				"CMQ_E2E_DEAD_LETTERS=100000", "CMQ_E2E_DEAD_LETTER_KILLS=3", "CMQ_E2E_TRACED=10000", "CMQ_E2E_TRACE_KILLS=6",
				"CMQ_E2E_FILTERED_QUEUES=100", "CMQ_E2E_FILTER_KILLS=16",
			},
			steps: e2e("TestNodeKilledUnderLoad", "TestFailOver", "TestClientsResumeAfterLeaderFailure",
				"TestConsumersThroughFailover", "TestPushThroughFailover", "TestRedriveThroughLeaderKills",
				"TestTracesThroughFailover", "TestFilteredTopicsThroughKills"),
		},
		{
			name:  "costly-tenant",
			shows: "beside an account's costliest legal requests, another account's sends on the same replica set never fail, their p99 is under 250 ms, and no node needs 1 GiB",
			needs: needs{disk: testDisk(20, ""), quiet: true}, limit: 15 * time.Minute,
			defaults: []string{"CMQ_E2E_TENANT_SECONDS=10", "CMQ_E2E_TENANT_CONNECTIONS=48"}, steps: e2e("TestCostlyTenant"),
		},
		{
			name:  "relocations",
			shows: "moves, splits and merges under load and kills lose, duplicate and reorder nothing; a busy queue is spread",
			needs: quiet, limit: time.Hour,
			defaults: []string{
				"CMQ_E2E_RELOCATIONS=1000", "CMQ_E2E_RELOCATION_NODES=4", "CMQ_E2E_ORDERED_MOVES=50", "CMQ_E2E_GROUP_MOVES=50",
			},
			steps: slices.Concat(
				e2e("TestRelocationsThroughKills", "TestOrderedQueueMoves", "TestGroupsThroughMovesAndKills"),
				goRun("./test/bench spread -rate 1000"),
			),
		},
		{
			name: "new-disks", shows: "no message is lost when the disks of three nodes, with 5 GB on them, are replaced one after another under load",
			needs: needs{disk: testDisk(40, "CMQ_E2E_STORED_MB")}, limit: time.Hour,
			defaults: []string{"CMQ_E2E_STORED_MB=5000"}, steps: e2e("TestDisksReplaced"),
		},
		{
			name: "recovery", shows: "all messages return after two of three disks are emptied, and from a backup taken under load",
			needs: needs{disk: benchDisk(13)}, takes: "20 min", limit: time.Hour,
			defaults: []string{"CMQ_E2E_EMPTIED=5"},
			steps:    slices.Concat(e2e("TestTwoEmptiedDisksOfThree"), goRun("./test/bench backup -messages 200000 -seconds 80")),
		},
		{
			name: "monitoring", shows: "alarms and alerting rules fire when they should; the dashboard agrees with a client's counts",
			needs: needs{
				programs: []program{{name: "prometheus", debian: "prometheus"}, {name: "promtool", debian: "prometheus"}},
				disk:     disk{gigabytes: 1, dir: "/dev/shm"},
			},
			limit: 30 * time.Minute, defaults: []string{"CMQ_E2E_ALARMS=8"},
			steps: []step{
				command{"promtool", "check", "rules", "docs/operate/alerts.yaml"},
				command{"promtool", "test", "rules", "docs/operate/alerts_test.yaml"},
				goTest{packages: []string{"./test/dashboard"}, tag: "prometheus"},
				goTest{
					packages: []string{"./test/e2e"}, tag: "integration", tests: []string{"TestBuiltInAlarms"},
					flags: []string{"-exec", "env TMPDIR=/dev/shm GOTMPDIR="},
				},
			},
		},
		{
			name: "upgrade", shows: "clusters of earlier releases lose nothing in upgrades, rollbacks and a change to five replicas",
			limit: time.Hour, defaults: []string{"CMQ_UPGRADE_ROUNDS=5"},
			steps: []step{
				goTest{packages: []string{"./test/upgrade"}, tag: "integration"},
				goTest{packages: []string{"./test/upgrade"}, tag: "soak", tests: []string{"TestFiveReplicasAfterUpgrade"}},
			},
		},
		{
			name: "compare", shows: "requests and command scripts get the same results from 0.4.0, the last release and the present build",
			needs: needs{programs: []program{{name: "jq", debian: "jq"}, curl}}, takes: "4 min", limit: 20 * time.Minute,
			defaults: []string{"CMQ_COMPARE_OLD=0.4.0,last", "CMQ_COMPARE_NEW=present"},
			steps:    []step{goTest{packages: []string{"./test/upgrade"}, tag: "soak", tests: []string{"TestProgramsGetTheSameResults"}}},
		},
		{
			name: "browser", shows: "the console and single sign-on work in Chromium; leaves screenshots in .build/console",
			needs: needs{programs: browserPrograms}, takes: "3 min", limit: 10 * time.Minute,
			defaults: []string{"CMQ_SHOTS=$PWD/.build/console"},
			steps:    []step{command{"mkdir", "-p", "$CMQ_SHOTS"}, goTest{module: "test/browser", packages: []string{"."}, tag: "soak"}},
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
			name:  "aws-apps",
			shows: "the first hour, the move from SQS, Celery, Java, Lambda handlers and Kubernetes tokens work, also through kills",
			needs: needs{
				programs: []program{
					micromamba, javac, maven, {name: "/usr/sbin/haproxy", debian: "haproxy"},
					{name: "g++", debian: "g++"}, {name: "python3", debian: "python3-venv"},
				},
				disk: disk{gigabytes: 4, dirFrom: "CMQ_SQS_CLIENTS"},
			},
			limit:    time.Hour,
			defaults: []string{sqsClientsDir, "CMQ_CELERY_TASKS=20000", "CMQ_CONSUMER_MESSAGES=20000"},
			steps: slices.Concat(
				sqsClients("TestFirstHour"),
				sqsClients("TestCutOver", "TestTerraformStateCarriesOver"),
				sqsClients("TestCeleryThroughFailover"),
				sqsClients("TestJavaExample", "TestJavaClients"),
				sqsClients("TestExtendedClientFor"),
				sqsClients("TestLambdaHandlersIn"),
				sqsClients("TestConsumersThroughKills"),
				sqsClients("TestKubernetesTokensWithDefaultCredentialChains"),
			),
		},
	}},

	{"Faults of disks, networks and sites", []soakTest{
		{
			name: "powercuts", shows: "300 power cuts of one node and 100 of all nodes lose no acknowledged message, with and without torn sectors",
			needs: faultNeeds(needs{}), takes: "11 min", limit: time.Hour,
			defaults: []string{"CMQ_POWERCUTS=300", "CMQ_POWERCUTS_ALL=100"}, steps: faults("PowerCuts"),
		},
		{
			name: "powercuts-encrypted", shows: "the same with encrypted disks, and no key and nonce are used twice",
			needs: faultNeeds(needs{}), takes: "22 min", limit: time.Hour,
			defaults: []string{"CMQ_ENCRYPT=1", "CMQ_POWERCUTS=300", "CMQ_POWERCUTS_ALL=100"}, steps: faults("PowerCuts"),
		},
		{
			name: "disk-faults", shows: "no message is lost with changed bytes, failed syncs, and full, read-only, slow or hung disks",
			needs: faultNeeds(needs{}), limit: 2 * time.Hour,
			defaults: []string{
				"CMQ_FLIPS=200", "CMQ_FAILED_SYNCS=100", "CMQ_FULL_DISKS=10", "CMQ_HUNG_DISKS=5", "CMQ_HUNG_SECONDS=30",
			},
			steps: faults("TestFlip", "TestFailedSyncs", "Disk", "TestNoInodes", "TestNoDescriptors", "TestReadOnlyNode",
				// These test the code that injects the faults.
				"TestDevice", "TestPowerLoss", "Syscalls", "InTheMiddle", "TestConfined"),
		},
		{
			name:  "network-faults",
			shows: "clients are served in time and lose nothing with broken or narrow links, late requests, and lost machines or zones",
			needs: faultNeeds(needs{programs: []program{{name: "nft", debian: "nftables"}}, quiet: true}), limit: 3 * time.Hour,
			defaults: []string{
				"CMQ_GAPS=10", "CMQ_GAPS_MOST_MS=1500", "CMQ_LINK_SECONDS=25", "CMQ_NARROW_MESSAGES=200",
				"CMQ_LATE_TRIALS=100", "CMQ_ZONE_SECONDS=30",
			},
			steps: faults("TestLeaderFailures", "TestOneLinkIsBroken", "TestHalfBroken", "NarrowLinks", "TestLatePurge",
				"TestEveryPairUnplugged", "TestZoneIsCutOff"),
		},
		{
			name: "two-sites", shows: "two sites keep their guarantees through disasters, switchovers, partitions and a long outage",
			needs: siteNeeds(needs{disk: testDisk(15, "CMQ_E2E_OUTAGE_MB"), quiet: true}), limit: 3 * time.Hour,
			defaults: []string{
				"CMQ_E2E_DISASTERS=50", "CMQ_E2E_SWITCHES=10", "CMQ_E2E_BACKLOG_MB=400", "CMQ_E2E_PARTINGS=20",
				"CMQ_E2E_OUTAGE_MB=5000",
			},
			steps: sites("TestWires", "TestDisasters", "TestPlannedSwitches", "TestFailback", "TestNeverTwoOwners", "TestLongOutage"),
		},
	}},

	{"Packaging", []soakTest{
		{
			name: "vault", shows: "Vault supplies the storage key, and its outage affects only a starting node",
			needs: needs{programs: []program{{name: "vault", source: "the package vault of conda-forge"}}}, limit: 10 * time.Minute,
			steps: []step{goTest{packages: []string{"./test/vault"}, tag: "vault"}},
		},
		{
			name: "kubernetes", shows: "the Helm chart is valid; its upgrades, scaling and placement work with the real control plane",
			needs: needs{programs: []program{
				helm, {name: "etcd", debian: "etcd-server"},
				kubernetesServer("kube-apiserver"), kubernetesServer("kube-controller-manager"), kubernetesServer("kube-scheduler"),
			}},
			limit: 30 * time.Minute, defaults: []string{"CMQ_HELM=helm"},
			steps: []step{
				command{"packaging/helm/check.sh"},
				goTest{packages: []string{"./test/packaging"}, tag: "integration", tests: []string{"^TestChart"}},
				goTest{packages: []string{"./test/kubernetes"}, tag: "kubernetes"},
			},
		},
		{
			name: "containers", shows: "both images, compose.yaml and the manual's examples work with Podman and a real kubelet",
			needs: needs{root: true, programs: slices.Concat(containerPrograms, kubeletPrograms), disk: disk{gigabytes: 2, dir: "/tmp"}},
			limit: 30 * time.Minute,
			steps: []step{
				command{"docker-compose", "config"},
				command{"test/containers/run.sh", "compose"},
				command{"test/containers/run.sh", "cluster"},
				command{"test/containers/run.sh", "chart"},
			},
		},
	}},

	// A fuzzer saves a failing input in the source tree, which ends the release check. So this row is the last.
	{"Fuzzing", []soakTest{
		{
			name: "fuzz", shows: "no fuzz target finds a failing input",
			takes:    "FUZZ_TIME for each target",
			defaults: []string{"FUZZ_TIME=20s", "PACKAGES=./..."}, steps: []step{fuzzAll{}},
		},
	}},
}

// tools are no part of the release check: the first investigates a failure, and the second installs a built release.
var tools = []soakTest{
	{
		name: "flaky", shows: "repeats a test suite under processor load, and reports the failure rate of each test",
		takes: "RUNS times as long as the suite", limit: time.Hour,
		defaults: []string{"RUNS=20", "SUITE=test", "BUSY=1", "PACKAGES=./...", "GOGC=400"}, steps: []step{flaky{}},
	},
	{
		name: "try-package", shows: "the .deb can be installed, started, upgraded, removed and purged; changes this machine, so use a spare one",
		needs: needs{
			root: true, programs: []program{{name: "dpkg", debian: "dpkg"}, {name: "setpriv", debian: "util-linux"}},
			files: []file{{".build/release/*.deb", "a built release", "Run: make release"}},
		},
		limit: 10 * time.Minute, steps: []step{command{"packaging/linux/try.sh"}},
	},
}
