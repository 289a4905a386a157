package messagecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
)

// namedIDs returns the distinct ids of --id as numbers in decimal.
func (m *jobRunner) namedIDs() (ids []string) {
	for text := range strings.SplitSeq(cmp.Or(m.ID, m.IDs), ",") {
		if id, ok := api.ParseMsgID(text); ok && !slices.Contains(ids, id.String()) {
			ids = append(ids, id.String())
		}
	}
	return ids
}

// missingIDs returns the ids of --id for which the queue has no message that matches the job's filters.
func (m *jobRunner) missingIDs(ctx context.Context, c *client.Client, q *client.Queue) []string {
	missing := m.namedIDs()
	if len(missing) == 0 {
		return nil
	}
	err := m.eachMatch(ctx, c, q, func(msg client.PeekedMessage, _ string) bool {
		missing = slices.DeleteFunc(missing, func(id string) bool { return id == msg.ID })
		return len(missing) > 0
	})
	if err != nil {
		m.idsUnchecked = true
		return nil
	}
	return missing
}

// missingIDsError is nil if no id is missing.
func missingIDsError(q *client.Queue, missing []string) error {
	if len(missing) == 0 {
		return nil
	}
	return advice.Error{Err: fmt.Errorf("%s has no matching message for these ids: %s", q.Name(), strings.Join(missing, ", ")),
		Advice: "see what has happened to a message with: cmq trace " + missing[0]}
}

// checkCount detects missing ids from the counts of a finished job, if missingIDs could not search for them.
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
	anySource.SourceID, look.Dead = "", &anySource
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
