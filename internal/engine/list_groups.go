package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
)

// groupListing is a ListGroups in progress. The state has only the hashes of group ids, so a reading goroutine takes each id from
// the group's first message.
type groupListing struct {
	summary api.GroupList
	groups  []broker.GroupInfo
	asked   *string // ListGroups.GroupID
}

// listGroups handles a ListGroups.
func (m *Machine) listGroups(c *Call, ask *api.ListGroups) {
	m.cfg.Read(func(err error) {
		switch id := c.req.Shard; {
		case err != nil:
			c.finish(nil, err)
		case !m.b.Serves(id):
			c.refuse(m.b.WhyNotServed(id))
		default:
			l := &groupListing{asked: ask.GroupID}
			l.summary.Total, l.summary.Blocked, l.groups = m.b.Groups(id, m.now, ask)
			c.finish(&Result{shard: id, groups: l, displayClock: m.displayClockOf(id)}, nil)
		}
	})
}

// readGroupIDs completes the reply to a ListGroups. It omits a group whose first message cannot be read here, which almost always
// means that the message was just deleted.
func (br *bodyReader) readGroupIDs(r *Result) {
	l := r.groups
	first := &Result{shard: r.shard, displayClock: r.displayClock, Reply: api.Reply{Messages: make([]api.Message, len(l.groups))}}
	plan := newReadPlan(len(l.groups))
	for i := range l.groups {
		first.positions = append(first.positions, l.groups[i].FirstAt)
		br.resolve(first, i, &plan)
	}
	br.read(&plan)
	for i, msg := range first.Reply.Messages {
		if msg.ID == 0 {
			continue
		}
		status := l.groups[i].GroupStatus
		status.GroupID, status.First = api.KeysOf(msg.Headers).GroupID, msg.ID
		if l.asked != nil { // the first message of a shared lane may belong to another group
			status.GroupID = *l.asked
		}
		if end := l.groups[i].BlockedEnd; end != 0 {
			status.Until = at(r.displayClock.At(end))
		}
		l.summary.Groups = append(l.summary.Groups, status)
	}
	r.groups, r.Reply.Payload = nil, api.Payload(l.summary)
}
