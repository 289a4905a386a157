package api

import "time"

// ChangeDelay cancels a delayed message, or gives it another delay. The message keeps its id, its send time and its attributes, and in a
// FIFO queue its place in its group. The error is ErrNotDelayed if the queue has no message with this id that waits for the end of its
// delay.
type ChangeDelay struct {
	ID     MsgID
	Cancel bool          // delete the message
	Delay  time.Duration // otherwise its new delay, counted from now; 0: it is due at once

	// The router finds the message with the peek of Lookup, and sets the following fields with At. A shard goes by these fields, not by ID.

	Positions []ShardPosition
	// Unless the queue is FIFO, a new delay stores the message again. These lists then have one item for each position.
	IDs        []MsgID
	Sources    []Source
	Bodies     [][]byte
	Attributes []PackedAttributes // may be empty

	// Due is set by a leader for its own call, whose messages have become due and join their groups. Without bodies, the call lets receives
	// take the messages of the position's lane from there, outside their groups.
	Due bool

	// FreeGroup also ends the delay of a cancelled FIFO message that was sent without Send.GroupedDelay. The shard has not
	// recorded shorter or equal delays of the messages behind it, so those end too; see MayFreeGroup.
	FreeGroup bool
}

// ShardPosition is a Position within a known shard.
type ShardPosition struct {
	Lane int64
	Seq  uint64
}

// Kind implements Call.
func (*ChangeDelay) Kind() Kind { return KindChangeDelay }

// Lookup returns the peek that finds the message in a shard.
func (c *ChangeDelay) Lookup() *Peek { return &Peek{ID: c.ID, WasDelayed: true, Max: 1} }

// At returns the call for the shard that has the messages at these positions.
func (c *ChangeDelay) At(found []PeekedMessage, messages []Message) *ChangeDelay {
	call := &ChangeDelay{Cancel: c.Cancel, Delay: c.Delay, Due: c.Due}
	for i := range found {
		call.Positions = append(call.Positions, ShardPosition{Lane: found[i].At.Lane, Seq: found[i].At.Seq})
	}
	if c.Cancel || IsGroupLane(found[0].At.Lane) {
		return call
	}
	for i := range messages {
		m := &messages[i]
		call.IDs, call.Bodies = append(call.IDs, m.ID), append(call.Bodies, m.Body)
		call.Sources = append(call.Sources, Source{Enqueued: m.Enqueued, Cause: CauseRequeued})
	}
	call.Attributes = ListAttributes(messages)
	return call
}

// MayFreeGroup returns FreeGroup for the delayed message at a position. It is false if the next message of the group has
// the same delay, as far as the stored messages show: both came in one batch, or it has the delay of its queue.
func MayFreeGroup(at Position, queueDelay time.Duration, peek func(*Peek) (*Reply, error)) (bool, error) {
	if !IsGroupLane(at.Lane) {
		return false, nil
	}
	reply, err := peek(&Peek{State: StateDelayed, From: &at, Max: 2})
	if err != nil {
		return false, err
	}
	page, err := ReadPayload[PeekResult](reply.Payload)
	if err != nil {
		return false, err
	}
	if len(page.Messages) < 2 || page.Messages[1].At.Lane != at.Lane {
		return true, nil
	}
	first, next := &reply.Messages[0], &reply.Messages[1]
	sameBatch := next.ID.Set() == first.ID.Set() && next.ID.Index() == first.ID.Index()
	hasQueueDelay := next.NextVisible.Sub(next.Enqueued) <= queueDelay+time.Second // due times are rounded up
	sharesDelay := next.NextVisible.Equal(first.NextVisible) && (sameBatch || hasQueueDelay)
	return !sharesDelay, nil
}

// CauseRequeued marks the Source that keeps the send time of a message which a ChangeDelay has stored again. Clients never see it.
const CauseRequeued Cause = "delay"

// wellFormed reports whether the lists of the call fit together.
func (c *ChangeDelay) wellFormed() bool {
	n := len(c.Bodies)
	return c.Delay >= 0 && len(c.IDs) == n && len(c.Sources) == n && (len(c.Attributes) == 0 || len(c.Attributes) == n) &&
		(n == 0 && len(c.Positions) <= 1 || n == len(c.Positions) && n <= MaxSlots)
}

// SetGroupedDelay sets GroupedDelay if it makes a difference for one of the messages.
func (s *Send) SetGroupedDelay(fifo bool) {
	s.GroupedDelay = s.Undelayed() < len(s.Bodies) && (fifo || len(s.Attributes) > 0)
}
