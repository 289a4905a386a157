package alarmpush

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/observe/alarm/notify"
	"github.com/opencmq/cmq/internal/observe/alarm/runbook"
)

// group holds either the firing or the cleared alarms of one rule.
type group struct {
	rule     string
	severity api.Severity
	cleared  bool
	events   []*api.AlarmEvent
	fired    []int // for each event, how often its rule fired for its subject in this notification
}

// groupsOf returns the groups in the order critical, warning, cleared. Only the latest event per rule and subject is included, so that
// the reader never sees an outdated state.
func groupsOf(n *notify.Notification) (all []*group) {
	type instance struct {
		rule string
		api.Subject
	}
	latest, fired := map[instance]*api.AlarmEvent{}, map[instance]int{}
	for _, e := range n.Events {
		latest[instance{e.Alarm.Rule, e.Alarm.Subject}] = e
		if e.Change != api.AlarmCleared {
			fired[instance{e.Alarm.Rule, e.Alarm.Subject}]++
		}
	}
	for _, e := range n.Events {
		if latest[instance{e.Alarm.Rule, e.Alarm.Subject}] != e {
			continue
		}
		cleared := e.Change == api.AlarmCleared
		i := slices.IndexFunc(all, func(g *group) bool { return g.rule == e.Alarm.Rule && g.cleared == cleared })
		if i < 0 {
			i, all = len(all), append(all, &group{rule: e.Alarm.Rule, severity: e.Alarm.Severity, cleared: cleared})
		}
		all[i].events = append(all[i].events, e)
		all[i].fired = append(all[i].fired, fired[instance{e.Alarm.Rule, e.Alarm.Subject}])
	}
	slices.SortStableFunc(all, func(a, b *group) int { return cmp.Compare(a.rank(), b.rank()) })
	return all
}

func (g *group) rank() int {
	switch {
	case g.cleared:
		return 2
	case g.severity == api.Critical:
		return 0
	}
	return 1
}

func (g *group) heading() string {
	text := [...]string{"CRITICAL", "WARNING", "CLEARED"}[g.rank()] + " " + g.rule
	if len(g.events) > 1 {
		text += fmt.Sprintf(" (%d)", len(g.events))
	}
	return text
}

func (g *group) line(i int) string {
	e := g.events[i]
	text := e.Alarm.Summary()
	if g.cleared {
		if g.fired[i] == 0 { // an earlier notification described the problem
			text = e.Alarm.SubjectName()
		}
		text += fmt.Sprintf("; %s after %s", e.Reason, api.UnitSeconds.Format(e.Time.Sub(e.Alarm.Since).Seconds()))
	}
	if g.fired[i] > 1 {
		text += fmt.Sprintf("; fired %d times", g.fired[i])
	}
	return fmt.Sprintf("%s (alarm %d)", text, e.Alarm.ID)
}

// titleOf is the notification in one line.
func titleOf(n *notify.Notification) string {
	prefix, groups := "[cmq "+n.Cluster+"] ", groupsOf(n)
	switch {
	case n.Test:
		return prefix + "Test of channel " + n.Channel
	case len(groups) == 0:
		return prefix + "Alarms were missed"
	case len(groups) > 1:
		return fmt.Sprintf("%s%s and %d more", prefix, groups[0].heading(), len(groups)-1)
	case len(groups[0].events) == 1:
		return prefix + groups[0].heading() + ": " + groups[0].events[0].Alarm.SubjectName()
	}
	return prefix + groups[0].heading()
}

// textOf renders the notification for people. It lists at most perRule subjects per rule, in at most size bytes.
func textOf(n *notify.Notification, perRule, size int) string {
	var b strings.Builder
	fmt.Fprintf(&b, "cmq cluster %s\n", n.Cluster)
	if n.Test {
		return b.String() + "\nThis is a test of channel " + n.Channel + ". Alarms will arrive here."
	}
	if n.Lost > 0 {
		fmt.Fprintf(&b, "\n%d older events could not be delivered. See cmq alarm list.\n", n.Lost)
	}
	for _, g := range groupsOf(n) {
		fmt.Fprintf(&b, "\n%s\n", g.heading())
		for i := range min(perRule, len(g.events)) {
			fmt.Fprintln(&b, "-", g.line(i))
		}
		if more := len(g.events) - perRule; more > 0 {
			fmt.Fprintf(&b, "- and %d more\n", more)
		}
		if advice := n.Advice[g.rule]; advice != "" && !g.cleared {
			fmt.Fprintln(&b, advice)
		}
		if url := runbook.URL(g.rule); url != "" && !g.cleared {
			fmt.Fprintln(&b, "Runbook:", url)
		}
	}
	const truncatedNote = "\nThis notification is truncated: see cmq alarm history."
	text := strings.TrimSpace(b.String())
	if len(text) > size {
		text = text[:strings.LastIndexByte(text[:size-len(truncatedNote)], '\n')+1] + truncatedNote
	}
	return text
}
