package link

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/opencmq/cmq/internal/base/wake"
)

const (
	// maxUnsent is how many bytes may be queued in a channel before further calls are refused.
	maxUnsent = 128 << 20
	// maxOutOfOrder is how many bytes may wait for a late frame. Beyond that, the connections that are ahead are not read.
	maxOutOfOrder = 16 << 20
	// maxWrite is how many bytes are collected for one write.
	maxWrite = 64 << 10
	// maxAssigned is how many bytes may wait for each connection before further messages are held back. A message can be
	// withdrawn only until its frames have numbers.
	maxAssigned = 128 << 10
)

// channel carries messages in both directions over several connections, and delivers each message once and in order.
type channel struct {
	s         *session
	id        channelID
	written   chan struct{} // has a token after a connection has written frames
	duplicate bool
	queues    []*sendQueue
	limiter   *rate.Limiter // nil: no rate limit

	out struct {
		sync.Mutex
		last     uint64    // number of the last frame
		messages []message // queued for pack
		packing  bool      // pack is running
		bytes    int       // total size of messages
		compressor
	}
	in struct {
		sync.Mutex
		room       sync.Cond
		last       uint64 // all frames up to this number have been processed
		outOfOrder map[uint64]frame
		bytes      int    // total size of outOfOrder
		partial    []byte // the start of a message that has several frames
		deliver    func(message)
		compressor
	}
}

func newChannel(s *session, w channelID, deliver func(message)) *channel {
	b := &channel{s: s, id: w, written: make(chan struct{}, 1), duplicate: channelConfigs[w].duplicate}
	for range channelConfigs[w].queues {
		b.queues = append(b.queues, &sendQueue{wake: make(chan struct{}, 1), written: b.written})
	}
	b.in.room.L, b.in.outOfOrder, b.in.deliver = &b.in, map[uint64]frame{}, deliver
	context.AfterFunc(s.ctx, b.stopDelivery)
	return b
}

// stopDelivery is called after the session has ended. When it returns, nothing more is delivered and no connection waits for buffer
// space.
func (b *channel) stopDelivery() {
	b.in.Lock()
	defer b.in.Unlock()
	b.in.room.Broadcast()
}

// full reports whether more than maxUnsent bytes are queued.
func (b *channel) full() bool {
	b.out.Lock()
	defer b.out.Unlock()
	unsent := b.out.bytes
	for _, st := range b.queues {
		unsent += int(st.unsent.Load())
	}
	return unsent > maxUnsent
}

// send queues a message and does not block. It returns false if the session has ended, in which case the message was certainly not
// sent.
func (b *channel) send(m message) bool {
	b.out.Lock()
	defer b.out.Unlock()
	if b.s.ctx.Err() != nil { // checked under the lock, so that no message is queued after withdrawAll
		return false
	}
	b.s.l.traffic.sent.Add(uint64(len(m.body)))
	if !b.out.packing && len(m.body) < compressThreshold && b.limiter == nil && b.hasRoom() {
		b.assignLocked(frame{message: m}, true)
		return true
	}
	b.out.messages, b.out.bytes = append(b.out.messages, m), b.out.bytes+len(m.body)
	if !b.out.packing {
		b.out.packing = true
		b.s.l.wg.Go(b.pack)
	}
	return true
}

// hasRoom reports whether the next message may be turned into frames. Replication requests are never withdrawn.
func (b *channel) hasRoom() bool {
	short := func(st *sendQueue) bool { return st.unsent.Load() < maxAssigned }
	return b.id == channelSync || b.id == channelAsync || slices.ContainsFunc(b.queues, short)
}

// withdraw removes a message that has no frames yet, and reports whether there was one.
func (b *channel) withdraw(k kind, id uint64) (message, bool) {
	b.out.Lock()
	defer b.out.Unlock()
	i := slices.IndexFunc(b.out.messages, func(m message) bool { return m.kind == k && m.id == id })
	if i < 0 {
		return message{}, false
	}
	m := b.out.messages[i]
	b.out.messages, b.out.bytes = slices.Delete(b.out.messages, i, i+1), b.out.bytes-len(m.body)
	return m, true
}

// withdrawAll removes and returns the messages that have no frames yet.
func (b *channel) withdrawAll() []message {
	b.out.Lock()
	defer b.out.Unlock()
	messages := b.out.messages
	b.out.messages, b.out.bytes = nil, 0
	return messages
}

// pack turns the queued messages into frames, until the queue is empty or the session ends.
func (b *channel) pack() {
	for alive := true; alive; {
		for !b.hasRoom() {
			select {
			case <-b.written:
			case <-b.s.ctx.Done():
				return
			}
		}
		b.out.Lock()
		if len(b.out.messages) == 0 {
			b.out.packing = false
			b.out.Unlock()
			return
		}
		m := b.out.messages[0]
		b.out.messages[0] = message{}
		b.out.messages, b.out.bytes = b.out.messages[1:], b.out.bytes-len(m.body)
		b.out.Unlock()
		alive = b.sendFrames(m)
	}
}

