package cmqtcp

import (
	"errors"
	"slices"
	"sync"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// A client with many concurrent requests writes them in bursts. Single-message requests of one read that have the same command and
// queue are joined into one Backend call (see api.Joined). They then need only one pass through the router, one operation in the log
// and one result. Each request is still checked, counted and answered individually. The reader never waits for more requests to
// join.
//
//	read: | delete | receive | delete | receive | send | send |   ──►   Delete of 2, Send of 2, Receive of 2
//
// Sends to a queue keep their order. A request that cannot be joined starts after all requests that were read before it.
const (
	// maxJoined is the maximum number of requests in one call. It equals the maximum number of messages of one receive.
	maxJoined = 256
	// maxGroups is the maximum number of waiting groups. A request that needs another group starts all of them.
	maxGroups = 16
)

// joinGroup holds requests that can be joined and have not been started yet. They are linked by their field joined.
type joinGroup struct {
	first, last *request
	n           int
}

// join adds a request to a group, which is started at the end of the current read or when it is full. Until then, the body of a send
// may point into the reader's buffer.
func (c *conn) join(r *request) {
	for i := range c.groups {
		if u := &c.groups[i]; u.first.canJoin(r) {
			if !u.first.sharesSession(r) { // a second group for the queue would change the order of its sends
				c.startJoined()
				break
			}
			u.last.joined, u.last = r, r
			u.n++
			if u.n >= min(maxJoined, c.server.config.MaxJoined) {
				c.startJoined()
			}
			return
		}
	}
	if len(c.groups) == maxGroups {
		c.startJoined()
	}
	c.groups = append(c.groups, joinGroup{r, r, 1})
}

// canJoin reports whether two requests can be part of one call.
func (r *request) canJoin(o *request) bool {
	switch {
	case r.cmd != o.cmd || r.target != o.target:
		return false
	case r.cmd == cmdDelete: // only within one shard, because the replica set of another shard may be unavailable
		return r.handle[0].Ordinal() == o.handle[0].Ordinal() && (r.handle[0]|o.handle[0])>>63 == 0
	case r.cmd == cmdReceive:
		return r.poll.lock == o.poll.lock
	}
	return true
}

// sharesSession reports whether two requests have no session, or the same timed session and the same time.
func (r *request) sharesSession(o *request) bool {
	return r.session.ID == o.session.ID && r.session.Epoch == o.session.Epoch && r.session.Time == o.session.Time
}

// startJoined starts all waiting groups. Deletes go first, because they free space for sends. Sends go before receives, because they
// provide messages.
func (c *conn) startJoined() {
	if len(c.groups) == 0 {
		return
	}
	for _, cmd := range [...]int32{cmdDelete, cmdSend, cmdReceive} {
		for _, u := range c.groups {
			if u.first.cmd == cmd {
				u.start()
			}
		}
	}
	clear(c.groups)
	c.groups = c.groups[:0]
}

func (u joinGroup) start() {
	if u.first.cmd == cmdSend {
		u.copyBodies()
	}
	if u.n == 1 || u.first.cmd == cmdSend && u.first.shardDependsOnKeys() {
		for r := u.first; r != nil; r, r.joined = r.joined, nil {
			r.startSingle()
		}
		return
	}
	j := u.newJoinedCall()
	if len(j.members) == 0 {
		return
	}
	switch u.first.cmd {
	case cmdSend:
		j.start(joinSends(j.members), j.sent)
	case cmdDelete:
		handles := make([]api.Handle, len(j.members))
		for i, r := range j.members {
			handles[i] = r.handle[0]
		}
		j.start(&api.Delete{Handles: handles, Joined: true}, j.deleted)
	default:
		call := api.Receive{Max: len(j.members), Lock: u.first.poll.lock, Probe: true, Joined: true}
		j.setPending(j.c.startReceive(j.target, call, j))
	}
}

// shardDependsOnKeys reports whether the keys or the session of a message choose among several shards of the
// request's queue. Such sends are not joined, because the replica set of one shard may be unavailable.
func (r *request) shardDependsOnKeys() bool {
	q := r.c.server.config.Backend.KnownQueue(r.target)
	return q != nil && len(q.Shards) > 1 && (q.Attributes.Keyed() || (r.session.Timed() && len(q.ActiveShards()) > 1))
}

// joinSends returns the call that sends the messages of several requests.
func joinSends(members []*request) *api.Send {
	send := &api.Send{Bodies: make([][]byte, len(members)), Joined: true, Session: members[0].session}
	if send.Session.Timed() {
		send.Numbers = make([]uint64, len(members))
	}
	for i, r := range members {
		send.Bodies[i] = r.body[0]
		if send.Session.Timed() {
			send.Numbers[i] = r.session.Number
		}
		if r.attributes == nil {
			continue
		}
		if send.Attributes == nil {
			send.Attributes = make([]api.PackedAttributes, len(members))
		}
		send.Attributes[i] = r.attributes[0]
	}
	return send
}

// copyBodies copies the bodies from the reader's buffer into one allocation, because the Backend keeps them.
func (u joinGroup) copyBodies() {
	size := 0
	for r := u.first; r != nil; r = r.joined {
		if r.aliasesBuffer {
			size += r.size
		}
	}
	buf := make([]byte, 0, size)
	for r := u.first; r != nil; r = r.joined {
		if at := len(buf); r.aliasesBuffer {
			buf = append(buf, r.body[0]...)
			r.body[0] = buf[at:len(buf):len(buf)]
		}
	}
}

// startSingle starts a request as a call of its own.
func (r *request) startSingle() {
	switch r.cmd {
	case cmdSend:
		r.start(&api.Send{Bodies: r.body[:], Attributes: r.attributes, Session: r.session}, r.sent)
	case cmdDelete:
		r.start(&api.Delete{Handles: r.handle[:]}, r.deleted)
	default:
		call := api.Receive{Max: r.poll.num, Wait: r.poll.wait, DefaultWait: r.poll.defaultWait, Lock: r.poll.lock}
		r.setPending(r.c.startReceive(r.target, call, r))
	}
}

// joinedCall is a Backend call for several requests. It is the api.Pending of each member, and the call is cancelled when all
// members are.
type joinedCall struct {
	c       *conn
	target  frontend.Target
	members []*request

	mu      sync.Mutex
	wanted  int // members that are not cancelled
	pending api.Pending
}

// newJoinedCall creates the call for those requests of the group that have not ended yet.
func (u joinGroup) newJoinedCall() *joinedCall {
	j := &joinedCall{c: u.first.c, target: u.first.target, members: make([]*request, 0, u.n)}
	j.c.mu.Lock()
	defer j.c.mu.Unlock()
	for r := u.first; r != nil; r, r.joined = r.joined, nil { // unlink, so that a long poll does not keep the other requests in memory
		if !r.ended {
			r.pending, j.members = j, append(j.members, r)
		}
	}
	j.wanted = len(j.members)
	return j
}

func (j *joinedCall) start(call api.Call, done func(*api.Reply, error)) {
	j.setPending(j.c.server.config.Backend.Start(j.target, call, done))
}

func (j *joinedCall) setPending(p api.Pending) {
	j.mu.Lock()
	j.pending = p
	unwanted := j.wanted == 0
	j.mu.Unlock()
	if unwanted {
		p.Cancel()
	}
}

// Cancel implements api.Pending for one member.
func (j *joinedCall) Cancel() {
	j.mu.Lock()
	j.wanted--
	p, unwanted := j.pending, j.wanted == 0
	j.mu.Unlock()
	if unwanted && p != nil {
		p.Cancel()
	}
}

// sent is the Backend's callback for joined sends. If the queue became full, only the first members have ids.
func (j *joinedCall) sent(reply *api.Reply, err error) {
	switch {
	case concernsOneMessage(err):
		j.retrySeparately(j.members)
	case err != nil:
		for _, r := range j.members {
			r.sent(nil, err)
		}
	default:
		duplicates := reply.DuplicateIndexes()
		j.respondAll(func(b *batch, i int, r *request) {
			switch {
			case i >= len(reply.IDs):
				b.empty(r.conclude(api.ErrHeapFull))
			case slices.Contains(duplicates, i):
				b.ids(r.conclude(nil), reply.IDs[i:i+1], r.hasKeys, 1, []int{0})
			default:
				b.ids(r.conclude(nil), reply.IDs[i:i+1], r.hasKeys, 0, nil)
			}
		})
	}
}

// concernsOneMessage reports whether a send was refused, with nothing stored, for the size or the keys of a message, so that its other
// messages may be acceptable. The router refuses such a send before its Start returns, so the separate sends keep their order.
// The refusals of a timed session count too. Only those of repeated or forgotten requests come later.
func concernsOneMessage(err error) bool {
	var refusal *api.Error
	return errors.Is(err, api.ErrMsgSize) || errors.Is(err, api.ErrUpgradePending) ||
		errors.As(err, &refusal) && refusal.Module == api.ErrUnsupported("").Module
}

func (j *joinedCall) deleted(reply *api.Reply, err error) {
	if err != nil {
		for _, r := range j.members {
			r.deleted(nil, err)
		}
		return
	}
	j.respondAll(func(b *batch, i int, r *request) { b.empty(r.conclude(reply.Errors[i])) })
}

// Received distributes the messages among the members. The joined call does not wait for messages, so the remaining members are
// retried separately, each with its own wait time.
func (j *joinedCall) Received(reply *api.Reply, err error) {
	got := 0
	if err == nil {
		got = len(reply.Messages)
	}
	var single api.Reply
	for i, r := range j.members[:got] {
		single.Messages = reply.Messages[i : i+1]
		r.Received(&single, nil)
	}
	for _, r := range j.members[got:] {
		if err != nil && !r.poll.mayWait() {
			r.Received(nil, err)
		}
	}
	j.retrySeparately(j.members[got:])
}

// retrySeparately starts each member that has not ended as a call of its own.
func (j *joinedCall) retrySeparately(members []*request) {
	for _, r := range members {
		j.c.mu.Lock()
		ended := r.ended
		if ended {
			r.reserved.Free()
		}
		j.c.mu.Unlock()
		if !ended {
			r.startSingle()
		}
	}
}

// respondAll ends all members that have not ended yet, and calls write to encode the response of each one that is not one-way.
func (j *joinedCall) respondAll(write func(b *batch, i int, r *request)) {
	c := j.c
	var endedHere [maxJoined]bool
	c.mu.Lock()
	for i, r := range j.members {
		endedHere[i] = c.endLocked(r)
	}
	c.mu.Unlock()
	if b := c.out.lock(); b != nil {
		for i, r := range j.members {
			switch {
			case !endedHere[i]:
			case r.oneWay: // the response is not sent, but its result is counted
				write(new(batch), i, r)
			default:
				write(b, i, r)
			}
		}
	}
	c.unlockOutbox()
	for i, r := range j.members {
		if endedHere[i] {
			r.answered()
		}
	}
}
