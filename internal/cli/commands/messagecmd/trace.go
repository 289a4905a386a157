package messagecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/output"
)

// traceView is the JSON form of a trace.
type traceView struct {
	ID       string              `json:"msgId"`
	Complete bool                `json:"complete"`
	Events   []client.TraceEvent `json:"events"`
	States   []client.TraceState `json:"states"`

	OtherSiteMissing bool `json:"otherSiteMissing,omitempty"`
}

const otherSiteMissing = "the other site did not answer; check it with: cmq site status"

// Trace builds cmq trace.
func Trace(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "trace ID", Short: "show what has happened to a message", Args: cmdline.ExactArgs("ID"),
		Long: "Shows the history of a message: its sender, the nodes that stored it, each delivery with its consumer, each push with its response,\n" +
			"and the current state. It follows the message through topics, dead-letter queues and moves, even after the message was deleted. It\n" +
			"changes nothing.",
		Example: "  cmq trace 4503599627390976",
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		id := strings.TrimSpace(args[0])
		if !isKnownID(id) {
			a.IfRefused("%q is not a message id; an id is the number that cmq send prints "+
				"and cmq queue peek QUEUE lists, or the UUID of an SQS client", output.OneLine(id, 40))
		}
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			t, err := c.Trace(ctx, id)
			if err != nil {
				return err
			}
			if len(t.Events) == 0 && t.OtherSiteMissing {
				return fmt.Errorf("this site has no events of message %s, and %s", id, otherSiteMissing)
			}
			if len(t.Events) == 0 && !t.Complete {
				return fmt.Errorf("the trace data from the time of message %s is missing. The message itself may still exist; look for it with cmq queue "+
					"peek QUEUE --id %[1]s. A node may still be fetching the trace data from other nodes or the other site. "+
					"Otherwise the data was lost with a disk, is older than a restore, or was removed to stay within trace.max_bytes", id)
			}
			if len(t.Events) == 0 {
				return fmt.Errorf("no trace of message %s in the queues and topics that this key may see. Check that this is the message id, and not the "+
					"receipt handle. A trace is kept for the retention of its queue. A paused or failed message "+
					"can stay longer; look for it with cmq queue peek or cmq subscription peek. "+
					"Of a deleted queue, only the discard of its last messages is shown", id)
			}
			return showTrace(a, id, t)
		})
	}
	a.TargetFlags(cmd)
	return cmd
}

// deletedPlace stands for a queue or subscription that was deleted while it had the message.
const deletedPlace = "(deleted)"

func showTrace(a *app.App, id string, t *client.Trace) error {
	var rows [][]string
	withAccounts := hasSeveralAccounts(t)
	filtered, summed := countFiltered(t), false
	for i := range t.Events {
		e := &t.Events[i]
		event := e.Event
		if event == "filtered" && filtered > api.MaxListedFiltered {
			if !summed {
				details := fmt.Sprintf("the filters of %d subscriptions did not match; list them with: cmq trace %s -o json", filtered, id)
				rows = append(rows, []string{traceTime(e.Time), e.Topic, event, cmp.Or(callerText(e.By, withAccounts), "-"), details})
			}
			summed = true
			continue
		}
		if event == "died" {
			event = "dead-lettered"
		}
		rows = append(rows, []string{traceTime(e.Time), api.WithDestination(cmp.Or(e.Name(), deletedPlace), e.Destination), event, cmp.Or(callerText(e.By, withAccounts), "-"), eventDetails(e)})
	}
	when := "now"
	if t.OtherSiteMissing {
		when = "last known"
	}
	for _, s := range t.States {
		place := api.WithDestination(cmp.Or(s.Name(), deletedPlace), s.Destination)
		rows = append(rows, []string{when, place, output.MessageState(s.State), cmp.Or(callerText(s.By, withAccounts), "-"), stateDetails(&s)})
	}
	if len(t.States) == 0 && !t.OtherSiteMissing {
		rows = append(rows, []string{"now", "-", "elsewhere", "-", "the message went to a queue that is deleted, or that your access key has no permission to see"})
	}
	if t.OtherSiteMissing {
		defer fmt.Fprintln(a.Stderr, "events may be missing, and the state may be out of date:", otherSiteMissing)
	} else if !t.Complete {
		defer fmt.Fprintln(a.Stderr,
			"events may be missing: some nodes did not respond or lack part of their trace data, or the message has thousands of events. "+
				"After a forced failover, the last events may have been undone")
	}
	view := traceView{ID: id, Complete: t.Complete, Events: t.Events, States: append([]client.TraceState{}, t.States...)}
	view.OtherSiteMissing = t.OtherSiteMissing
	return a.Show(view, []string{"TIME", "WHERE", "EVENT", "BY", "DETAILS"}, rows)
}

