package transfer

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

var start = time.Unix(1_000_000, 0)

func transferList(queue api.QueueID, sizes ...int) *api.Reply {
	r := &api.Reply{Destination: queue, FirstTransfer: 7, CompleteBelow: 7}
	for i, n := range sizes {
		r.Messages = append(r.Messages, api.Message{ID: api.NewMsgID(1, uint64(i+1), 0), Body: make([]byte, n)})
	}
	return r
}

// describe returns a short description of a step.
func describe(step Step) string {
	switch {
	case step.Find != nil:
		return fmt.Sprintf("find %d", step.Find.Queue)
	case step.Offer != nil:
		return fmt.Sprintf("offer %d to set %d", len(step.Offer.List.Messages), step.Set)
	case step.Backoff > 0:
		return fmt.Sprintf("rest %v news %v", step.Backoff, step.WakeOnChange)
	case step.Done:
		return "done"
	}
	switch call := step.Request.Call.(type) {
	case *api.Move:
		return fmt.Sprintf("move %d at %d", call.Number, step.Set)
	case *api.Transfer:
		return fmt.Sprintf("transfer %d at %d", call.Number, step.Set)
	case *api.Spread:
		return fmt.Sprintf("spread %d of %d at %d", call.Shares[0].Indexes, call.Shares[0].Number, step.Set)
	case *api.Forget:
		return fmt.Sprintf("forget %d at %d", call.Number, step.Set)
	}
	return fmt.Sprintf("list 0 at %d", step.Set)
}

func TestDeadLettersAreCopiedThenForgotten(t *testing.T) {
	s := Source{Set: 1, Shard: 5}
	require.Equal(t, "list 0 at 1", describe(s.Begin()))
	require.Equal(t, "find 9", describe(s.Answered(transferList(9, 1, 1), nil)))
	require.Equal(t, "transfer 7 at 2", describe(s.Found(Destination{Set: 2, Shard: 6}, true)))
	require.Equal(t, "forget 9 at 1", describe(s.Answered(&api.Reply{NextTransfer: 9}, nil)))
	require.Equal(t, "list 0 at 1", describe(s.Answered(&api.Reply{}, nil)))
	require.Equal(t, "done", describe(s.Answered(&api.Reply{}, nil)))
}

func TestRecordsOfTheControllerLeaveInLargeBatches(t *testing.T) {
	s := Source{Set: api.ControllerSet, Shard: api.AuditLedger.Outbox(api.ControllerSet)}
	listed := s.Begin().Request.Call.(*api.TransferList).Max
	s.Answered(transferList(api.AuditLedger, make([]int, listed)...), nil)
	step := s.Found(Destination{Set: 2, Shard: api.AuditLedger.Shard(0)}, true)
	require.Len(t, step.Request.Call.(*api.Transfer).Bodies, 256)
}

// TestMoved checks that a message that a job moves keeps its send time, and its dead-letter source unless it returns there. If the
// target queue is deleted, the message stays in its shard.
func TestMoved(t *testing.T) {
	list := transferList(9, 1, 1, 1)
	list.Payload = api.Payload(api.TransferListInfo{Moved: true})
	died := start.Add(-time.Hour)
	list.Messages[0].Enqueued = start
	list.Messages[1].Source = &api.Source{Queue: 9, Enqueued: died, DequeueCount: 3}
	list.Messages[2].Source = &api.Source{Queue: 8, Enqueued: died, DequeueCount: 3}
	list.Messages[2].Enqueued = start
	s := Source{Set: 1, Shard: 5}
	s.Begin()
	require.Equal(t, "find 9", describe(s.Answered(list, nil)))
	step := s.Found(Destination{Set: 2, Shard: api.QueueID(9).Shard(0)}, true)
	require.Equal(t, []api.Source{{Enqueued: start}, {Enqueued: died}, {Queue: 8, Enqueued: died, DequeueCount: 3, Since: start}}, step.Request.Call.(*api.Transfer).Sources)
	require.Equal(t, "rest 50ms news true", describe(s.Answered(nil, api.ErrQueueNotExist)))
	s.AfterBackoff(true)
	s.Answered(list, nil)
	step = s.Found(Destination{Deleted: true}, false)
	require.Equal(t, &api.Job{TakeBack: 10}, step.Request.Call)
}

// TestReturned checks that a transfer of dead letters reports how many of them a job had moved to the queue in which they died.
func TestReturned(t *testing.T) {
	list := transferList(9, 1, 1, 1)
	list.Messages[0].Source = &api.Source{Enqueued: start}
	list.Messages[2].Source = &api.Source{Queue: 8, Enqueued: start, DequeueCount: 3}
	s := Source{Set: 1, Shard: 5}
	s.Begin()
	s.Answered(list, nil)
	require.Equal(t, 1, s.Found(Destination{Set: 2, Shard: 6}, true).Request.Call.(*api.Transfer).Returned)
}

