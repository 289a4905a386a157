package frontend

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// MessageChange asks to release, delete, dead-letter or move one message of a queue or a push subscription; see api.ChangeMessage.
type MessageChange struct {
	ID     api.MsgID
	Copies []string      // see api.Peek
	At     *api.Position // chooses among messages with the same id, and saves the search; may be nil
	Change api.Change
	Force  bool
	Target string // the name of the queue for api.ChangeMove
	Reason string // for api.ChangeDeadLetter; may be empty
}

const (
	// operatorReason is the error of a dead letter for which the request gives none.
	operatorReason = "dead-lettered by an operator"
	// maxLookups is how often a change looks for a message that gets a new position or state meanwhile, as when its delay ends.
	maxLookups = 3
	// maxNamedCopies is the number of messages with the same id that an error names.
	maxNamedCopies = 16
)

var (
	errSharedMessages = api.ErrDenied("the queue or topic belongs to another account, and only that account can do this")
	errPrepared       = api.ErrUnsupported("the message is prepared, and its producer has not committed it; commit it with: cmq queue decide, " +
		"or delete it forcibly (force in the API), which rolls it back")
)

// ChangeMessage finds a message by its id and changes it. It returns the state in which it has found the message. The errors are those of
// api.ChangeMessage.
func (b *Backend) ChangeMessage(ctx context.Context, t Target, c MessageChange) (was api.PeekedMessage, err error) {
	if err := b.checkMessageChange(&t, &c); err != nil {
		return was, err
	}
	call := &api.ChangeMessage{Change: c.Change, Force: c.Force}
	audit := t.caller.Audit.recordCall(&t, call, func(*api.Reply, error) {}, c.ID)
	defer func() { audit(nil, err) }()
	shards, err := b.shardsOf(ctx, &t)
	if err != nil {
		return was, err
	}
	switch c.Change {
	case api.ChangeDeadLetter:
		call.Reason = api.TruncateReason(cmp.Or(c.Reason, operatorReason))
	case api.ChangeMove:
		call.To, err = b.moveTarget(ctx, &t, shards[0].Queue(), c.Target)
		if err != nil {
			return was, err
		}
	}
	if t.subscription != "" && c.Change == api.ChangeDelete && c.At == nil {
		return b.deleteCopies(ctx, &t, shards[0], &c)
	}
	for range maxLookups {
		was, err = b.findMessage(ctx, &t, shards, &c)
		if err != nil {
			return was, err
		}
		err = b.applyChange(ctx, &t, shards[0].Queue().Shard(was.At.Ordinal), c.ID, was, *call)
		if !errors.Is(err, api.ErrNoSuchMessage) && !errors.Is(err, api.ErrNotDelayed) {
			return was, err
		}
	}
	if errors.Is(err, api.ErrNotDelayed) {
		err = api.ErrUnsupported("the message waits for the delay of an earlier message of its group; release that message")
	}
	return was, err
}

// CheckMessageChange returns the error that ChangeMessage would return now. It changes nothing.
func (b *Backend) CheckMessageChange(ctx context.Context, t Target, c MessageChange) error {
	if err := b.checkMessageChange(&t, &c); err != nil {
		return err
	}
	shards, err := b.shardsOf(ctx, &t)
	if err != nil {
		return err
	}
	if c.Change == api.ChangeMove {
		if _, err := b.moveTarget(ctx, &t, shards[0].Queue(), c.Target); err != nil {
			return err
		}
	}
	if t.subscription != "" && c.Change == api.ChangeDelete && c.At == nil { // as in deleteCopies
		_, found, err := b.search(ctx, shards, api.Peek{ID: c.ID, Copies: c.Copies, Max: 1})
		if err == nil && len(found) == 0 {
			return api.ErrNoSuchMessage
		}
		return err
	}
	was, err := b.findMessage(ctx, &t, shards, &c)
	switch {
	case err != nil:
		return err
	case was.State == api.StateLocked && !was.Retrying && !c.Force:
		return api.ErrInFlight
	case was.State == api.StatePrepared && (c.Change != api.ChangeDelete || !c.Force):
		return errPrepared
	}
	return nil
}

