package frontend

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
)

// readTime is the time within which a fast client reads a reply.
const readTime = time.Second

// largestReply is the size at which a leader cuts a wider batch, in messages of the largest size.
const largestReply = 16

// ReplyLimits determine the size of a ReplyMemory.
type ReplyLimits struct {
	NodeMemory int64 // bytes that the process may use; 0: as in a container of 1 GiB
	MaxMessage int64 // bytes of the largest message
}

// ReplyMemory limits the replies that the clients of a port have not read yet. It is safe for concurrent use.
//
// It never disconnects a client, so slow clients can fill whatever they may use. It therefore has three parts:
//
//   - common is for any reply. Waiting reads get it in the order of their arrival.
//   - fast has one message for each connection that has read its previous reply within readTime.
//   - trial lets the other connections show that they are fast, with one message and one after another. A slow client
//     loses its turn after readTime, so this part fills no faster than write timeouts empty it.
type ReplyMemory struct {
	clock      clock.Clock
	maxMessage int64
	polls      openPolls
	anyWaits   atomic.Bool // waiting is not empty

	mu                  sync.Mutex
	common, fast, trial replyPart
	waiting             []*claim       // oldest first
	waitingAt           map[source]int // counts waiting; no value is 0
	onTrial             *claim         // nil: the next trial may begin
	ticking             bool           // a call of tick is scheduled
}

// replyPart is a part of a ReplyMemory, in bytes.
type replyPart struct {
	limit   int64
	unread  int64 // replies that have arrived
	allowed int64 // the largest possible size of replies that have not
}

// hasRoom ignores the allowances, which are mostly far too large. An empty part takes a reply of any size.
func (p *replyPart) hasRoom(bytes int64) bool { return p.unread == 0 || p.unread+bytes <= p.limit }

func (p *replyPart) canAllow(bytes int64) bool {
	used := p.unread + p.allowed
	return used == 0 || used+bytes <= p.limit
}

// source identifies a queue or topic.
type source struct{ owner, name string }

// claim is the memory of one read: first an allowance, if it needs one, and then its reply.
type claim struct {
	reader      *Reader
	from        source
	began       time.Duration // by clock.Mono
	each        int64         // the memory of the largest message
	least, most int           // the numbers of messages that it can use

	part            *replyPart // nil: it has no memory
	unread, allowed int64      // its share of the part
	arrived         time.Duration
	granted         chan struct{} // closed when a waiting claim gets its allowance
}

func (c *claim) leastBytes() int64 { return int64(c.least) * c.each }
func (c *claim) mostBytes() int64  { return int64(min(c.most, largestReply)) * c.each }

// batch returns the number of messages in the allowance.
func (c *claim) batch() int {
	if c.allowed == c.mostBytes() {
		return c.most
	}
	return c.least
}

// NewReplyMemory returns a ReplyMemory with a fifth of the node's memory.
func NewReplyMemory(limits ReplyLimits, c clock.Clock) *ReplyMemory {
	eighth := cmp.Or(limits.NodeMemory, defaultBudget) / 5 / 8
	return &ReplyMemory{
		clock: clock.OrReal(c), maxMessage: limits.MaxMessage, waitingAt: map[source]int{},
		common: replyPart{limit: 4 * eighth}, trial: replyPart{limit: 3 * eighth}, fast: replyPart{limit: eighth},
	}
}

// chargeLocked replaces the share that a claim has of a part.
func (m *ReplyMemory) chargeLocked(c *claim, part *replyPart, unread, allowed int64) {
	if part == &m.fast {
		c.reader.fastBytes += unread + allowed - c.unread - c.allowed
	}
	part.unread += unread - c.unread
	part.allowed += allowed - c.allowed
	c.part, c.unread, c.allowed = part, unread, allowed
}

// Unread returns the bytes of the replies that are not read yet.
func (m *ReplyMemory) Unread() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.common.unread + m.fast.unread + m.trial.unread
}

// hasWaiters reports whether reads of the source wait for memory.
func (m *ReplyMemory) hasWaiters(from source) bool {
	if !m.anyWaits.Load() {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.waitingAt[from] > 0
}

// tryCount counts a reply that has come without an allowance, if there is room.
func (m *ReplyMemory) tryCount(c *claim, bytes int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.common.hasRoom(bytes):
		m.chargeLocked(c, &m.common, bytes, 0)
	case m.fitsFastLocked(c, bytes):
		m.chargeLocked(c, &m.fast, bytes, 0)
	default:
		return false
	}
	c.arrived = m.clock.Mono()
	return true
}

