package messagecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/output"
)

// dryRunSamples is the number of messages that a dry run shows.
const dryRunSamples = 10

// waitingStates are the states of the messages that are still to be consumed from a queue.
var waitingStates = []string{client.StateReady, client.StateLocked, client.StateDelayed}

// eachMatch visits the messages that match the job's filters, until visit returns false. source is the queue or subscription that
// dead-lettered the message, if it still exists.
func (m *jobRunner) eachMatch(ctx context.Context, c *client.Client, q *client.Queue, visit func(msg client.PeekedMessage, source string) bool) error {
	return m.eachMatchIn(ctx, c, q, client.StateAll, visit)
}

// eachMatchIn is eachMatch for the messages in one state, or in waitingStates for client.StateAll. It makes one pass,
// because a message that changes its state between two passes would count twice or not at all.
func (m *jobRunner) eachMatchIn(ctx context.Context, c *client.Client, q *client.Queue, state string, visit func(client.PeekedMessage, string) bool) error {
	names, err := m.sourceQueueNames(ctx, c)
	if err != nil {
		return err
	}
	states := []string{state}
	if state == client.StateAll {
		states = waitingStates
	}
	o := m.PeekOptions
	o.State = state
	o.MaxBody = (maxBodyChars + 1) * utf8.UTFMax
	o.Max = client.MaxWide
	o.SkipDeleted = true
	listing := client.NewListing(&o)
	for more := true; more; {
		page, err := q.Peek(ctx, o)
		if err != nil {
			return err
		}
		more = listing.Advance(page)
		m.mayOmit = listing.MayOmit()
		for _, msg := range page.Messages {
			source := ""
			if msg.Origin != nil {
				source = cmp.Or(names[msg.Origin.QueueID], msg.Origin.Source.Name())
			}
			// --id finds a message in any state.
			if !slices.Contains(states, msg.State) || (m.Source != "" && source != m.Source) {
				continue
			}
			if !visit(msg, source) {
				return nil
			}
		}
	}
	return nil
}

// checkStart fails if the key may not start the job, or if its target does not exist.
func (m *jobRunner) checkStart(ctx context.Context, a *app.App, c *client.Client, args []string) error {
	dry, err := a.Client(client.WithDryRun())
	if err != nil {
		return err
	}
	defer dry.Close()
	if _, err := m.begin(ctx, dry.Queue(args[0]), args, m.JobOptions); err != nil {
		return err
	}
	return checkQueueExists(ctx, c, m.target)
}

// preview counts the messages that the job would move or delete and those that it would skip, and shows some examples.
func (m *jobRunner) preview(ctx context.Context, a *app.App, c *client.Client, q *client.Queue) error {
	var shown []client.PeekedMessage
	var n, noSource, locked, behind, delayed int
	blocks, err := m.findBlocks(ctx, a, c, q)
	if err != nil {
		return err
	}
	err = m.eachMatch(ctx, c, q, func(msg client.PeekedMessage, source string) bool {
		switch {
		case m.redrive && source == "":
			noSource++
		case msg.State == client.StateLocked && !msg.WaitsForRetry:
			locked++
		case msg.State == client.StateDelayed:
			delayed++
		case blocks.Covers(parsePosition(msg.Position)):
			behind++
		default:
			n++
			if len(shown) < dryRunSamples {
				shown = append(shown, msg)
			}
		}
		return true
	})
	if err != nil {
		return err
	}
	m.previewed = n
	if m.mayOmit {
		fmt.Fprintln(a.Stderr, "cmq: delayed messages became due or got another delay, so the numbers may be too low")
	}
	if a.Output == "json" && m.dryRun {
		return output.JSONLine(a.Stdout, map[string]any{"queue": q.Name(), "messages": n, "skipped": noSource + locked + behind + delayed})
	}
	if len(shown) > 0 {
		completeEnvelopes(ctx, q, shown)
		if err := writePeekedTable(a.Stdout, shown, shownIDs(ctx, a, c, api.MsgID.UUID)); err != nil {
			return err
		}
	}
	fmt.Fprintf(a.Stderr, "messages that would be %s: %d\n", m.verb, n)
	for _, skipped := range []struct {
		n   int
		why string
	}{
		{noSource, "not dead letters, or their source was deleted or is hidden from this key"}, {locked, "in flight"},
		{behind, "behind a message of their group that is in flight"}, {delayed, "delayed"},
	} {
		if skipped.n > 0 {
			fmt.Fprintf(a.Stderr, "messages that would be skipped, because they are %s: %d\n", skipped.why, skipped.n)
		}
	}
	return nil
}

// findBlocks finds the messages in flight at which the job would stop in their groups.
func (m *jobRunner) findBlocks(ctx context.Context, a *app.App, c *client.Client, q *client.Queue) (api.JobBlocks, error) {
	blocks := api.JobBlocks{}
	if m.verb == "deleted" {
		return blocks, nil
	}
	fifo := map[string]bool{"": false}
	isFIFO := func(name string) bool {
		if _, known := fifo[name]; !known {
			var err error
			fifo[name], err = keepsGroupsInOrder(ctx, c, name)
			if err != nil {
				fmt.Fprintf(a.Stderr, "cannot read the settings of %s; if it is FIFO, the job also skips the messages behind those in flight\n", name)
			}
		}
		return fifo[name]
	}
	search := *m
	inOrder := isFIFO(q.Name())
	if inOrder { // every message in flight counts, whether the job selects it or not
		search = jobRunner{}
	}
	taken := map[string]bool{}
	err := m.eachMatchIn(ctx, c, q, client.StateLocked, func(msg client.PeekedMessage, source string) bool {
		taken[msg.Position] = msg.WaitsForRetry && (!m.redrive || source != "")
		return true
	})
	if err != nil {
		return nil, err
	}
	err = search.eachMatchIn(ctx, c, q, client.StateLocked, func(msg client.PeekedMessage, source string) bool {
		if !taken[msg.Position] && (inOrder || isFIFO(cmp.Or(m.target, source))) {
			blocks.Add(parsePosition(msg.Position))
		}
		return true
	})
	return blocks, err
}

// keepsGroupsInOrder reports whether a queue is FIFO. For TOPIC/SUBSCRIPTION, it asks about the subscription or the queue that it feeds.
func keepsGroupsInOrder(ctx context.Context, c *client.Client, name string) (bool, error) {
	if topic, subscription, is := strings.Cut(name, "/"); is {
		s, err := c.Topic(topic).Subscription(ctx, subscription)
		if err != nil || s.Protocol != string(api.ProtocolQueue) {
			return err == nil && s.Push.FIFO != nil && *s.Push.FIFO, err
		}
		name = s.Endpoint
	}
	at, err := c.Queue(name).Attributes(ctx)
	return err == nil && at.FIFO, err
}