// moveTarget returns the id of the named queue, if messages can be moved there from source.
func (b *Backend) moveTarget(ctx context.Context, t *Target, source api.QueueID, name string) (api.QueueID, error) {
	target, err := b.unguarded.FindQueue(ctx, t.owner, name)
	switch {
	case errors.Is(err, api.ErrQueueNotExist):
		return 0, api.ErrUnsupported("the target queue %s does not exist; create it first", name)
	case err != nil:
		return 0, err
	case target.ID == source:
		return 0, api.ErrJobTarget
	}
	return target.ID, nil
}

// deleteCopies deletes every message with an id from a subscription, where each replay may have left one. It returns the
// state of the first.
func (b *Backend) deleteCopies(
	ctx context.Context, t *Target, shard api.ShardID, c *MessageChange,
) (first api.PeekedMessage, err error) {
	_, found, err := b.search(ctx, []api.ShardID{shard}, api.Peek{ID: c.ID, Copies: c.Copies, Max: math.MaxInt32})
	if err != nil {
		return first, err
	}
	deleted := false
	for _, was := range found {
		err := b.applyChange(ctx, t, shard, c.ID, was, api.ChangeMessage{Change: api.ChangeDelete, Force: c.Force})
		switch {
		case errors.Is(err, api.ErrNoSuchMessage): // it has just left
		case err != nil && deleted:
			return first, api.AfterChange(err)
		case err != nil:
			return first, err
		case !deleted:
			first = was
			deleted = true
		}
	}
	if !deleted {
		return first, api.ErrNoSuchMessage
	}
	return first, nil
}

// checkMessageChange checks the permissions that a change needs beside that of its action. They are those of a job.
func (b *Backend) checkMessageChange(t *Target, c *MessageChange) error {
	if refusal := b.checkTLS(t); refusal != nil {
		return refusal
	}
	receive, remove := ReceiveMessage, DeleteMessage
	if t.subscription != "" {
		receive, remove = ReceiveSubscriptionMessage, DeleteSubscriptionMessage
	}
	switch {
	case t.subscription == HistoryName && c.Change != api.ChangeDelete:
		return errOnlyDeletion
	case c.Change == api.ChangeRelease:
		return nil
	case c.Change != api.ChangeMove:
		return b.checkNotDenied(t, remove)
	case t.isForeign():
		return errSharedMessages
	}
	if err := b.checkNotDenied(t, receive, remove); err != nil {
		return err
	}
	return b.checkDestination(t, c.Target)
}

// shardsOf lists the shards of a queue, or the one shard of a subscription.
func (b *Backend) shardsOf(ctx context.Context, t *Target) ([]api.ShardID, error) {
	if t.subscription == "" {
		q, err := b.unguardedFor(t).FindQueue(ctx, t.owner, t.name)
		if err != nil {
			return nil, err
		}
		return api.ShardIDs(q.Shards), nil
	}
	shard, _, err := b.messageShard(ctx, t)
	return []api.ShardID{shard}, err
}

// applyChange sends the call that changes a message in the state in which it was found.
func (b *Backend) applyChange(ctx context.Context, t *Target, shard api.ShardID, id api.MsgID, was api.PeekedMessage, call api.ChangeMessage) error {
	by := t.caller.traceCaller()
	byID := func(call api.Call) (*api.Reply, error) {
		return api.Await(ctx, func(done func(*api.Reply, error)) api.Pending {
			return b.unguarded.Start(by, t.owner, t.name, call, done)
		})
	}
	switch {
	case was.State == api.StateDelayed && call.Change == api.ChangeRelease:
		_, err := byID(&api.ChangeDelay{ID: id})
		return err
	case was.State != api.StatePrepared:
		call.At = api.ShardPosition{Lane: was.At.Lane, Seq: was.At.Seq}
		free, err := b.mayFreeGroup(ctx, t, shard, was)
		if err != nil {
			return err
		}
		call.FreeGroup = free
		_, err = b.unguarded.Follow(ctx, api.Request{Shard: shard, Call: &call, By: by})
		return err
	case call.Change != api.ChangeDelete || !call.Force:
		return errPrepared
	}
	reply, err := byID(&api.Decide{Decisions: []api.Decision{{ID: id}}})
	if err == nil && reply.Errors[0] != nil { // it was decided meanwhile
		return api.ErrNoSuchMessage
	}
	return err
}

