package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
)

// groupListing is a ListGroups in progress. The state has only the hashes of group ids, so a reading goroutine takes each id from
// the group's first message.
type groupListing struct {
	scan broker.GroupScan
	// more has the loop scan the next part of the groups, and reports whether the scan has ended. It is nil if the first part was the last.
	more func() (done bool, refusal *api.Error)
}

// groupsPerScan is how many groups the loop examines at a time.
const groupsPerScan = 8192

// listGroups handles a ListGroups.
func (m *Machine) listGroups(c *Call, ask *api.ListGroups) {
	m.cfg.Read(func(err error) {
		switch id := c.req.Shard; {
		case err != nil:
			c.finish(nil, err)
		case !m.b.Serves(id):
			c.refuse(m.b.WhyNotServed(id))
		default:
			l := &groupListing{scan: broker.GroupScan{Ask: *ask}}
			if !m.b.ScanGroups(id, m.now, &l.scan, groupsPerScan) {
				l.more = func() (bool, *api.Error) { return m.scanMoreGroups(id, &l.scan) }
			}
			c.finish(&Result{shard: id, groups: l, displayClock: m.displayClockOf(id)}, nil)
		}
	})
}

// scanMoreGroups implements groupListing.more. It must be called off the loop.
func (m *Machine) scanMoreGroups(id api.ShardID, scan *broker.GroupScan) (done bool, refusal *api.Error) {
	ran := m.cfg.Exec(func() {
		refusal = m.b.WhyNotServed(id)
		done = refusal != nil || m.b.ScanGroups(id, m.now, scan, groupsPerScan)
	})
	if !ran {
		return true, api.ErrTryAnotherNode
	}
	return done, refusal
}

// readGroupIDs completes the reply to a ListGroups. It omits a group whose first message cannot be read here, which almost always
// means that the message was just deleted.
func (br *bodyReader) readGroupIDs(r *Result) {
	l := r.groups
	r.groups = nil
	for done := l.more == nil; !done; {
		done, r.Reply.Err = l.more()
	}
	if r.Reply.Err != nil {
		return
	}
	groups, summary := l.scan.Groups(), api.GroupList{Total: l.scan.Total, Blocked: l.scan.Blocked}
	first := &Result{shard: r.shard, displayClock: r.displayClock, Reply: api.Reply{Messages: make([]api.Message, len(groups))}}
	plan := newReadPlan(len(groups))
	for i := range groups {
		first.positions = append(first.positions, groups[i].FirstAt)
		br.resolve(first, i, &plan)
	}
	br.read(&plan)
	for i, msg := range first.Reply.Messages {
		if msg.ID == 0 {
			continue
		}
		status := groups[i].GroupStatus
		status.GroupID, status.First = msg.Attributes.Keys().GroupID, msg.ID
		if record := api.NewMessageRecord(msg.ID.String(), "", msg.Fields(0)); record.SenderID() != record.ID {
			status.FirstUUID = record.SenderID()
		}
		if l.scan.Ask.GroupID != nil { // the first message of a shared lane may belong to another group
			status.GroupID = *l.scan.Ask.GroupID
		}
		if end := groups[i].BlockedEnd; end != 0 {
			status.Until = at(r.displayClock.At(end))
		}
		summary.Groups = append(summary.Groups, status)
	}
	r.Reply.Payload = api.Payload(summary)
}
