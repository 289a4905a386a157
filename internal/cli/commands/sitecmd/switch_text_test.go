package sitecmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestFailoverWithoutAWitnessWarnsOfAStandaloneOldSite(t *testing.T) {
	const warning = "KEEP north STOPPED until it can reach south, if it ran standalone"
	p := &adminapi.SwitchPlan{From: "north", To: "south", Switch: api.Switch{Forced: true, OperatorConfirmed: true}}
	require.Contains(t, strings.Join(switchPreview(p), "\n"), warning)
	require.Contains(t, strings.Join(switchResultLines(p), "\n"), warning)
	p.Witnessed = true
	require.NotContains(t, strings.Join(append(switchPreview(p), switchResultLines(p)...), "\n"), "KEEP")
}

func TestSwitchoverPromisesNoLossOnlyIfTheSettingsAgree(t *testing.T) {
	p := &adminapi.SwitchPlan{Checks: []api.SwitchCheck{{Name: api.SettingsCheck}}}
	require.Contains(t, switchPreview(p)[0], "No message is lost")
	p.Checks[0].Problem, p.Checks[0].Warning = "push.allow differs", true
	require.NotContains(t, switchPreview(p)[0], "No message is lost")
}

func TestPreviewsTellASiteWithoutALeaderFromARunningOne(t *testing.T) {
	p := &adminapi.SwitchPlan{From: "north", Switch: api.Switch{Forced: true}, Running: true}
	for _, p.NoLeader = range []bool{false, true} {
		for _, lines := range [][]string{switchPreview(p), standalonePreview(p, false)} {
			text := strings.Join(lines, "\n")
			require.Equal(t, p.NoLeader, strings.Contains(text, "north ANSWERS BUT HAS NO LEADER"), text)
			require.Equal(t, !p.NoLeader, strings.Contains(text, "north IS STILL RUNNING"), text)
		}
	}
}
