package sitecmd

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// checkLabels says what each check of a switch requires. The keys are the names that the server gives, which are also JSON values.
var checkLabels = map[string]string{
	"link":                                  "the link is up and not paused",
	"witness":                               "the witness is available",
	"earlier switches":                      "earlier switchovers and failovers are complete",
	"leaders of the old site":               "the replica sets of the old site have leaders",
	"leaders of the new site":               "the replica sets of the new site have leaders",
	"nodes of the new site":                 "the nodes of the new site are available",
	"disks of the new site":                 "the new site has free disk space",
	"accounts and settings":                 "accounts and settings are replicated",
	api.SettingsCheck:                       "the settings of the sites agree",
	"differences":                           "no reconciliation report is pending",
	"copies at the new site":                "the new site has mirrors of the queues and topics to switch",
	"copying":                               "the mirrors are complete",
	"lag":                                   "the replication lag is small",
	"no queue changes sets at the old site": "no queue or topic is being moved at the old site",
	"no queue changes sets at the new site": "no queue or topic is being moved at the new site",
	"switches of the old site":              "the old site has no conflicting failover",
	"switches of the other site":            "the other site has no conflicting failover",
	"only one site confirms":                "a split brain is ruled out",
	"the other site is out of reach":        "the other site is unreachable",
}

// checkLabel returns the label of a check, or its name if a later release has added the check.
func checkLabel(name string) string { return cmp.Or(checkLabels[name], name) }

func checkList(p *adminapi.SwitchPlan) (lines []string) {
	for _, c := range p.Checks {
		switch {
		case c.Problem == "":
			lines = append(lines, "ok       "+checkLabel(c.Name))
		case c.Warning:
			lines = append(lines, fmt.Sprintf("warning  check %q: %s", checkLabel(c.Name), c.Problem))
		default:
			lines = append(lines, fmt.Sprintf("FAILED   check %q: %s", checkLabel(c.Name), c.Problem))
		}
	}
	return lines
}

// switchSubjects names the queues and topics of a plan.
func switchSubjects(p *adminapi.SwitchPlan) string {
	return cmp.Or(strings.Join(p.Names, ", "), "all queues and topics")
}

func switchPreview(p *adminapi.SwitchPlan) []string {
	switch {
	case p.Switch.Forced:
	case p.FirstBlocker() != nil:
		return nil
	case p.HasProblem(api.SettingsCheck):
		return []string{fmt.Sprintf("Planned switchover: %s takes over %s from %s. All messages are handed over, but %[1]s may handle them "+
			"differently: see the warning about the settings.", p.To, switchSubjects(p), p.From)}
	default:
		return []string{fmt.Sprintf("Planned switchover: %s takes over %s from %s. No message is lost or duplicated.", p.To, switchSubjects(p), p.From)}
	}
	lines := []string{fmt.Sprintf("Forced failover: %s takes over %s.", p.To, switchSubjects(p))}
	if p.FirstBlocker() != nil {
		lines[0] = fmt.Sprintf("Forced failover: %s would take over %s.", p.To, switchSubjects(p))
	}
	add := func(is bool, format string, args ...any) {
		if is {
			lines = append(lines, fmt.Sprintf(format, args...))
		}
	}
	add(p.Reachable, "%s IS REACHABLE. Consider a planned switchover (without --force), which loses no messages.", p.From)
	add(p.Switch.LastContact == 0, "%s. The number of messages that are missing at this site is not known.", lastContactText(p))
	add(p.Switch.LastContact != 0 && p.Uninitialized == 0, "%s. Replication lag at that time: %s.\n"+
		"These messages are missing at this site, and so are any that the old site has acknowledged on its own since then.", lastContactText(p),
		formatLag(p.Lag))
	add(p.Switch.LastContact != 0 && p.Uninitialized > 0, "%s. The number of messages that are missing at this site is not known.", lastContactText(p))
	add(p.Uninitialized > 0, "NEVER COPIED to this site, so they start empty, without any of their messages: %s.", p.UninitializedNames)
	add(p.Complete > 0, "Queues and topics with the policy \"sync, wait\" that lose no messages (unless cmq site standalone was run at the old site): %d.", p.Complete)
	add(p.OldSiteStandalone, "%s was told to continue without this site (cmq site standalone), so synchronous queues are missing messages too.", p.From)
	add(p.Switch.PeerMayHaveDegraded && !p.OldSiteStandalone, "%s has not caught up with %s, so synchronous queues may be missing messages too.", p.To, p.From)
	lines = append(lines, signsOfLife(p)...)
	switch {
	case p.FirstBlocker() != nil:
	case p.Witnessed:
		add(true, "The witness ensures that %s has stopped serving before %s starts; this takes up to 6 seconds.", p.From, p.To)
	case p.Switch.OperatorConfirmed:
		add(true, "There is no witness, and you confirm that %s is stopped. "+
			"If it is still running, you get a SPLIT BRAIN: both sites serve these queues\n"+
			"(except those with the policy \"sync, wait\") until the link is back. Consumers at both sites then get the same messages, and messages\n"+
			"that %[1]s acknowledges during that time end up only in the reconciliation report (cmq site reconcile).", p.From)
		lines = append(lines, keepStoppedText(p))
	default:
		add(true, "A split brain is not possible: %s cannot acknowledge requests for these queues and topics without %s.", p.From, p.To)
	}
	return lines
}