func TestOutboxes(t *testing.T) {
	for _, row := range []struct {
		name string
		list *api.Reply
		to   Destination
		find string
		then string
	}{
		{"own set", transferList(9, 1, 1), Destination{Set: 1, MaxMsgSize: 9}, "find 0", "move 7 at 1"},
		{"linked", transferList(9, 1, 1), Destination{Set: 1, MaxMsgSize: 9, Linked: true}, "find 0", "offer 2 to set 1"},
		{"another set", transferList(9, 1, 1), Destination{Set: 2, MaxMsgSize: 9}, "find 0", "offer 2 to set 2"},
		{"the second is too long", transferList(9, 1, 10, 1), Destination{Set: 2, MaxMsgSize: 9}, "find 0", "offer 1 to set 2"},
		{"the first is", transferList(0, 10, 1), Destination{Set: 2, MaxMsgSize: 9}, "find 0", "forget 8 at 1"},
		{"no size limit", transferList(0, 10, 1), Destination{Set: 2}, "find 0", "offer 2 to set 2"},
		{"overdue", &api.Reply{Destination: 9, FirstTransfer: 7, Overdue: 1, Messages: transferList(9, 1, 1).Messages}, Destination{Set: 2}, "find 9", "transfer 7 at 2"},
	} {
		t.Run(row.name, func(t *testing.T) {
			s := Source{Set: 1, Shard: 5, Outbox: true}
			s.Begin()
			require.Equal(t, row.find, describe(s.Answered(row.list, nil)))
			require.Equal(t, row.then, describe(s.Found(row.to, true)))
		})
	}
}

func TestOversizedMessageIsGivenUpAtOnce(t *testing.T) {
	s, to := listed(transferList(0, 10, 1)), Destination{Set: 2, MaxMsgSize: 9}
	require.Equal(t, "forget 8 at 1", describe(s.Found(to, true)))
	require.Equal(t, api.NewMsgID(1, 1, 0), s.Answered(&api.Reply{}, nil).GivenUp.Messages[0].ID)

	s = listed(transferList(9, 10, 1))
	require.Equal(t, "find 9", describe(s.Found(to, true)))
	require.Equal(t, "transfer 7 at 2", describe(s.Found(to, true)))
	require.Equal(t, "forget 8 at 1", describe(s.Answered(&api.Reply{NextTransfer: 8}, nil)))
}

// TestBackoffGrows checks that the backoff grows up to its limit, and that a successful move or a metadata change resets it.
func TestBackoffGrows(t *testing.T) {
	s := Source{Set: 1, Shard: 5}
	broken := errors.New("no leader")
	for want := MinBackoff; want < MaxBackoff; want *= 2 {
		require.Equal(t, want, s.Answered(nil, broken).Backoff)
		s.AfterBackoff(false)
	}
	require.Equal(t, MaxBackoff, s.Answered(nil, broken).Backoff)
	s.AfterBackoff(true)
	require.Equal(t, MinBackoff, s.Answered(nil, broken).Backoff)
	s.AfterBackoff(false)
	require.Equal(t, "done", describe(s.Answered(nil, api.ErrQueueNotExist)), "the source is gone")
	s.Begin()
	s.Answered(transferList(9, 1), nil)
	s.Found(Destination{Set: 2}, true)
	step := s.Answered(nil, api.ErrQueueNotExist)
	require.ErrorIs(t, step.Err, ErrNoTarget, "the queue is, or its set was not told yet")
	require.True(t, step.WakeOnChange)
}

func TestFitting(t *testing.T) {
	list := func(sizes ...int) (messages []api.Message) {
		for _, n := range sizes {
			messages = append(messages, api.Message{Body: make([]byte, n)})
		}
		return messages
	}
	for _, row := range []struct {
		sizes []int
		want  int
	}{
		{nil, 0},
		{[]int{10, 0, 10}, 3},
		{[]int{11, 1}, 0},
		{[]int{1, 11, 1}, 1},
	} {
		require.Len(t, fitting(t, list(row.sizes...), 10), row.want, fmt.Sprint(row.sizes))
	}
	require.Len(t, fitting(t, list(700<<10, 700<<10), 1<<20), 1, "one transfer stays small")
}

func TestTransferStaysSmall(t *testing.T) {
	big := make([]byte, 700<<10)
	call := transfer(1, 2, &api.Reply{Messages: []api.Message{{Body: big}, {Body: big}, {Body: big}}, FirstTransfer: 7, CompleteBelow: 7}, new(api.TransferListInfo), 0, 3).Call.(*api.Transfer)
	require.Len(t, call.Bodies, 1)
	require.EqualValues(t, 7, call.Number)
}