func (m *ReplyMemory) fitsFastLocked(c *claim, bytes int64) bool {
	return c.reader.fast.Load() && c.reader.fastBytes+bytes <= c.leastBytes() && m.fast.canAllow(bytes)
}

// count replaces an allowance or an estimate with the size of the reply, even if there is no room.
func (m *ReplyMemory) count(c *claim, bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.chargeLocked(c, cmp.Or(c.part, &m.common), bytes, 0)
	c.arrived = m.clock.Mono()
	m.grantLocked()
}

// tryAllow gives the claim an allowance, if it need not wait.
func (m *ReplyMemory) tryAllow(c *claim) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.waiting) == 0 && m.maybeAllowCommonLocked(c)
}

// maybeAllowCommonLocked reduces a batch only because of unread replies. Allowances end soon, so it waits for those.
func (m *ReplyMemory) maybeAllowCommonLocked(c *claim) bool {
	bytes := c.mostBytes()
	if !m.common.hasRoom(bytes) {
		bytes = c.leastBytes()
	}
	if !m.common.canAllow(bytes) {
		return false
	}
	m.chargeLocked(c, &m.common, 0, bytes)
	return true
}

// await waits for an allowance, and reports whether it came before ctx ended.
func (m *ReplyMemory) await(ctx context.Context, c *claim) bool {
	c.granted = make(chan struct{})
	m.mu.Lock()
	m.waiting = append(m.waiting, c)
	m.waitingAt[c.from]++
	m.grantLocked()
	m.mu.Unlock()
	select {
	case <-c.granted:
		return true
	case <-ctx.Done():
		m.free(c)
		return false
	}
}

// free ends a claim that waits or has memory.
func (m *ReplyMemory) free(c *claim) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c.unread > 0 {
		c.reader.fast.Store(m.clock.Mono()-c.arrived < readTime)
	}
	if c.part == nil {
		m.endWaitLocked(c)
	} else {
		m.chargeLocked(c, c.part, 0, 0)
		c.part = nil
	}
	if m.onTrial == c {
		m.onTrial = nil
	}
	m.grantLocked()
}

func (m *ReplyMemory) endWaitLocked(c *claim) {
	i := slices.Index(m.waiting, c)
	m.waiting = slices.Delete(m.waiting, i, i+1)
	m.waitingAt[c.from]--
	if m.waitingAt[c.from] == 0 {
		delete(m.waitingAt, c.from)
	}
	close(c.granted)
}

// grantLocked gives the free memory to the waiting claims.
func (m *ReplyMemory) grantLocked() {
	for len(m.waiting) > 0 {
		c := m.maybeAllowNextLocked()
		if c == nil {
			break
		}
		m.endWaitLocked(c)
	}
	m.anyWaits.Store(len(m.waiting) > 0)
	if len(m.waiting) > 0 && !m.ticking {
		m.ticking = true
		m.clock.AfterFunc(readTime, m.tick)
	}
}

// maybeAllowNextLocked gives one waiting claim an allowance and returns it, or returns nil.
func (m *ReplyMemory) maybeAllowNextLocked() *claim {
	oldest := m.waiting[0]
	allowed := m.maybeAllowCommonLocked(oldest)
	if allowed {
		return oldest
	}
	// Only allowances are in the way. They end at once, unless their replica set does not answer.
	if m.common.hasRoom(oldest.mostBytes()) && m.clock.Mono()-oldest.began < readTime {
		return nil
	}
	for _, c := range m.waiting {
		if m.fitsFastLocked(c, c.leastBytes()) {
			m.chargeLocked(c, &m.fast, 0, c.leastBytes())
			return c
		}
	}
	if m.onTrial != nil || !m.trial.canAllow(oldest.each) {
		return nil
	}
	// The claim that would wait longest for the common part goes first, and other queues go before a crowded one.
	m.onTrial = slices.MinFunc(m.waiting, func(a, b *claim) int {
		return cmp.Or(cmp.Compare(m.waitingAt[a.from], m.waitingAt[b.from]), cmp.Compare(b.began, a.began))
	})
	m.chargeLocked(m.onTrial, &m.trial, 0, m.onTrial.leastBytes())
	return m.onTrial
}

// tick lets the next trial begin.
func (m *ReplyMemory) tick() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ticking, m.onTrial = false, nil
	m.grantLocked()
}
