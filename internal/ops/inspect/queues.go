package inspect

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/store/segment"
)

// Queue describes one shard of a queue or of a subscription on this node: its message counts and its disk usage.
type Queue struct {
	Name     string      `json:"name"` // from Names.Of; the id if the metadata does not know the queue
	Owner    string      `json:"owner,omitempty"`
	ID       api.QueueID `json:"id"`              // for a subscription, the subscription's id
	Topic    api.TopicID `json:"topic,omitempty"` // of the subscription; 0: it is a queue
	Shard    api.ShardID `json:"shard"`
	Set      api.SetID   `json:"set"`
	Role     string      `json:"role"` // the set's role for the shard, see broker.Role
	Sealed   bool        `json:"sealed,omitempty"`
	Applied  uint64      `json:"applied"` // index of the set's last entry that is counted
	Active   int64       `json:"active"`
	Inactive int64       `json:"inactive"`
	Delayed  int64       `json:"delayed"`
	Rewind   int64       `json:"rewindable"`
	Messages uint64      `json:"messages"` // number of messages still needed, including deleted ones that a rewind can bring back
	Live     int64       `json:"live"`     // size of those messages, in bytes
	// Dead is the size of the queue's messages in segments that are no longer needed. Dead bytes in compacted archive files are
	// counted for no queue, because those files do not record the queue.
	Dead int64 `json:"dead"`
}

// IsHistory reports whether the shard has the rewind window of a topic. ID is then the topic's id.
func (q *Queue) IsHistory() bool { return q.Topic != 0 && q.Shard == q.Topic.HistoryShard() }

// DescribeOwnership describes how a relocation or two-site replication affects the shard on this set. It returns "" if the shard is
// served normally or was deleted.
func (q *Queue) DescribeOwnership() string {
	switch q.Role {
	case broker.Shipping.String():
		return "is served here, and is being copied to another set"
	case broker.HandedOver.String():
		return "was handed over to another set, and is not served here"
	case broker.Seeding.String(), broker.Following.String():
		return "is being copied to this set, and is not served here yet"
	case broker.Gone.String():
		return "has moved to another set"
	case broker.Standby.String():
		return "is active at the other site; this is its standby mirror"
	case broker.Uninitialized.String():
		return "is active at the other site, and has not been copied here yet"
	case broker.Demoted.String():
		return "became active at the other site in a forced failover, and is kept here as it was at that time; see: cmq site reconcile"
	}
	if q.Sealed {
		return "is sealed: it accepts no new messages"
	}
	return ""
}

// Queues lists the shards of a set in the order of their ids, and returns the census that it used. names provides the names of the
// queues.
func (s *Set) Queues(names *Names) ([]Queue, *Census, error) {
	if !s.isData() {
		return nil, nil, nil
	}
	c, err := s.Census()
	if err != nil {
		return nil, nil, err
	}
	stored, err := s.stored()
	if err != nil {
		return nil, nil, err
	}
	var list []Queue
	state := s.machine.Broker()
	add := func(id api.ShardID) bool {
		usage := c.Shards[id]
		q := Queue{
			Name: names.Of(id), Owner: names.owner(id), ID: id.Queue(), Shard: id, Set: s.ID, Applied: c.Applied,
			Messages: usage.Messages, Live: usage.Bytes, Dead: max(stored[id]-usage.InSegments, 0),
		}
		ownership := state.Ownership(id)
		q.Role, q.Sealed = ownership.Role.String(), ownership.Sealed
		if sub := state.Subscriber(id); sub != nil {
			q.Topic = api.TopicID(sub.Topic.Queue())
			if _, known := names.subscription(id); known == nil && !q.IsHistory() {
				q.Name = api.SubscriptionID(id.Queue()).String()
			}
		}
		if st, ok := state.Status(id, state.Time()); ok {
			q.Active, q.Inactive, q.Delayed, q.Rewind = st.Active, st.Inactive, st.Delayed, st.Rewindable
		}
		if q.IsHistory() {
			q.Rewind = q.Active
			q.Active = 0
		}
		list = append(list, q)
		return true
	}
	state.Shards(add)
	for id := range stored {
		if !state.Has(id) {
			add(id)
		}
	}
	slices.SortFunc(list, func(a, b Queue) int { return cmp.Compare(a.Shard, b.Shard) })
	return list, c, nil
}

