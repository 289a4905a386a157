package transport

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/flow"
)

// droppedReplies records the first byte of each dropped reply.
type droppedReplies struct {
	api.Answered
	ids []byte
}

func (d *droppedReplies) ReplyDropped(reply []byte) { d.ids = append(d.ids, reply[0]) }

func TestUnsentRepliesAreReportedWhenTheConnectionEnds(t *testing.T) {
	s := &server{queue: newQueue(16, 1<<20), running: map[uint64]api.Pending{}, unsent: map[uint64]*unsentReply{}}
	var dropped droppedReplies
	for id := range byte(3) {
		s.running[uint64(id)] = &dropped
		require.True(t, s.reply(uint64(id), bytes.Repeat([]byte{id}, flow.MinDroppedReply), nil))
	}
	items := s.queue.take(nil)
	s.claim(&items[0])
	s.stop()
	require.ElementsMatch(t, []byte{1, 2}, dropped.ids, "the first reply may have arrived")
	s.claim(&items[1])
	require.Empty(t, items[1].payload, "a reported reply is never written")
}

type undoableCall struct{ api.Answered }

func (undoableCall) CanUndo() bool { return true }

func TestFullQueueRefusesOnlyRepliesThatCanBeUndone(t *testing.T) {
	running := map[uint64]api.Pending{1: undoableCall{}, 2: undoableCall{}, 3: undoableCall{}, 4: api.Answered{}}
	s := &server{queue: newQueue(16, 1<<20), running: running, unsent: map[uint64]*unsentReply{}}
	large := make([]byte, 1<<20)
	require.True(t, s.reply(1, large, nil))
	require.False(t, s.reply(2, large, nil))
	require.True(t, s.reply(3, []byte("small"), nil))
	require.True(t, s.reply(4, large, nil))
	require.EqualValues(t, replyBusy, s.queue.take(nil)[1].flags)
}
