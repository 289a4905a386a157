package console

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

func (v *pageRequest) rewind(q *queueHead) error {
	if text := v.formValue("start"); text != "" {
		return v.rewindToMessage(q, text)
	}
	start, err := v.readRewindStart(q.Attributes.Rewind)
	if err != nil {
		return err
	}
	now := v.config.Clock.Now()
	from := start.at(now)
	earliest := now.Truncate(time.Second).Add(-q.Attributes.Rewind)
	switch {
	case q.Hidden || v.confirming(): // the rewind checks itself
	case q.Attributes.Rewind == 0:
		return api.ErrNotRewindable
	case from.Before(earliest) || from.Sub(now) >= api.RewindMargin:
		return v.localizedError("jobs.rewindOutside", formatTimestamp(from), formatTimestamp(earliest))
	}
	c := v.rewindConfirmation(q, "--to "+start.flagValue())
	c.Check = func() string {
		says := []string{v.t("jobs.rewindSays", formatTimestamp(start.asked), v.restorableSince(q, from))}
		c.Says = append(append(says, v.rewindStartNotices(start)...), c.Says...)
		return v.Denied("RewindQueue", q.Name)
	}
	if !v.confirmed(c) {
		return nil
	}
	return start.use(v.config.Clock.Now, func(to time.Time) error { return v.callRewind(q, &api.Rewind{Time: to}) })
}

// restorableSince returns at most how many deleted messages a rewind to this time restores. It subtracts only messages
// that are certainly earlier: one that was delayed or moved counts from a later time than that of its send.
func (v *pageRequest) restorableSince(q *queueHead, from time.Time) string {
	if q.Hidden {
		return "?"
	}
	var earlier scanResult
	if v.Denied("PeekMessage", q.Name) == "" {
		look := api.Peek{State: api.StateDeleted, Until: from.Add(-api.RewindMargin).UnixMilli()}
		earlier, _ = v.scan(q.Name, look, math.MaxInt, func(m *peekedMessage) bool { // a part gives a limit too
			return m.Source == nil && (m.At.Lane == 0 || q.Attributes.Groups.FIFO)
		})
	}
	return formatNumber(max(0, q.Status.Rewindable-int64(earlier.Count)))
}

// rewindToMessage rewinds to the message whose position or id is text.
func (v *pageRequest) rewindToMessage(q *queueHead, text string) error {
	call, flag := &api.Rewind{At: new(api.Position)}, "--position "
	if call.At.UnmarshalText([]byte(text)) != nil {
		id, ok := v.parseLocalID(text)
		if !ok {
			return v.localizedError("bad.rewindStart")
		}
		call = &api.Rewind{ID: id, Copies: api.CopyUUIDs(text)}
		flag = "--id "
	}
	c := v.rewindConfirmation(q, flag+text)
	c.Check = func() string {
		first, err := v.findRewindMessage(q, call)
		name := text
		if first != nil {
			name = first.OwnID()
		}
		c.Says = append([]string{v.t("jobs.rewindSaysMessage", name, v.restorableFrom(q, first))}, c.Says...)
		return cmp.Or(v.Denied("RewindQueue", q.Name), v.refusalText(err))
	}
	if !v.confirmed(c) {
		return nil
	}
	return v.callRewind(q, call)
}

// findRewindMessage returns the message at which a rewind begins, or nil if the user cannot see it. It fails if the
// queue is known to lack the message.
func (v *pageRequest) findRewindMessage(q *queueHead, call *api.Rewind) (*peekedMessage, error) {
	if v.Denied("PeekMessage", q.Name) != "" {
		return nil, nil
	}
	f, err := v.scan(q.Name, api.Peek{State: api.StateAll, ID: call.ID, Copies: call.Copies, From: call.At}, 1, nil)
	switch {
	case err != nil || (f.Count == 0 && f.Next != ""):
		return nil, err
	case f.Count > 0 && (call.At == nil || f.Messages[0].At == *call.At):
		return &f.Messages[0], nil
	case !q.Hidden && q.Attributes.Rewind == 0:
		return nil, api.ErrNotRewindable
	}
	return nil, api.ErrRewindMessage
}

// restorableFrom is restorableSince for a rewind to the message first, which may be nil. It subtracts the messages
// before first in its lane.
func (v *pageRequest) restorableFrom(q *queueHead, first *peekedMessage) string {
	if q.Hidden {
		return "?"
	}
	var earlier scanResult
	if first != nil {
		earlier, _ = v.scan(q.Name, api.Peek{State: api.StateDeleted}, math.MaxInt, func(m *peekedMessage) bool {
			return m.At.Ordinal == first.At.Ordinal && m.At.Lane == first.At.Lane && m.At.Seq < first.At.Seq
		})
	}
	return formatNumber(max(0, q.Status.Rewindable-int64(earlier.Count)))
}

func (v *pageRequest) rewindConfirmation(q *queueHead, flag string) *confirmation {
	return &confirmation{
		Title: v.t("jobs.rewind") + ": " + q.Name, Button: v.t("jobs.rewind"),
		Says: []string{v.t("jobs.rewindMargin")}, Command: "cmq queue rewind " + q.Name + " " + flag,
	}
}

func (v *pageRequest) callRewind(q *queueHead, call *api.Rewind) error {
	reply, err := v.callAndWait(frontend.RewindQueue, q.Name, call)
	if err != nil {
		return err
	}
	if len(reply.Restored) == 0 {
		return v.redirectDone("rewound", "queue/"+q.Name)
	}
	return v.redirectDone("rewound", "queue/"+q.Name, "restored", fmt.Sprint(reply.Restored[0]))
}
