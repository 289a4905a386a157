package engine

import "github.com/opencmq/cmq/internal/api"

const (
	// minReplayReaders is the default and the minimum of Config.ReplayReaders.
	minReplayReaders = 2
	// maxProposedPageBytes stops the reading while the set commits pages more slowly than it reads them.
	maxProposedPageBytes = 4 * maxTransferBytes
	// pagesPerReader limits a topic's open pages, as a multiple of Config.ReplayReaders. The pages that wait for a
	// repair or a mirror thus take bounded memory, and delay no other topic.
	pagesPerReader = 4
)

// replayTurns decides which replays of a set may read a page, so that their memory and processor time do not grow with
// their number. Topics take turns, and so do the replays of a topic.
//
// The counts outlast a leadership, because the goroutines and proposals of its pages do.
type replayTurns struct {
	readers  int // the maximum of the field reading
	reading  int // pages that are being read or filtered
	proposed int // bytes of the pages that are proposed, and neither applied nor answered

	// topics has the topics with a waiting replay or an open page.
	topics map[api.ShardID]*replayTopic
	// next has, in the order of their turns, exactly the topics that have a waiting replay and may open a page.
	next []*replayTopic
}

type replayTopic struct {
	id      api.ShardID
	waiting []*replaying // oldest first; some may have ended since
	open    int          // pages
	listed  bool         // in replayTurns.next
}

// openPage is what a page holds, from the start of its reading until its reply.
type openPage struct {
	topic    *replayTopic
	from     uint64 // api.ReplayPage.From
	proposed int    // its part of replayTurns.proposed
}

func newReplayTurns(readers int) replayTurns {
	return replayTurns{readers: max(readers, minReplayReaders), topics: make(map[api.ShardID]*replayTopic)}
}

func (t *replayTurns) topic(id api.ShardID) *replayTopic {
	if t.topics[id] == nil {
		t.topics[id] = &replayTopic{id: id}
	}
	return t.topics[id]
}

// update restores the invariants of topics and next after a change of a topic.
func (t *replayTurns) update(topic *replayTopic) {
	mayOpen := len(topic.waiting) > 0 && topic.open < pagesPerReader*t.readers
	switch {
	case mayOpen && !topic.listed:
		topic.listed = true
		t.next = append(t.next, topic)
	case len(topic.waiting) == 0 && topic.open == 0:
		delete(t.topics, topic.id)
	}
}

// wait puts a replay at the end of its topic's line, unless it is in that line.
func (t *replayTurns) wait(r *replaying) {
	if r.inLine {
		return
	}
	r.inLine = true
	topic := t.topic(r.topic)
	topic.waiting = append(topic.waiting, r)
	t.update(topic)
}

// maybeGrant passes the next replay to start, if the set may read another page. start may open one page.
func (t *replayTurns) maybeGrant(start func(*replaying)) (granted bool) {
	if len(t.next) == 0 || t.reading >= t.readers || t.proposed >= maxProposedPageBytes {
		return false
	}
	topic := t.next[0]
	r := topic.waiting[0]
	t.next = dropFirst(t.next, 1)
	topic.waiting = dropFirst(topic.waiting, 1)
	topic.listed = false
	r.inLine = false
	start(r)
	t.update(topic)
	return true
}

// open begins a page of the replay whose turn it is. The caller must close it.
func (t *replayTurns) open(r *replaying, from uint64) *openPage {
	topic := t.topics[r.topic]
	topic.open++
	return &openPage{topic: topic, from: from}
}

// setProposed sets the bytes with which a page counts as proposed.
func (t *replayTurns) setProposed(p *openPage, bytes int) {
	t.proposed += bytes - p.proposed
	p.proposed = bytes
}

func (t *replayTurns) close(p *openPage) {
	t.setProposed(p, 0)
	p.topic.open--
	t.update(p.topic)
}

// dropWaiting forgets the waiting replays.
func (t *replayTurns) dropWaiting() {
	t.next = nil
	for _, topic := range t.topics {
		topic.waiting = nil
		topic.listed = false
		t.update(topic)
	}
}