// stored adds up the bytes of the messages in all segments, by shard, from the operations in their entries. Compacted archive files
// are left out, because they do not record the shard.
func (s *Set) stored() (map[api.ShardID]int64, error) {
	sums := map[api.ShardID]int64{}
	segs, err := s.listSegments()
	if err != nil {
		return nil, err
	}
	for i := range segs {
		seg := &segs[i]
		if seg.head == nil || seg.Place == "unused" {
			continue
		}
		s.readSegment(seg, false, func(r segment.Record) error {
			if r.Kind == segment.EntryRecord && r.Type == 0 && len(r.Data) > 0 {
				addStored(sums, r.Data)
			}
			return nil
		})
	}
	return sums, nil
}

func addStored(sums map[api.ShardID]int64, data []byte) {
	b, err := command.Parse(data)
	if err != nil {
		return // Entries reports the problem
	}
	var op command.Op
	for ops := b.Ops(); ops.Next(&op); {
		switch op.Call.(type) {
		case *api.Send, *api.Transfer, *api.ReplayPage, *api.ChangeDelay, *command.Stage:
			sums[op.Shard] += int64(b.BodyBytes(op.First, op.N))
		}
	}
}

// Names looks up the names of queues and subscriptions in a node's copy of the metadata.
type Names struct{ table *meta.Table }

// Names loads the node's copy of the metadata. A node without a replica of the controller's set knows no names, and queues are then
// shown by id. The result is usable even with an error, which says why the metadata could not be read completely.
func (n *Node) Names() (*Names, error) {
	for _, d := range n.Sets {
		if d.ID != api.ControllerSet {
			continue
		}
		s := n.Open(d)
		defer s.Close()
		err := s.Load()
		if s.meta == nil {
			return &Names{}, err
		}
		return &Names{s.meta.Table()}, err
	}
	return &Names{}, nil
}

func (n *Names) queue(id api.ShardID) *api.Queue {
	if n == nil || n.table == nil {
		return nil
	}
	return n.table.QueueByID(id.Queue())
}

// Sets returns the sets in the metadata, with the nodes of their replicas.
func (n *Names) Sets() []*api.Set {
	if n == nil || n.table == nil {
		return nil
	}
	return n.table.Sets()
}

// Nodes returns the number of nodes in the metadata.
func (n *Names) Nodes() int {
	if n == nil || n.table == nil {
		return 0
	}
	return len(n.table.Nodes())
}

// subscription returns the subscription that a shard belongs to, and its topic. It returns nil if the shard belongs to a queue or is
// unknown.
func (n *Names) subscription(id api.ShardID) (*api.Topic, *api.Subscription) {
	if n == nil || n.table == nil {
		return nil, nil
	}
	sub := n.table.SubscriptionByShard(id)
	if sub == nil {
		return nil, nil
	}
	return n.table.TopicByID(sub.Topic), sub
}

// topicOfHistory returns the topic whose history a shard is, or nil.
func (n *Names) topicOfHistory(id api.ShardID) *api.Topic {
	if n == nil || n.table == nil {
		return nil
	}
	return n.table.TopicOfHistory(id)
}

// Of returns the name of the queue that a shard belongs to, "topic/subscription" for the shard of a subscription, or
// "topic/(rewind)" for a history. For the shard id of a publish operation it returns the topic's name. If the metadata
// knows none of these, it returns the id, formatted as a queue id.
func (n *Names) Of(id api.ShardID) string {
	if q := n.queue(id); q != nil {
		return q.Name
	}
	if topic, sub := n.subscription(id); sub != nil {
		return topic.Name + "/" + sub.Name
	}
	if topic := n.topicOfHistory(id); topic != nil {
		return topic.Name + "/(rewind)"
	}
	if n != nil && n.table != nil {
		if topic := n.table.TopicByID(api.TopicID(id.Queue())); topic != nil {
			return topic.Name
		}
	}
	return id.Queue().String()
}

func (n *Names) owner(id api.ShardID) string {
	if q := n.queue(id); q != nil {
		return q.Owner
	}
	if _, sub := n.subscription(id); sub != nil {
		return sub.Owner
	}
	if topic := n.topicOfHistory(id); topic != nil {
		return topic.Owner
	}
	return ""
}
