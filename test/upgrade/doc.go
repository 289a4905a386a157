// Package upgrade upgrades clusters of real processes as an operator does: one node after the other, under load, from each release
// to this program, back, and forward again, until the new level is in force. It does the same with two linked sites, one at a time.
//
// The tests have the build tag integration. CMQ_UPGRADE_ROUNDS=N selects the soak test: all nodes go back and forward N times, and
// the load is not throttled, except in the tests of linked sites. Only the soak test upgrades linked sites from every release.
//
// TestProgramsGetTheSameResults has the build tag soak. It compares the results of the scripts in testdata/compare between two programs.
// CMQ_COMPARE_OLD and CMQ_COMPARE_NEW each select "last", "present", a release such as 0.3.0, or the absolute path of a program.
// CMQ_COMPARE_OLD may list several, with commas between them.
//
// TestRandomScriptsInMixedCluster, also with the tag soak, runs the scripts of test/scenarios/random on two releases.
//
// The sources of the releases are in testdata, because a clone or an archive may come without history. They are made by
//
//	git archive -9 -o test/upgrade/testdata/cmq-0.1.0.tar.gz e615b73 -- go.mod go.sum cmd client internal ':!*_test.go' ':!*/testdata/*'
//	git archive -9 -o test/upgrade/testdata/cmq-0.2.0.tar.gz ebde168 -- go.mod go.sum cmd client internal ':!*_test.go' ':!*/testdata/*'
//	git archive -9 -o test/upgrade/testdata/cmq-0.3.0.tar.gz 574909b9 -- go.mod go.sum cmd client internal ':!*_test.go' ':!*/testdata/*'
//	git archive -9 -o test/upgrade/testdata/cmq-0.4.0.tar.gz c1bec94d -- go.mod go.sum cmd client internal ':!*_test.go' ':!*/testdata/*'
//	git archive -9 -o test/upgrade/testdata/cmq-0.5.0.tar.gz ef7cfe49 -- go.mod go.sum cmd client internal ':!*_test.go' ':!*/testdata/*'
//
// The tests unpack and build them below .build/releases, where later runs find them.
package upgrade
