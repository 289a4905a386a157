//go:build integration

package upgrade

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// newestRelease is the release that the present program will become, which older programs ask for.
var newestRelease = api.Level(api.NewestLevel).Release()

type scenario struct {
	name string
	run  func(*testing.T)
}

// mainScenarios run in CI too.
var mainScenarios = []scenario{
	{"encrypted nodes upgrade one at a time", upgradeEncrypted},
	{"the SDK without options sends through the upgrade", upgradeUnderDefaultSenders},
	{"the runbook works", followRunbook},
	{"the installation of the manual", upgradeManualInstallation},
	{"a single node finalizes by itself", upgradeAlone},
	{"the package's node has no secret", upgradePackagedNode},
	{"sites of two releases fail over", failOverBetweenReleases},
	{"an older site cannot join", requireCannotJoin},
	{"released commands work", runReleasedCommands},
	{"below the floor a rolling upgrade is refused", refuseRollingUpgrade},
	{"below the floor a stopped cluster is raised", raiseStoppedCluster},
	{"below the floor a site is refused until it is raised", raiseStoppedSites},
}

// furtherScenarios run only with CMQ_UPGRADE_SCENARIOS=all.
var furtherScenarios = []scenario{
	{"linked sites upgrade one at a time", upgradeLinkedSites},
	{"a cluster gets a secret", introduceSecret},
	{"the installation of the manual with a certificate", upgradeManualInstallationWithCertificate},
	{"a disturbed finalization can be repeated", disturbFinalize},
	{"a released command makes backups", backUpWithRelease},
	{"a released command makes encrypted backups", backUpEncryptedWithRelease},
	{"a released server is backed up", backUpReleasedServer},
	{"below the floor a node that was not heard does no harm", startBesideSilentNodes},
}

// TestUpgrades runs the scenarios.
func TestUpgrades(t *testing.T) {
	scenarios, selected := mainScenarios, os.Getenv("CMQ_UPGRADE_SCENARIOS")
	require.Contains(t, []string{"", "all"}, selected, "CMQ_UPGRADE_SCENARIOS must be empty or all")
	if selected == "all" {
		scenarios = slices.Concat(mainScenarios, furtherScenarios)
	}
	binaries(t) // before any scenario runs, because a compilation would starve its nodes
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			s.run(t)
		})
	}
}