// signsOfLife says what is known about an old site that is not stopped, although it is not reachable.
func signsOfLife(p *adminapi.SwitchPlan) []string {
	switch {
	case p.NoLeader:
		return []string{p.From + " ANSWERS BUT HAS NO LEADER: the nodes that answer have lost their majority, and serve no clients.\n" +
			"They are not stopped, and serve again if enough other nodes return."}
	case p.Running && !p.Reachable:
		return []string{p.From + " IS STILL RUNNING: at least one of its nodes is in contact with the witness."}
	}
	return nil
}

// keepStoppedText is the warning for a failover that relies on the operator's confirmation. Without a witness, this site cannot know
// whether the old site was standalone.
func keepStoppedText(p *adminapi.SwitchPlan) string {
	return fmt.Sprintf("KEEP %[1]s STOPPED until it can reach %[2]s, if it ran standalone (after cmq site standalone, a forced failover or the removal of "+
		"the witness).\nSuch a site serves its queues as soon as it starts, without asking %[2]s.", p.From, p.To)
}

func standalonePreview(p *adminapi.SwitchPlan, stopped bool) []string {
	if p.FirstBlocker() != nil {
		return nil
	}
	lines := []string{lastContactText(p) + ".", fmt.Sprintf("Synchronous queues will acknowledge messages that are stored only at %s, "+
		"until %s is back.", p.To, p.From)}
	lines = append(lines, signsOfLife(p)...)
	if stopped && !p.Witnessed {
		lines = append(lines, fmt.Sprintf("There is no witness, and you confirm that %s is stopped. "+
			"If it is still running and does (or has done) a forced failover, you get a\n"+
			"SPLIT BRAIN: both sites serve the same queues, including synchronous queues, until the link is back.", p.From))
	}
	return lines
}

func lastContactText(p *adminapi.SwitchPlan) string {
	if p.Switch.LastContact == 0 {
		return "There has been no contact with " + p.From + " since the nodes of this site started"
	}
	return fmt.Sprintf("The last contact with %s was %s ago", p.From, max(0, time.Since(time.UnixMilli(p.Switch.LastContact))).Round(time.Second))
}

func formatLag(l api.Lag) string {
	return fmt.Sprintf("%d messages (%.1f MB, %.1f s)", l.Messages, float64(l.Bytes)/1e6, float64(l.Millis)/1e3)
}

func remainingLagText(l api.Lag) string {
	if l.Messages == 0 {
		return ""
	}
	return fmt.Sprintf(" (%d messages, %.1f MB still to replicate)", l.Messages, float64(l.Bytes)/1e6)
}

func switchProgress(p *adminapi.SwitchPlan) string {
	if p.Switch.Forced && !p.Switch.Committed {
		return "waiting until " + p.From + " can no longer serve requests"
	}
	return p.To + " is taking over"
}

func switchResultLines(p *adminapi.SwitchPlan) []string {
	took := time.Duration(p.Switch.Ended-p.Switch.Began) * time.Millisecond
	lines := []string{fmt.Sprintf("%s is active for %s; the switch took %s", p.To, switchSubjects(p), took)}
	if p.Switch.Forced {
		lines = append(lines, "list the messages that may be missing or duplicated with: cmq site reconcile --summary")
	}
	if p.Switch.OperatorConfirmed && !p.Witnessed {
		lines = append(lines, keepStoppedText(p))
	}
	return lines
}
