package meta

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// AdoptRecords applies global records from the site that owns the metadata, in the order given. It creates the same shard tasks that
// the original commands would have created.
//
// The proposer computes the command from a specific state. The command is therefore refused with api.ErrSitesChanged unless this
// site is the follower and both OwnerSince and After match the state. If a record is inconsistent with the state, the command stops
// with api.ErrParameters, and the records before that one remain applied.
type AdoptRecords struct {
	OwnerSince api.SwitchID // must equal api.Sites.OwnerSince
	After      uint64       // must equal Table.Adoptions
	Records    []GlobalRecord
	Sync       *GlobalSyncState // set in the last command, which completes the copy; nil if more commands follow
}

// ImportRecords adds the queues, topics and subscriptions that the other site created before it learned that this site owns the
// metadata, together with their accounts. It skips records that this site already knows or that are inconsistent with its state.
type ImportRecords struct {
	Records []GlobalRecord
	// Restore also imports records that were deleted at this site, because the other site has continued to serve them. It requires
	// featureRevocationRecords.
	Restore bool
}

func (c *AdoptRecords) fields(f *form) {
	unsigned(f, &c.OwnerSince)
	unsigned(f, &c.After)
	globalRecords(f, &c.Records)
	if codec.Optional(&f.Form, &c.Sync) {
		c.Sync.fields(f)
	}
}

func (c *ImportRecords) fields(f *form) { globalRecords(f, &c.Records) }

// Adoptions returns the counter that the next AdoptRecords must carry in After. Every accepted AdoptRecords increments it, and so
// does a revocation at the follower.
func (t *Table) Adoptions() uint64 { return t.adoptions }

func (c *AdoptRecords) execute(s *State) Result {
	if !s.IsMetadataFollower() || c.OwnerSince != s.sites.OwnerSince || c.After != s.adoptions {
		return Result{Err: api.ErrSitesChanged}
	}
	s.adoptions++
	s.changed()
	for _, x := range c.Records {
		if x.Deleted && !s.dropRecord(x) || !x.Deleted && !s.putRecord(x) {
			return Result{Err: api.ErrParameters}
		}
	}
	if c.Sync != nil {
		s.globalSync = *c.Sync
		s.reportConflicts(c.Sync.ForkPoint)
	}
	return Result{}
}

func (c *ImportRecords) execute(s *State) Result {
	if !s.sites.Linked() {
		return Result{Err: api.ErrSitesChanged}
	}
	if c.Restore && s.level < featureRevocationRecords {
		return Result{Err: api.ErrUpgradePending}
	}
	for _, x := range c.Records {
		s.adoptShards(x)
		a, account := x.Value.(*api.Account)
		sub, _ := x.Value.(*api.Subscription)
		switch id := x.ID(); {
		case account && s.User(a.Number) == nil:
			s.putRecord(x)
		case id == 0 || s.knowsID(id) && !c.Restore || s.nameOf(id) != "":
		case sub != nil && s.knowsID(api.QueueID(sub.Topic)) && s.nameOf(api.QueueID(sub.Topic)) == "": // its topic was deleted here, so the subscription is deleted too
			s.recordForeignID(id, sub.Owner)
		case sub != nil:
			s.adoptSubscription(s.markDuplicate(sub))
		default:
			s.putRecord(x)
		}
	}
	s.changed()
	return Result{}
}

// recordForeignID records that the other site has allocated an id. The metadata owner also advances its counter to a new block,
// because the other site may have allocated more ids that have not arrived yet.
func (s *State) recordForeignID(id api.QueueID, account string) {
	if s.IsMetadataFollower() {
		s.markUsed(id, account, id+1)
	} else {
		s.markUsed(id, account, s.nextSiteBlock(max(id, id>>countBits<<countBits+s.globalSync.IDFloor)))
	}
}

// putRecord adds or replaces a global record. It returns false if the record is inconsistent with the state.
func (s *State) putRecord(x GlobalRecord) bool {
	switch v := x.Value.(type) {
	case *api.Queue:
		s.adoptShards(x)
		return s.adoptQueue(*v)
	case *api.Topic:
		return s.adoptTopic(*v)
	case *api.Subscription:
		return s.adoptSubscription(v)
	case *Counter:
		return s.adoptCounter(v)
	case *api.SigningKey:
		s.setSigningKey(v)
		return true
	case *api.Account:
		if !validAccount(v) {
			return false
		}
		sortedmap.Set(s.accounts, v.Number, v)
	case *api.User:
		if sameName := s.userNamed(v.Account, v.Name); s.Account(v.Account) == nil || sameName != nil && sameName.Number != v.Number {
			return false
		}
		s.dropRecord(x)
		s.putUser(v)
	case *api.Policy:
		sortedmap.Set(s.policies, nameKey(v.Account, v.Name), v)
	case *api.AccessKey:
		if v.IsRule() && s.level < featureTrustRulesInMetadata { // a snapshot would turn it into a key
			return false
		}
		if hasDetails(v) && s.level < featureKeyDetailsInMetadata {
			return false
		}
		if known := sortedmap.Set(s.keys, v.ID, v); !known {
			sortedmap.Set(s.histories, v.ID, &KeyHistory{Created: s.nowTime()})
		}
		s.unmarkLocalKey(v.ID)
	case *api.Sharing:
		sortedmap.Set(s.shares, shareKey(v.With, v.Topic, v.As), v)
	}
	s.permissions++
	return true
}

