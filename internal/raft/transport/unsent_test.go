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