// TestOlderThanTheShard checks that messages that cannot be moved by reference are copied, even within one set.
func TestOlderThanTheShard(t *testing.T) {
	s := Source{Set: 1, Shard: 5, Outbox: true}
	s.Begin()
	s.Answered(transferList(0, 1, 1), nil)
	require.Equal(t, "move 7 at 1", describe(s.Found(Destination{Set: 1, Shard: 6, MaxMsgSize: 1}, true)))
	require.Equal(t, "spread [0 1] of 7 at 1", describe(s.Answered(nil, api.ErrMustCopy)))
	require.Equal(t, "forget 9 at 1", describe(s.Answered(&api.Reply{NextTransfers: []uint64{9}, Errors: []*api.Error{nil}}, nil)))
}

// TestIDsOfAnotherSet checks that messages with unordered ids from another set are sent in the order of the list.
func TestIDsOfAnotherSet(t *testing.T) {
	for to := api.SetID(1); to <= 2; to++ {
		list := transferList(0, 1, 1, 1)
		list.Messages[0].ID = api.NewMsgID(3, 1, 0)
		s := Source{Set: 1, Shard: 5, Outbox: true}
		s.Begin()
		s.Answered(list, nil)
		step := s.Found(Destination{Set: to, Shard: 6, MaxMsgSize: 1}, true)
		require.Equal(t, fmt.Sprint("spread [0 1 2] of 7 at ", to), describe(step))
		require.Equal(t, []api.MsgID{api.NewMsgID(3, 1, 0), api.NewMsgID(1, 2, 0), api.NewMsgID(1, 3, 0)}, step.Request.Call.(*api.Spread).IDs)
		require.Equal(t, "rest 50ms news false", describe(s.Answered(&api.Reply{NextTransfers: []uint64{7}, Errors: []*api.Error{api.ErrHeapFull}}, nil)))
	}
}

// Offers are combined, so their queues share one stored body.
func TestMarkedMessagesAreOfferedEvenOnTheSameSet(t *testing.T) {
	for onlyMarked, want := range map[bool]string{true: "offer 2 to set 1", false: "spread [0 1] of 7 at 1"} {
		s := Source{Set: 1, Shard: 5, Outbox: true}
		s.Begin()
		s.Answered(transferList(0, 1, 1), nil)
		convert := func(m *api.Message) (Converted, error) {
			return Converted{Body: m.Body, Changed: true, Marked: onlyMarked}, nil
		}
		step := s.Found(Destination{Set: 1, Shard: 6, Convert: convert}, true)
		require.Equal(t, want, describe(step))
		require.Equal(t, onlyMarked, step.Offer != nil && step.Offer.Marked)
	}
}

// TestRelocations checks that the backoff is short while the target queue moves, and that the Source ends when its own shard has
// moved.
func TestRelocations(t *testing.T) {
	s := Source{Set: 1, Shard: 5}
	transfer := func() {
		s.Begin()
		s.Answered(transferList(9, 1), nil)
		s.Found(Destination{Set: 2, Shard: 6}, true)
	}
	transfer()
	require.Equal(t, "rest 2ms news true", describe(s.Answered(nil, api.ErrSealed)))
	transfer()
	require.Equal(t, "rest 4ms news true", describe(s.Answered(nil, api.ErrMoved)))
	transfer()
	require.Equal(t, "forget 8 at 1", describe(s.Answered(&api.Reply{NextTransfer: 8}, nil)))
	require.Equal(t, "done", describe(s.Answered(nil, api.ErrMoved)))
	s.Begin()
	require.Equal(t, "done", describe(s.Answered(nil, api.ErrMoved)))
}

// No notification signals that a fence is lifted or the link is back, so the Source polls often.
func TestStandbySourceRetriesSoon(t *testing.T) {
	for _, refusal := range []error{api.ErrOtherSite, api.ErrSiteDown} {
		s := Source{Set: 1, Shard: 5}
		var step Step
		for range 10 {
			s.Begin()
			step = s.Answered(nil, refusal)
		}
		require.Equal(t, StandbyBackoff, step.Backoff)
	}
}

// fitting returns the messages that one transfer brings to a queue with this maximum message size.
func fitting(t *testing.T, messages []api.Message, limit int) []api.Message {
	fit, _, _, err := deliverable(messages, &Destination{MaxMsgSize: limit})
	require.NoError(t, err)
	return fit
}

func TestOutboxCopiesAloneWhileItsQueueMayHoldUpOthers(t *testing.T) {
	for _, refusal := range []error{api.ErrOtherSite, api.ErrSiteDown} {
		s, to := listed(transferList(0, 1)), Destination{Set: 1, MaxMsgSize: 9, Linked: true}
		next := func() string {
			s.Begin()
			s.Answered(transferList(0, 1), nil)
			return describe(s.Found(to, true))
		}
		require.Equal(t, "offer 1 to set 1", next())
		s.Offered(0, refusal)
		require.Equal(t, "spread [0] of 7 at 1", next(), "after %v", refusal)
		s.Answered(&api.Reply{Errors: []*api.Error{nil}, NextTransfers: []uint64{8}}, nil)
		require.Equal(t, "offer 1 to set 1", next())
	}
}