func countFiltered(t *client.Trace) (n int) {
	for i := range t.Events {
		if t.Events[i].Event == "filtered" {
			n++
		}
	}
	return n
}

// stateDetails says until when a state lasts, or what to do about it.
func stateDetails(s *client.TraceState) string {
	switch s.State {
	case "paused":
		if s.Subscription != "" {
			return "the subscription is paused; resume it with: cmq subscription resume " + s.Name()
		}
		return "the queue is paused; resume it with: cmq queue resume " + s.Queue
	case client.StateFailed:
		return "deliver it again with: cmq subscription redrive " + s.Topic + " " + s.Subscription
	case "filtered":
		return "no subscription got it; see them with: cmq subscription list " + s.Topic
	case "blocked":
		return "its group is blocked; see why with: cmq queue groups " + s.Queue + " --blocked"
	}
	if s.Subscription != "" && (s.State == "moving" || s.State == client.StateReady) {
		return "if it stays there, see why with: cmq subscription show " + s.Name()
	}
	return withLabel("until ", traceTime(s.Until))
}

// traceTime formats a time with milliseconds, or returns "" for the zero time.
func traceTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Format("2006-01-02T15:04:05.000Z07:00")
}

// withLabel puts a label before a value, or returns "" if the value is empty.
func withLabel(label, value string) string {
	if value == "" {
		return ""
	}
	return label + value
}

// hasSeveralAccounts reports whether callers of more than one account appear in a trace.
func hasSeveralAccounts(t *client.Trace) bool {
	accounts := map[string]bool{}
	for i := range t.Events {
		if account := t.Events[i].By.Account; account != "" {
			accounts[account] = true
		}
	}
	return len(accounts) > 1
}

func callerText(c client.Caller, withAccount bool) string {
	if c.Node != 0 {
		return fmt.Sprint("node ", c.Node)
	}
	account := withLabel("account ", cmp.Or(c.AccountName, c.Account))
	text := cmp.Or(api.DescribeKey(c.Key), account)
	if c.Key != "" && withAccount {
		text += withLabel(" of ", account)
	}
	return text + withLabel(" at ", c.Address)
}

// Labels for the Count, Until and Related fields of an event, by event kind, and texts for its Reason.
var (
	countLabels = map[string]string{
		"received": "delivery ", "handlerFailed": "delivery ", "pushing": "attempt ", "queried": "query ",
	}
	untilLabels = map[string]string{
		"sent": "delayed until ", "arrived": "delayed until ", "rescheduled": "delayed until ",
		"pushFailed": "next attempt at ",
	}
	relatedLabels = map[string]string{"sent": "copy of dead letter ", "deleted": "resent as message "}
	traceReasons  = map[string]string{
		"maxReceiveCount": "received too often", "maxTimeToLive": "not deleted in time", "consumer": "rejected by a consumer", "job": "by a job",
	}
)

func eventDetails(e *client.TraceEvent) string {
	reason := cmp.Or(traceReasons[e.Reason], e.Reason)
	if e.Topic != "" && e.Event == "died" {
		reason = "all push attempts failed"
	}
	switch e.Event {
	case "unmatched":
		reason = "published, but no filter of a confirmed subscription matched"
		if e.Reason == string(api.CauseRewindWindow) {
			reason += "; kept for the topic's rewind window"
		}
	case "replayed":
		reason = "copied from the topic's rewind window"
	case "filtered":
		reason = "its filter did not match; see it with: cmq subscription show " + e.Topic + " " + e.Subscription
	}
	parts := []string{withLabel("from ", e.From.Name()), reason, output.OneLine(e.Text, 200), withLabel("goes to ", e.To.Name())}
	parts = append(parts, withLabel(relatedLabels[e.Event], e.Related))
	if label := countLabels[e.Event]; label != "" {
		parts = append(parts, label+strconv.Itoa(e.Count))
	}
	if e.Event == "lockEnded" && e.By == (client.Caller{}) {
		parts = append(parts, "the visibility timeout ended")
	}
	nodes := strings.ReplaceAll(strings.Trim(fmt.Sprint(e.Nodes), "[]"), " ", ", ")
	if len(e.Nodes) > 1 {
		parts = append(parts, "replica set now on nodes "+nodes)
	} else {
		parts = append(parts, withLabel("replica set now on node ", nodes))
	}
	parts = append(parts, withLabel(cmp.Or(untilLabels[e.Event], "in flight until "), traceTime(e.Until)))
	if e.OtherSite {
		parts = append(parts, "at the other site")
	}
	return strings.Join(slices.DeleteFunc(parts, func(p string) bool { return p == "" }), "; ")
}