// dropRecord deletes a global record, without deleting the records that depend on it. It returns false if the record cannot be
// deleted because other records still need it.
func (s *State) dropRecord(x GlobalRecord) bool {
	switch v := x.Value.(type) {
	case *api.Queue:
		if q, ok := sortedmap.Get(s.queues, v.ID); ok {
			s.unbindAll(q.ID)
			s.dropQueue(q)
		}
		return true
	case *api.Topic:
		topic, ok := sortedmap.Get(s.topics, v.ID)
		if ok && lenOf(s.subscribed, v.ID) == 0 {
			s.dropTopic(topic)
		}
		return lenOf(s.subscribed, v.ID) == 0
	case *api.Subscription:
		if sub, ok := sortedmap.Get(s.subscriptions, v.ID); ok {
			topic, _ := sortedmap.Get(s.topics, sub.Topic)
			s.dropSubscription(topic, sub)
		}
		return true
	case *Counter:
		return s.dropCounter(v.Next >> countBits)
	case *api.SigningKey:
		s.setSigningKey(nil)
		return true
	case *api.Account:
		if v.Number != api.FirstAccount && len(s.Users(v.Number)) > 0 {
			return false
		}
		s.dropAccount(v.Number)
	case *api.User:
		if u, ok := sortedmap.Delete(s.users, v.Number); ok {
			sortedmap.Delete(s.userNames, nameKey(u.Account, u.Name))
			if x.Deleted { // otherwise putRecord replaces the user
				s.keepName(u.Number, formerName{Name: u.Name})
			}
		}
	case *api.Policy:
		sortedmap.Delete(s.policies, nameKey(v.Account, v.Name))
	case *api.AccessKey:
		s.dropKey(v.ID)
	case *api.Sharing:
		sortedmap.Delete(s.shares, shareKey(v.With, v.Topic, v.As))
	}
	s.permissions++
	return true
}

// unbindAll removes every reference to a dead-letter queue from queues and subscriptions. It creates no shard tasks, because the
// current attributes of those queues and subscriptions arrive in later records.
func (s *State) unbindAll(dlq api.QueueID) {
	sources, _ := sortedmap.Delete(s.sources, dlq)
	for _, id := range sources {
		q, _ := sortedmap.Get(s.queues, id)
		q = new(*q)
		q.Attributes.DeadLetter.Queue = 0
		sortedmap.Set(s.queues, id, q)
	}
	for _, sub := range valuesByKey(s.deadLetterUsers, dlq, s.subscriptions) {
		sub = new(*sub)
		sub.Push.DeadLetter = 0
		sortedmap.Set(s.subscriptions, sub.ID, sub)
	}
	sortedmap.Delete(s.deadLetterUsers, dlq)
}

// canAdopt reports whether a queue, topic or subscription from the other site may have this id and owner here. exists says that
// this site already has a resource of the same kind with that id.
func (t *tables) canAdopt(id api.QueueID, exists bool, owner string) bool {
	return id != 0 && id>>countBits <= lastRange && uint32(id+1) > 1 && (exists || t.nameOf(id) == "") && validOwner(owner)
}

// queueExistsOrZero reports whether id is 0 or the id of an existing queue.
func (t *tables) queueExistsOrZero(id api.QueueID) bool {
	_, ok := sortedmap.Get(t.queues, id)
	return ok || id == 0
}

func (s *State) adoptQueue(q api.Queue) bool {
	old, exists := sortedmap.Get(s.queues, q.ID)
	if sameName := s.find(q.Owner, q.Name); !s.canAdopt(q.ID, exists, q.Owner) || !api.ValidQueueName(q.Name) ||
		sameName != nil && sameName != old || !s.queueExistsOrZero(q.Attributes.DeadLetter.Queue) {
		return false
	}
	if !exists {
		return s.adoptNewQueue(&q)
	}
	active := api.Ordinals(q.ActiveShards())
	q.Shards, q.Placement = old.Shards, old.Placement
	if q.Attributes.Assignment != old.Attributes.Assignment {
		q.Shards = withActive(old.Shards, active)
	}
	if len(q.ActiveShards()) == 0 {
		return false
	}
	s.remove(old)
	s.index(&q)
	s.noteTags(old.Attributes.SQS.Tags, q.Attributes.SQS.Tags)
	if old.Attributes.ShardAttributes != q.Attributes.ShardAttributes {
		for _, shard := range q.Shards {
			s.changeShard(shard, q.Version)
		}
	}
	return true
}