// sendFrames splits a message into frames and queues them. It reports whether the session is still alive.
func (b *channel) sendFrames(m message) bool {
	remaining, flags := b.out.compress(m.body)
	whole := len(remaining) <= maxFrame
	for more := true; more; {
		f := frame{message: m, flags: flags}
		n := min(len(remaining), maxFrame)
		f.body, remaining = remaining[:n], remaining[n:]
		more = len(remaining) > 0
		if more {
			f.flags |= flagMore
		}
		if b.limiter != nil && b.limiter.WaitN(b.s.ctx, n) != nil {
			return false
		}
		b.out.Lock()
		b.assignLocked(f, whole)
		b.out.Unlock()
	}
	return b.s.ctx.Err() == nil
}

// assignLocked numbers a frame and queues it, either on all connections or on the connection with the shortest queue. whole means
// that the frame holds an entire message.
func (b *channel) assignLocked(f frame, whole bool) {
	b.out.last++
	f.number = b.out.last
	if whole && b.duplicate && !f.single {
		for _, st := range b.queues {
			st.put(f)
		}
		return
	}
	// TCP divides a full link by connections, so asynchronous replication yields to clients by using only one.
	if b.id == channelAsync && b.s.l.queueing.seenWithin(yieldFor, b.s.l.now()) {
		b.queues[0].put(f)
		return
	}
	best := b.queues[f.number%uint64(len(b.queues))]
	for _, st := range b.queues {
		if st.unsent.Load() < best.unsent.Load() {
			best = st
		}
	}
	best.put(f)
}

// receive handles an arriving frame. Frame numbers increase on each connection, so blocking here cannot deadlock: the missing frame
// is never queued behind a frame that waits.
func (b *channel) receive(f frame) error {
	in := &b.in
	in.Lock()
	defer in.Unlock()
	for f.number > in.last+1 && in.bytes > maxOutOfOrder && b.s.ctx.Err() == nil {
		in.room.Wait()
	}
	switch _, has := in.outOfOrder[f.number]; {
	case b.s.ctx.Err() != nil:
		return b.s.ctx.Err()
	case f.number <= in.last || has:
		return nil
	case f.number > in.last+1:
		in.outOfOrder[f.number], in.bytes = f, in.bytes+f.size()
		return nil
	}
	defer in.room.Broadcast()
	for next := true; next; {
		in.last++
		if err := b.reassembleLocked(f); err != nil {
			b.s.end(err) // before another connection delivers the next frame
			return err
		}
		f, next = in.outOfOrder[in.last+1]
		if next {
			delete(in.outOfOrder, f.number)
			in.bytes -= f.size()
		}
	}
	return nil
}

// reassembleLocked is given the frames in order, and delivers each complete message.
func (b *channel) reassembleLocked(f frame) (err error) {
	in := &b.in
	if len(in.partial)+len(f.body) > maxMessage {
		return errors.New("a message exceeds the maximum message size of the site link")
	}
	if f.flags&flagMore != 0 {
		in.partial = append(in.partial, f.body...)
		return nil
	}
	if in.partial != nil {
		f.body, in.partial = append(in.partial, f.body...), nil
	}
	if f.flags&flagCompressed != 0 {
		f.body, err = in.decompress(f.body)
		if err != nil {
			return err
		}
	}
	b.s.l.traffic.received.Add(uint64(len(f.body)))
	in.deliver(f.message)
	return nil
}

// sendQueue holds the frames that wait for one connection of a channel.
type sendQueue struct {
	connected atomic.Bool  // a connection has claimed this queue
	unsent    atomic.Int64 // bytes
	wake      chan struct{}
	written   chan<- struct{} // see channel

	mu     sync.Mutex
	frames []frame
}

func (st *sendQueue) put(f frame) {
	st.unsent.Add(int64(f.size()))
	st.mu.Lock()
	st.frames = append(st.frames, f)
	st.mu.Unlock()
	wake.Signal(st.wake)
}

// write sends the queued frames, and a keep-alive frame at intervals, until a write fails or ctx ends.
func (st *sendQueue) write(ctx context.Context, conn io.Writer) error {
	tick := time.NewTicker(keepAliveInterval)
	defer tick.Stop()
	var frames []frame
	var buffer []byte
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
			st.put(frame{})
		case <-st.wake:
		}
		st.mu.Lock()
		frames, st.frames = st.frames, frames[:0]
		st.mu.Unlock()
		for i := range frames {
			buffer = frames[i].appendTo(buffer)
			if len(buffer) < maxWrite && i < len(frames)-1 {
				continue
			}
			if _, err := conn.Write(buffer); err != nil {
				return err
			}
			st.unsent.Add(-int64(len(buffer)))
			buffer = buffer[:0]
			wake.Signal(st.written)
		}
		clear(frames)
	}
}
