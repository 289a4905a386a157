package link

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// Late acks do not show that the link is full: a slow disk or a busy processor delays them too. So the calling node follows
// replication requests with marks. A mark is a heartbeat on the channel of the requests, which the other node answers at
// once. The channel has a backlog if a later heartbeat on the control channel overtakes a mark.

const (
	// markBytes is the least data between two marks.
	markBytes = 16 << 10
	// overtakenBy is how much later that heartbeat must have been sent. One lost packet delays a mark by less.
	overtakenBy = 3 * heartbeatInterval / 2
	// backlogFor is how long a backlog is remembered.
	backlogFor = time.Second
	// The link is saturated if a channel has had backlogs for saturatedAfter, with no longer break between them.
	saturatedAfter = 3 * time.Second
)

// backlog watches one channel of a session. It is guarded by Link.mu, and its times are those of Link.now.
type backlog struct {
	unmarked    int     // bytes since the latest mark
	marks       []int64 // when the unanswered marks were sent, oldest first
	first, last int64   // when the current series of backlogs was seen
}

var replicationChannels = [api.NumLinkModes]channelID{api.AsyncMode: channelAsync, api.SyncMode: channelSync}

func (s *session) sendMarksLocked() {
	for _, w := range replicationChannels {
		if b, now := &s.backlogs[w], s.l.now(); b.unmarked >= markBytes {
			b.unmarked, b.marks = 0, append(b.marks, now)
			s.channels[w].send(message{kind: kindHeartbeat, id: uint64(now)})
		}
	}
}

func (s *session) markAnswered(w channelID) {
	s.l.mu.Lock()
	defer s.l.mu.Unlock()
	if b := &s.backlogs[w]; len(b.marks) > 0 {
		b.marks = b.marks[1:]
	}
}

// findBacklogsLocked handles the answer to a heartbeat that was sent at the given time.
func (s *session) findBacklogsLocked(sentAt int64) {
	for _, w := range replicationChannels {
		b, now := &s.backlogs[w], s.l.now()
		if len(b.marks) == 0 || sentAt-b.marks[0] < int64(overtakenBy) {
			continue
		}
		limiter := s.channels[w].limiter
		throttled := limiter != nil && limiter.Tokens() < maxFrame // by Config.Rate, and not by the link
		if throttled || b.last == 0 || now-b.last > int64(saturatedAfter) {
			b.first = now
		}
		b.last = now
		if now-b.first >= int64(saturatedAfter) {
			s.l.saturated.Note(s.l.instant())
		}
	}
}

// Backlogged reports whether the replication requests of a mode are waiting for the link.
func (l *Link) Backlogged(mode api.LinkMode) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.current == nil {
		return false
	}
	last := l.current.backlogs[replicationChannels[mode]].last
	return last != 0 && l.now()-last < int64(backlogFor)
}

// NoteRefusal records that a send was refused because the mirror of its queue is behind.
func (l *Link) NoteRefusal() { l.refused.Note(l.instant()) }