func (s *State) adoptNewQueue(q *api.Queue) bool {
	foreign := func(shard api.Shard) bool { return shard.ID.Queue() != q.ID }
	if len(q.ActiveShards()) == 0 || len(q.Shards) > api.MaxShards || slices.ContainsFunc(q.Shards, foreign) {
		return false
	}
	places := s.placeAdopted(q.ID, len(q.Shards))
	if places == nil {
		return false
	}
	for i, shard := range q.Shards {
		places[i].ID, places[i].Sealed, places[i].Set = shard.ID, shard.Sealed, s.cancelDrop(shard.ID, places[i].Set)
		sortedmap.Set(s.tasks, shard.ID, task{Kind: OpenShard, Set: places[i].Set, Version: q.Version})
	}
	q.Shards = places
	s.recordForeignID(q.ID, q.Owner)
	s.insert(q)
	return true
}

// placeAdopted chooses sets like place, with one exception: a queue or topic that this site deleted after the fork point returns to
// its former sets. Those sets know the id and wait to be seeded. Any other set would treat a shard whose home is this site as newly
// created, and would serve it.
func (s *State) placeAdopted(id api.QueueID, shards int) []api.Shard {
	places := s.place(id, shards)
	if i := slices.IndexFunc(s.ownerChanges, func(d ownerChange) bool { return d.id == id && len(d.sets) == len(places) }); i >= 0 {
		for k := range places {
			places[k].Set = s.ownerChanges[i].sets[k]
		}
	}
	return places
}

// cancelDrop cancels the task to drop a shard, because the shard continues to exist. It returns the task's set, which may still have
// the shard. If there is no task, it returns other.
func (s *State) cancelDrop(shard api.ShardID, other api.SetID) api.SetID {
	pending, ok := sortedmap.Delete(s.tasks, shard)
	if !ok {
		return other
	}
	s.dropped(shard, pending.Set)
	return pending.Set
}

func (s *State) adoptTopic(topic api.Topic) bool {
	id := api.QueueID(topic.ID)
	old, exists := sortedmap.Get(s.topics, topic.ID)
	sameName, places := s.findTopic(topic.Owner, topic.Name), s.placeAdopted(id, 1)
	if !s.canAdopt(id, exists, topic.Owner) || !api.ValidTopicName(topic.Name) ||
		sameName != nil && sameName != old || exists && old.Owner != topic.Owner || places == nil {
		return false
	}
	if exists {
		topic.Set, topic.Placed = old.Set, old.Placed
		s.removeTopic(old)
		s.noteTags(old.SNS.Tags, topic.SNS.Tags)
	} else {
		topic.Set = s.cancelDrop(topic.ID.Shard(), places[0].Set)
		s.recordForeignID(id, topic.Owner)
	}
	s.addTopic(&topic)
	s.changeHistory(&topic, old)
	return true
}

// adoptSubscription adds or replaces a subscription. Every new version creates a shard task, even if no other field differs, because
// the version may reflect a change of the topic.
func (s *State) adoptSubscription(sub *api.Subscription) bool {
	old, exists := sortedmap.Get(s.subscriptions, sub.ID)
	topic, ok := sortedmap.Get(s.topics, sub.Topic)
	if sameName := s.findSubscription(sub.Topic, sub.Name); !ok || topic.Owner != sub.Owner || sameName != nil && sameName != old ||
		!s.canAdopt(api.QueueID(sub.ID), exists, sub.Owner) || !api.ValidName(sub.Name) ||
		!s.queueExistsOrZero(sub.Push.DeadLetter) || exists && old.Topic != sub.Topic {
		return false
	}
	shard := api.Shard{ID: sub.ID.Shard(), Set: topic.Set}
	if exists {
		s.removeSubscription(old)
		s.addLoad(topic.Set, -1)
	} else {
		s.cancelDrop(shard.ID, 0)
		s.recordForeignID(api.QueueID(sub.ID), sub.Owner)
		sortedmap.Set(s.tasks, shard.ID, task{Kind: OpenShard, Set: topic.Set, Version: sub.Version})
	}
	s.addSubscription(topic, sub)
	if exists && old.Version != sub.Version {
		s.changeShard(shard, sub.Version)
	}
	return true
}

// adoptCounter replaces an id counter. It refuses a counter that would allocate an id that is already in use here.
func (s *State) adoptCounter(c *Counter) bool {
	n := c.Next >> countBits
	if n > lastRange || uint32(c.Next) == 0 || s.hasIDs(c.Next, (n+1)<<countBits) {
		return false
	}
	s.putCounter(*c)
	return true
}

func (s *State) dropCounter(n api.QueueID) bool {
	if n == 0 || s.hasIDs(n<<countBits, (n+1)<<countBits) {
		return false
	}
	sortedmap.Delete(s.idRanges, n)
	sortedmap.Delete(s.gaps, n)
	return true
}

// hasIDs reports whether any queue, topic or subscription has an id in [from, to).
func (t *tables) hasIDs(from, to api.QueueID) bool {
	return hasBetween(t.queues, from, to) || hasBetween(t.topics, from, to) || hasBetween(t.subscriptions, from, to)
}

func hasBetween[K ~uint64, V any](m *sortedmap.Map[K, V], from, to api.QueueID) (found bool) {
	sortedmap.Ascend(m, K(from), func(id K, _ V) bool {
		found = id < K(to)
		return false
	})
	return found
}
