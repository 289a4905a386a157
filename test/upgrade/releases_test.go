//go:build integration

package upgrade

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// lastLevel is the level of the last release.
const lastLevel = api.NewestLevel - 1

// newestRelease is the release that the present program will become, which older programs ask for.
var newestRelease = api.Level(api.NewestLevel).Release()

// scenario applies to the releases from the level first to the level last.
type scenario struct {
	name        string
	run         func(*testing.T, *release)
	first, last api.Level
}

// mainScenarios run in CI too, with the last release.
var mainScenarios = []scenario{
	{"encrypted nodes upgrade one at a time", upgradeEncrypted, api.Level4, lastLevel},
	{"the runbook works", followRunbook, lastLevel, lastLevel},
	{"a single node finalizes by itself", upgradeAlone, api.FirstLevel, lastLevel},
	{"sites of two releases fail over", failOverBetweenReleases, api.Level2, lastLevel},
	{"an older site cannot join", requireCannotJoin, api.Level2, lastLevel},
	{"released commands work", runReleasedCommands, api.Level2, lastLevel},
}

// furtherScenarios run only with CMQ_UPGRADE_FROM=all.
var furtherScenarios = []scenario{
	{"nodes upgrade one at a time", upgradeFrom01, api.FirstLevel, api.FirstLevel},
	{"nodes upgrade one at a time", upgradeFrom02, api.Level2, api.Level2},
	{"nodes upgrade one at a time", upgradeFrom03, api.Level3, api.Level3},
	{"linked sites upgrade one at a time", upgradeLinkedSites, api.Level2, lastLevel},
	{"a cluster gets a secret", introduceSecret, api.FirstLevel, api.FirstLevel},
	{"a disturbed finalization can be repeated", disturbFinalize, lastLevel, lastLevel},
	{"features say that they wait for finalization", askForGatedFeatures, api.FirstLevel, api.FirstLevel},
	{"sequence numbers of linked sites rise", requireRisingNumbers, api.Level3, api.Level4},
	{"a new site shows long sequence numbers", requireLongNumbersAtNewSite, api.Level4, api.Level4},
	{"wide sends work in a mixed cluster", sendWideInMixedCluster, api.Level8, api.Level8},
	{"a released command makes backups", backUpWithRelease, api.Level2, lastLevel},
	{"a released command makes encrypted backups", backUpEncryptedWithRelease, api.Level4, lastLevel},
	{"a released server is backed up", backUpReleasedServer, api.Level3, lastLevel},
}

// TestUpgrades runs the main scenarios with the last release, or all scenarios with all releases.
func TestUpgrades(t *testing.T) {
	from := os.Getenv("CMQ_UPGRADE_FROM")
	require.Contains(t, []string{"", "last", "all"}, from, "CMQ_UPGRADE_FROM must be last or all")
	oldest, scenarios := api.Level(lastLevel), mainScenarios
	if from == "all" {
		oldest, scenarios = api.FirstLevel, slices.Concat(mainScenarios, furtherScenarios)
	}
	for level := oldest; level <= lastLevel; level++ {
		r := newRelease(level)
		r.binaries(t) // before any scenario runs, because a compilation would starve its nodes
		for _, s := range scenarios {
			if s.first <= level && level <= s.last {
				t.Run(r.version+"/"+s.name, func(t *testing.T) {
					t.Parallel()
					s.run(t, r)
				})
			}
		}
	}
}
