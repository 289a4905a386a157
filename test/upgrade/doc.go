// Package upgrade upgrades clusters of real processes as an operator does: one node after the other, under load, from the last
// release to this program, back, and forward again, until the new level is in force. It does the same with two linked sites,
// one at a time. It also checks what happens to a cluster below api.FloorLevel.
//
// TestUpgrades has the build tag integration. With CMQ_UPGRADE_SCENARIOS=all it runs more scenarios, as in the release check.
// CMQ_UPGRADE_ROUNDS=N makes it a soak test: all nodes go back and forward N times, and the load is not throttled, except
// between linked sites. A cluster below the floor is the last release on a stored directory of an earlier one, unless
// CMQ_UPGRADE_OLDER has the absolute path of an older program.
//
// TestProgramsGetTheSameResults has the build tag soak. It compares the results of the scripts in testdata/compare between two programs.
// CMQ_COMPARE_OLD and CMQ_COMPARE_NEW each select "last", "present", or the absolute path of a program.
//
// TestRandomScriptsInMixedCluster, also with the tag soak, runs the scripts of test/scenarios/random on two releases.
//
// The sources of the last release come from its commit, through tools/release-sources.sh, so these tests need a clone with the
// history. They build it with the Go version that it requires, below .build/releases, where later runs find it.
package upgrade
