package main

// searches look for bugs that nobody knows yet, and block no release. make search runs them in this order until its
// budget is used, so the short ones come first.
var searches = []soakTest{
	{
		name: "sim-long", shows: "1,000 simulated clusters and 500 pairs of sites, with new seeds",
		minutes: 8, defaults: []string{"SIM_SEED=$RANDOM", "SIM_CLUSTERS=1000", "SIM_SITES=500", "GOGC=400"}, steps: simulations,
	},
	{
		name: "random-long", shows: "random faults and everyday use of whole nodes, with new seeds",
		minutes: 11, defaults: []string{"CMQ_RANDOM_RUNS=100", "CMQ_EVERYDAY_RUNS=20", "GOGC=400"}, steps: randomNodes,
	},
	{
		name: "properties", shows: "the property tests at their large sizes, with new seeds",
		minutes: 12, steps: withFreshSeeds("./..."),
	},
	{
		name: "processes-long", shows: "random scripts on real processes of two releases, with new seeds",
		minutes: 24, defaults: []string{"CMQ_MIXED_SEEDS=30"}, steps: randomProcesses,
	},
	{
		name: "fuzz-long", shows: "each fuzz target, for longer than in the release check",
		minutes: 26, defaults: []string{"FUZZ_TIME=20s", "PACKAGES=./..."}, steps: []step{fuzzAll{}},
	},
	{
		name: "upgrade-long", shows: "repeated upgrades and rollbacks of earlier releases under full load",
		minutes: 19, defaults: []string{"CMQ_UPGRADE_ROUNDS=5"}, steps: []step{allUpgrades},
	},
	{
		name: "mutants", shows: "the tests catch each deliberate bug, and the random test finds bugs whose fixes are reverted",
		minutes: 35, once: true, defaults: []string{"GOGC=400"},
		steps: []step{
			goTest{packages: []string{"./test/mutants/caught"}, tag: "mutants", small: true},
			command{"go", "run", "./test/scenarios/random/reverts"},
		},
	},
	{
		name: "exhaustive", shows: "the store survives a crash at every write, in 64 ways each, and a flip of every byte of a small node's files",
		minutes: 45, once: true,
		defaults: []string{"CMQ_EXHAUSTIVE=1", "CMQ_CRASH_SEEDS=64"},
		steps: []step{goTest{
			packages: []string{"./internal/store", "./internal/store/segment", "./internal/store/msgindex", "./internal/sim"},
			tests:    []string{"TestCrashAtEvery", "TestEveryFlippedByte"},
		}},
	},
	{
		name: "full-disks", shows: "every route to full disks in every circumstance, such as a smaller disk or standby, a restart or a backup",
		minutes: 15, once: true, defaults: []string{"CMQ_EXHAUSTIVE=1"},
		steps: []step{goTest{packages: []string{"./test/scenarios/backlog"}, tests: fullDiskTables, tag: "integration", small: true}},
	},
	{
		name: "race-large", shows: "the race detector finds nothing in any package's tests at their large sizes",
		needs: needs{programs: compiler}, minutes: 105,
		steps: []step{
			goTest{
				packages: []string{
					"./test/scenarios/backlog", "./test/scenarios/cost", "./test/cli", "./test/console", "./test/golden",
					"./test/manual", "./test/surface",
				},
				tag: "integration", race: true, brief: true,
			},
			goTest{packages: []string{"./..."}, race: true, brief: true},
		},
	},
}
