package messagecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
)

// parseGroup reads --group and --no-group. Unlike a peek, a job refuses an empty id, which an unset shell variable would give.
func (m *jobRunner) parseGroup(f *pflag.FlagSet, a *app.App) error {
	m.GroupID = groupFilter(f, a)
	switch {
	case m.GroupID != nil && m.ungrouped:
		return exit.Usagef("--group and --no-group cannot be used together")
	case m.GroupID != nil && *m.GroupID == "":
		return exit.Usagef("--group is empty: give it a value, or use --no-group to select the messages without a group id; nothing was done")
	case m.ungrouped:
		m.GroupID = new("")
	}
	return nil
}

// namedIDs returns the distinct ids of --id in the form of canonicalID.
func (m *jobRunner) namedIDs() (ids []string) {
	for text := range strings.SplitSeq(cmp.Or(m.ID, m.IDs), ",") {
		if id := canonicalID(text); id != "" && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// canonicalID returns the UUID of a copy in lower case, any other known form of id as a number, and other texts unchanged.
func canonicalID(text string) string {
	if copies := api.CopyUUIDs(text); copies != nil {
		return copies[0]
	}
	if id, ok := api.ParseMsgID(text); ok {
		return id.String()
	}
	return text
}

// asGiven returns one of namedIDs in the form in which --id has it.
func (m *jobRunner) asGiven(id string) string {
	for text := range strings.SplitSeq(cmp.Or(m.ID, m.IDs), ",") {
		if canonicalID(text) == id {
			return text
		}
	}
	return id
}

// idMatches has the matching messages for each id of --id.
type idMatches map[string][]idMatch

type idMatch struct {
	source string // "" if it is unknown, or if the message is not a dead letter
	ready  bool   // a job skips messages that are in flight or delayed
}

func (found idMatches) add(id string, msg *client.PeekedMessage, source string) {
	found[id] = append(found[id], idMatch{source, msg.State == client.StateReady || msg.WaitsForRetry})
}

// matchIDs searches for the messages of --id. It returns nil if there is no such flag, or if the search has failed.
func (m *jobRunner) matchIDs(ctx context.Context, c *client.Client, q *client.Queue) idMatches {
	if len(m.namedIDs()) == 0 {
		return nil
	}
	found, named := idMatches{}, m.namedIDs()
	err := m.eachMatch(ctx, c, q, func(msg client.PeekedMessage, source string) bool {
		id := msg.ID
		if slices.Contains(named, msg.UUID) {
			id = msg.UUID
		}
		found.add(id, &msg, source)
		return true
	})
	for _, id := range named {
		if err == nil && !isKnownID(id) && found[id] == nil { // only the server knows which messages it selects
			one := *m
			one.ID, one.IDs = id, ""
			err = one.eachMatch(ctx, c, q, func(msg client.PeekedMessage, source string) bool {
				found.add(id, &msg, source)
				return true
			})
		}
	}
	if err != nil {
		m.idsUnchecked = true
		return nil
	}
	return found
}

// missingIDs returns the ids of --id for which the queue has no message that matches the job's filters.
func (m *jobRunner) missingIDs(found idMatches) []string {
	missing := slices.DeleteFunc(m.namedIDs(), func(id string) bool { return found == nil || len(found[id]) > 0 })
	return output.Map(missing, m.asGiven)
}

// noteSharedIDs prints a line for each id that selects several messages, such as the dead letters of several subscriptions.
func (m *jobRunner) noteSharedIDs(w io.Writer, found idMatches) {
	for _, id := range m.namedIDs() {
		if len(found[id]) < 2 {
			continue
		}
		sources := output.Map(found[id], func(x idMatch) string { return cmp.Or(x.source, "an unknown source") })
		slices.Sort(sources)
		sources = slices.Compact(sources)
		hint := ""
		if len(sources) > 1 {
			hint = "; --from selects one source"
		}
		fmt.Fprintf(w, "id %s selects %d messages, from %s%s\n", m.asGiven(id), len(found[id]), strings.Join(sources, ", "), hint)
	}
}

// checkNoNewMatches fails if an id now selects a message whose deletion the user has not confirmed. The subscriptions of a topic
// dead-letter the same message at different times, and a message that was in flight can become ready.
func (m *jobRunner) checkNoNewMatches(ctx context.Context, c *client.Client, q *client.Queue, confirmed idMatches) error {
	if confirmed == nil {
		return nil
	}
	now := m.matchIDs(ctx, c, q)
	if now == nil {
		return advice.Error{Err: fmt.Errorf("cannot search %s to check that the preview is still correct", q.Name()),
			Advice: "nothing was deleted; run the command again"}
	}
	for _, id := range m.namedIDs() {
		shown := map[idMatch]int{}
		for _, x := range confirmed[id] {
			shown[x]++
		}
		for _, x := range now[id] {
			shown[x]--
			if x.ready && shown[x] < 0 {
				return advice.Error{Err: fmt.Errorf("%s now has a message with the id %s that the preview did not show", q.Name(), m.asGiven(id)),
					Advice: "nothing was deleted; run the command again"}
			}
		}
	}
	return nil
}

// missingIDsError is nil if no id is missing.
func missingIDsError(q *client.Queue, missing []string) error {
	if len(missing) == 0 {
		return nil
	}
	return advice.Error{Err: fmt.Errorf("%s has no matching message for these ids: %s", q.Name(), strings.Join(missing, ", ")),
		Advice: "see what has happened to a message with: cmq trace " + missing[0]}
}

// checkCount detects missing ids from the counts of a finished job, if matchIDs could not search for them.
func (m *jobRunner) checkCount(job *client.Job) error {
	if named := int64(len(m.namedIDs())); m.idsUnchecked && job.Moved < named {
		return fmt.Errorf("the job found only %d of the %d messages that --id names", job.Moved, named)
	}
	return nil
}

// checkEarlierSubscription fails if --from names a subscription, and matching dead letters of an older, deleted source remain. The name of
// a deleted source is not known, so it may be an earlier subscription with the same name. For a queue, the job counts such messages itself.
func (m *jobRunner) checkEarlierSubscription(ctx context.Context, q *client.Queue) error {
	if !strings.Contains(m.from, "/") {
		return nil
	}
	look, anySource := m.PeekOptions, *m.Dead
	anySource.SourceID, look.Dead, look.GroupID = "", &anySource, nil // dead letters cannot be counted by group
	summary, err := q.DeadLetterGroups(ctx, look)
	if err != nil {
		return fmt.Errorf("the job is done, but the search for dead letters of an earlier subscription %s failed: %w", m.from, err)
	}
	current, _ := api.ParseSourceID(m.Dead.SourceID)
	var left int64
	for _, g := range summary.Groups {
		if id, ok := api.ParseSourceID(g.SourceID); ok && id < current && g.Source.Name() == "" {
			left += g.Count
		}
	}
	if left == 0 {
		return nil
	}
	return advice.Error{
		Err: fmt.Errorf("dead letters of a deleted or hidden source, which may be an earlier subscription %s, remain in %s: %d", m.from, q.Name(), left),
		Advice: fmt.Sprintf("see the id of their source with: cmq queue dead-letters %s; choose their destination with: "+
			"cmq queue move-messages %[1]s TARGET --from ID", q.Name()),
	}
}