// mayFreeGroup returns api.ChangeMessage.FreeGroup.
func (b *Backend) mayFreeGroup(ctx context.Context, t *Target, shard api.ShardID, was api.PeekedMessage) (bool, error) {
	if was.State != api.StateDelayed || t.subscription != "" {
		return false, nil
	}
	q, err := b.unguardedFor(t).FindQueue(ctx, t.owner, t.name)
	if err != nil {
		return false, err
	}
	return api.MayFreeGroup(was.At, q.Attributes.Delay, func(p *api.Peek) (*api.Reply, error) {
		return b.unguarded.Follow(ctx, api.Request{Shard: shard, Call: p})
	})
}

// findMessage returns the state and the position of the message that a change names.
//
// A lookup by id is fast, but finds only one message. Several subscriptions can give a queue dead letters with the same
// id, a replay repeats ids, and a deleted message may hide another. Then findMessage searches the whole queue.
func (b *Backend) findMessage(
	ctx context.Context, t *Target, shards []api.ShardID, c *MessageChange,
) (none api.PeekedMessage, err error) {
	look := api.Peek{ID: c.ID, Copies: c.Copies, Max: 1}
	if t.subscription != "" { // after a replay, the lookup finds every copy
		look.Max = maxNamedCopies
	}
	if c.At != nil {
		shards = slices.DeleteFunc(slices.Clone(shards), func(id api.ShardID) bool { return id.Ordinal() != c.At.Ordinal })
		look = api.Peek{State: api.StateAll, Copies: c.Copies, From: c.At, Max: 1}
	}
	messages, found, err := b.search(ctx, shards, look)
	switch {
	case len(found) == 0:
	case c.At != nil && (found[0].At != *c.At || messages[0].ID != c.ID):
		found = nil
	case c.At == nil && (messages[0].Source != nil || found[0].State == api.StateDeleted || b.getsReplays(t)):
		_, found, err = b.search(ctx, shards, api.Peek{IDs: []api.MsgID{c.ID}, Copies: c.Copies, State: api.StateAll, Max: maxNamedCopies})
	}
	found = slices.DeleteFunc(found, func(m api.PeekedMessage) bool { return m.State == api.StateDeleted })
	switch {
	case err != nil:
		return none, err
	case len(found) == 0:
		return none, api.ErrNoSuchMessage
	case len(found) == 1:
		return found[0], nil
	}
	var positions []string
	for _, m := range found {
		text, _ := m.At.MarshalText()
		positions = append(positions, string(text))
	}
	return none, api.ErrUnsupported("several messages have this id; choose one (position in the API): %s",
		strings.Join(positions, ", "))
}

// search peeks at one shard after another until it has at least look.Max messages.
func (b *Backend) search(ctx context.Context, shards []api.ShardID, look api.Peek) (messages []api.Message, found []api.PeekedMessage, err error) {
	for _, shard := range shards {
		for from := look.From; len(found) < look.Max; {
			ask := look
			ask.From = from
			reply, err := b.unguarded.Follow(ctx, api.Request{Shard: shard, Call: &ask})
			if errors.Is(err, api.ErrQueueNotExist) { // the shard was empty, and has been retired
				break
			}
			if err != nil {
				return nil, nil, err
			}
			page, err := api.ReadPayload[api.PeekResult](reply.Payload)
			if err != nil {
				return nil, nil, err
			}
			messages, found, from = append(messages, reply.Messages...), append(found, page.Messages...), page.Next
			if from == nil {
				break
			}
		}
	}
	return messages, found, nil
}

// PeekSubscription executes a Peek on the undelivered messages of a subscription.
func (b *Backend) PeekSubscription(ctx context.Context, t Target, look *api.Peek) (reply *api.Reply, err error) {
	if err := b.checkNotDenied(&t, ReceiveSubscriptionMessage); err != nil {
		return nil, err
	}
	if refusal := checkSearch(look); refusal != nil {
		return nil, refusal
	}
	audit := t.caller.Audit.recordCall(&t, look, func(*api.Reply, error) {})
	defer func() { audit(nil, err) }()
	shards, err := b.shardsOf(ctx, &t)
	if err != nil {
		return nil, err
	}
	return b.peekSubscriptionShard(ctx, shards[0], *look)
}
