package meta

import (
	"cmp"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// nameKey returns the key for an index of names: the owner, a NUL byte, and the name in lower case. Owners contain no NUL.
func nameKey(owner, name string) string { return owner + "\x00" + api.FoldName(name) }

// exactNameKey is like nameKey, but keeps the case of the name. The lists of SQS and SNS have this order.
func exactNameKey(owner, name string) string { return owner + "\x00" + name }

func validOwner(owner string) bool {
	return owner != "" && len(owner) <= maxString && !strings.Contains(owner, "\x00")
}

func (t *tables) find(owner, name string) *api.Queue {
	if !api.ValidQueueName(name) {
		return nil
	}
	id, ok := sortedmap.Get(t.names, nameKey(owner, name))
	if !ok {
		return nil
	}
	q, _ := sortedmap.Get(t.queues, id)
	return q
}

// insert adds a new queue to the table and to every derived index.
func (t *tables) insert(q *api.Queue) {
	t.index(q)
	for _, s := range q.Shards {
		t.addLoad(s.Set, 1)
	}
}

// index adds a queue to the table and to every derived index except load. It is the inverse of remove.
func (t *tables) index(q *api.Queue) {
	t.storeLayout(q)
	key := nameKey(q.Owner, q.Name)
	sortedmap.Set(t.names, key, q.ID)
	if api.FoldName(q.Name) != q.Name { // otherwise both indexes share the string
		key = exactNameKey(q.Owner, q.Name)
	}
	sortedmap.Set(t.queuesByName, key, q.ID)
	addID(t, t.owned, q.Owner, q.ID)
	t.bind(sourcesKey(q), q.ID)
}

// storeLayout stores a queue whose shards may have changed.
func (t *tables) storeLayout(q *api.Queue) {
	sortedmap.Set(t.queues, q.ID, q)
	if len(q.Shards) > 1 {
		sortedmap.Set(t.split, q.ID, struct{}{})
	} else {
		sortedmap.Delete(t.split, q.ID)
	}
}

// remove deletes a queue from the table and from every derived index except load, which counts the queue's shards until they are
// dropped.
func (t *tables) remove(q *api.Queue) {
	sortedmap.Delete(t.queues, q.ID)
	sortedmap.Delete(t.names, nameKey(q.Owner, q.Name))
	sortedmap.Delete(t.queuesByName, exactNameKey(q.Owner, q.Name))
	sortedmap.Delete(t.split, q.ID)
	removeID(t.owned, q.Owner, q.ID)
	t.release(sourcesKey(q), q.ID)
}

func (t *tables) addLoad(set api.SetID, n int) {
	old, _ := sortedmap.Get(t.load, set)
	sortedmap.Set(t.load, set, old+n)
}

// bind records that the dead letters of source go to the queue dlq. It does nothing if dlq is 0.
func (t *tables) bind(dlq, source api.QueueID) {
	if dlq == 0 {
		return
	}
	old, _ := sortedmap.Get(t.sources, dlq)
	at, found := slices.BinarySearch(old, source)
	if !found {
		sortedmap.Set(t.sources, dlq, slices.Insert(slices.Clone(old), at, source))
	}
}

// release undoes bind.
func (t *tables) release(dlq, source api.QueueID) {
	old, _ := sortedmap.Get(t.sources, dlq)
	at, found := slices.BinarySearch(old, source)
	switch {
	case !found:
	case len(old) == 1:
		sortedmap.Delete(t.sources, dlq)
	default:
		sortedmap.Set(t.sources, dlq, slices.Delete(slices.Clone(old), at, at+1))
	}
}

// isDeadLetter reports whether the queue is the dead-letter queue of any queue or subscription.
func (t *tables) isDeadLetter(id api.QueueID) bool {
	_, ok := sortedmap.Get(t.sources, id)
	return ok || lenOf(t.deadLetterUsers, id) > 0
}

func (c *CreateQueue) execute(s *State) Result {
	q, err := s.planQueue(c)
	if err != nil {
		return Result{Err: err}
	}
	s.useID(c.Owner)
	s.insert(q)
	for _, shard := range q.Shards {
		sortedmap.Set(s.tasks, shard.ID, task{Kind: OpenShard, Set: shard.Set, Version: q.Version})
	}
	s.bindAwaiting(q)
	s.changed()
	return Result{Queue: q}
}

// planQueue validates the command and returns the new queue, without changing the state.
func (s *State) planQueue(c *CreateQueue) (*api.Queue, *api.Error) {
	switch {
	case !api.ValidName(c.Name) && (!api.ValidQueueName(c.Name) || s.SharedLevel() < featureSQS):
		return nil, api.ErrQueueName
	case !validOwner(c.Owner) || c.Shards < 1 || c.Shards > api.MaxShards:
		return nil, api.ErrParameters
	case s.find(c.Owner, c.Name) != nil || s.Share(c.Owner, false, c.Name) != nil:
		return nil, api.ErrQueueExists
	case lenOf(s.owned, c.Owner) >= cmp.Or(s.quotasOfAccount(c.Owner).Queues, s.maxQueues):
		return nil, api.ErrQueueLimit
	}
	attributes, err := s.applyQueueSettings(&api.Queue{Owner: c.Owner, Name: c.Name, Attributes: api.DefaultQueueAttributes()}, &c.Settings)
	if err != nil {
		return nil, err
	}
	if api.HasFIFOSuffix(c.Name) && !attributes.Groups.FIFO {
		return nil, api.ErrQueueName
	}
	if err := checkKeyedShards(&attributes, c.Shards); err != nil {
		return nil, err
	}
	attributes.Site.Home = s.home()
	attributes.ShortNumbers = s.needsShortNumbersFlag(&attributes)
	q := &api.Queue{
		ID: s.nextID(c.Owner), Name: c.Name, Owner: c.Owner, Creator: s.creator(c.Owner), Attributes: attributes,
		Version: 1, Created: s.nowTime(), Modified: s.nowTime(),
	}
	q.Shards = s.place(q.ID, c.Shards)
	if q.Shards == nil {
		return nil, api.ErrInternal
	}
	if c.Shards > 1 && q.Linked() && !attributes.Keyed() && s.SharedLevel() >= featureAssignments {
		q.Attributes.Assignment = api.Assignment{Active: api.Ordinals(q.Shards), Created: uint8(c.Shards)}
	}
	return q, nil
}

// creator returns the user to record as the creator of a resource in the owner's account. An empty result stands for the account's
// root user.
func (s *State) creator(owner string) string {
	if s.actor.Account != owner || s.actor.User == owner {
		return ""
	}
	return s.actor.User
}

// place chooses a data set for each shard: the set with the lowest load, and among equals the set with the lowest number. It returns
// nil if there is no data set. It takes a lost set only if all sets are lost, and avoids nearly full sets.
func (s *State) place(id api.QueueID, shards int) []api.Shard {
	type candidate struct {
		set  api.SetID
		load int
	}
	var present []api.Shard
	if q, exists := sortedmap.Get(s.queues, id); exists {
		present = q.Shards
	}
	preferred := s.setsFor(present) // may be empty while encryption is being turned on, which must not stop new queues
	preferred = s.preferRoom(preferred)
	var sets []candidate
	sortedmap.Scan(s.sets, func(set api.SetID, _ *api.Set) bool {
		if len(preferred) > 0 && !slices.Contains(preferred, set) {
			return true
		}
		if set != api.ControllerSet && (s.LostSet(set) == nil || !s.HasHealthySet()) {
			load, _ := sortedmap.Get(s.load, set)
			sets = append(sets, candidate{set, load + s.siblingLoad(present, set)})
		}
		return true
	})
	if len(sets) == 0 {
		return nil
	}
	placed := make([]api.Shard, shards)
	for i := range placed {
		best := 0
		for j := range sets {
			if sets[j].load < sets[best].load {
				best = j
			}
		}
		placed[i] = api.Shard{ID: id.Shard(uint8(i)), Set: sets[best].set, Epoch: 1}
		sets[best].load++
	}
	return placed
}

// applyQueueSettings validates the settings and returns the attributes that q has after the change. The ID of q is 0 if the queue is
// being created.
func (s *State) applyQueueSettings(q *api.Queue, settings *api.QueueSettings) (api.QueueAttributes, *api.Error) {
	a := q.Attributes
	if err := cmp.Or(checkSettings(settings), s.checkMode(settings.SiteMode)); err != nil {
		return a, err
	}
	if s.SharedLevel() < levelOfQueueSettings(settings) {
		return a, api.ErrUpgradePending
	}
	if fifo := settings.Groups.FIFO; fifo != nil && q.ID != 0 && *fifo != a.Groups.FIFO {
		return a, api.ErrUnsupported("whether a queue is FIFO is chosen when it is created, and cannot be changed; create a new queue")
	}
	dlq, err := s.resolveDeadLetter(q, settings)
	if err != nil {
		return a, err
	}
	a, err = settings.Apply(a, dlq)
	err = cmp.Or(err, s.checkGroupedDelay(&a))
	switch {
	case err != nil:
		return a, err
	case a.Transaction.On && s.isDeadLetter(q.ID):
		return a, api.ErrNotAllowed
	case s.SharedLevel() >= featureOrderedDeadLetters && a.Delay > 0 && (settings.DelaySeconds != nil || settings.DeadLetter != nil):
		return a, a.CheckDelayAgainstAge(a.Delay)
	}
	return a, nil
}

// resolveDeadLetter returns the id of the dead-letter queue that the settings give to q, or 0 if they name none or q must await it.
func (s *State) resolveDeadLetter(q *api.Queue, settings *api.QueueSettings) (api.QueueID, *api.Error) {
	switch {
	case settings.DeadLetter == nil:
		return 0, nil
	case settings.SQS.AwaitDeadLetter:
		return s.resolveAwaited(q, settings)
	}
	target := s.find(q.Owner, settings.DeadLetter.Queue)
	if target == nil {
		return 0, api.ErrDeadLetterNotExist
	}
	return target.ID, s.checkDeadLetterBinding(q, target, settings.SQS.UnrestrictedDeadLetter)
}

// checkDeadLetterBinding checks that target may become the dead-letter queue of q. A dead-letter queue must allow the source queue and
// must not be transactional. Unless the binding is unrestricted, it must not have a dead-letter queue itself, and is shared by a
// limited number of queues.
func (s *State) checkDeadLetterBinding(q, target *api.Queue, unrestricted bool) *api.Error {
	switch sources, _ := sortedmap.Get(s.sources, target.ID); {
	case q.Attributes.DeadLetter.Queue == target.ID && s.level >= featureSQSInMetadata: // the existing binding may be unrestricted
		return nil
	case !target.Attributes.SQS.Sources.Allows(q.Name):
		return api.ErrSourceNotAllowed
	case q.ID == target.ID, unrestricted && s.deadLettersReach(target, q.ID):
		return api.ErrDeadLetterNest
	case !unrestricted && (s.isDeadLetter(q.ID) || target.Attributes.DeadLetter.Queue != 0):
		return api.ErrDeadLetterNest
	case target.Attributes.Transaction.On:
		return api.ErrDeadLetterParams
	case !unrestricted && len(sources) >= s.maxSources && !slices.Contains(sources, q.ID):
		return api.ErrDeadLetterBinds
	}
	return nil
}

// deadLettersReach reports whether the chain of dead-letter queues that begins at from contains the queue with this id.
func (s *State) deadLettersReach(from *api.Queue, id api.QueueID) bool {
	for range sortedmap.Len(s.queues) { // bounded, because a partly adopted change of the other site may form a cycle for a moment
		next, exists := sortedmap.Get(s.queues, from.Attributes.DeadLetter.Queue)
		if !exists || next.ID == id {
			return exists
		}
		from = next
	}
	return true
}

// checkDeadLetterTarget checks that target may become the dead-letter queue of a subscription. allowChain permits a target that has
// a dead-letter queue itself, as SNS does.
func checkDeadLetterTarget(target *api.Queue, allowChain bool) *api.Error {
	switch {
	case target.Attributes.DeadLetter.Queue != 0 && !allowChain:
		return api.ErrDeadLetterNest
	case target.Attributes.Transaction.On:
		return api.ErrDeadLetterParams
	}
	return nil
}

func (c *SetQueue) execute(s *State) Result {
	q, attributes, err := c.prepare(s)
	if err != nil {
		return Result{Err: err}
	}
	return Result{Queue: s.update(q, attributes)}
}

// prepare returns the queue and its new attributes. It changes nothing.
func (c *SetQueue) prepare(s *State) (*api.Queue, api.QueueAttributes, *api.Error) {
	q := s.find(c.Owner, c.Name)
	if q == nil {
		return nil, api.QueueAttributes{}, api.ErrQueueNotExist
	}
	attributes, err := s.applyQueueSettings(q, &c.Settings)
	if err != nil {
		return nil, api.QueueAttributes{}, err
	}
	if err := s.checkKeyedChange(q, &attributes); err != nil {
		return nil, api.QueueAttributes{}, err
	}
	return q, attributes, nil
}

func (c *UnbindDeadLetter) execute(s *State) Result {
	q := s.find(c.Owner, c.Name)
	switch {
	case q == nil:
		return Result{Err: api.ErrQueueNotExist}
	case sourcesKey(q) == 0:
		return Result{Err: api.ErrDeadLetterNotExist}
	}
	return Result{Queue: s.unbind(q)}
}

// unbind removes the dead-letter policy of q.
func (s *State) unbind(q *api.Queue) *api.Queue {
	attributes := q.Attributes
	attributes.DeadLetter, attributes.SQS.Awaited = api.DeadLetterPolicy{}, api.AwaitedDeadLetter{}
	return s.update(q, attributes)
}

// update replaces the attributes of q. If attributes of the shards have changed, it creates a task for each shard.
func (s *State) update(q *api.Queue, a api.QueueAttributes) *api.Queue {
	u := *q
	u.Modified = s.nowTime()
	if a != q.Attributes {
		u.Attributes = a
		u.Version++
	}
	sortedmap.Set(s.queues, u.ID, &u)
	s.noteTags(q.Attributes.SQS.Tags, a.SQS.Tags)
	if old, now := sourcesKey(q), sourcesKey(&u); old != now {
		s.release(old, u.ID)
		s.bind(now, u.ID)
	}
	if q.Attributes.ShardAttributes != a.ShardAttributes {
		for _, shard := range u.Shards {
			s.changeShard(shard, u.Version)
		}
	}
	s.changed()
	return &u
}

func (c *DeleteQueue) execute(s *State) Result {
	q := s.find(c.Owner, c.Name)
	switch {
	case q == nil:
		return Result{Err: api.ErrQueueNotExist}
	case s.isDeadLetter(q.ID) && !c.Force:
		return Result{Err: api.ErrDeadLetterInUse}
	}
	sources, _ := sortedmap.Get(s.sources, q.ID)
	for _, id := range sources {
		source, _ := sortedmap.Get(s.queues, id)
		s.awaitDeadLetter(source, q)
	}
	for _, old := range valuesByKey(s.deadLetterUsers, q.ID, s.subscriptions) {
		sub := new(*old)
		sub.Push.DeadLetter = 0
		if s.SharedLevel() >= featureAwaitingSubscriptions {
			sub.Push.AwaitedDeadLetter = q.Name
		}
		topic, _ := sortedmap.Get(s.topics, sub.Topic)
		s.replaceSubscription(topic, old, sub)
	}
	s.endShares(q.Owner, q.Name, false)
	s.changed()
	return Result{Queue: s.dropQueue(q)}
}

// dropQueue replaces a queue with a tombstone and creates tasks to drop its shards. It returns the deleted queue with the version of
// those tasks.
func (s *State) dropQueue(q *api.Queue) *api.Queue {
	deleted := *q
	deleted.Version++
	s.remove(q)
	sortedmap.Set(s.tombstones, q.ID, &Tombstone{Queue: q.ID, Owner: q.Owner, Name: q.Name, Deleted: s.nowTime(), Shards: len(q.Shards)})
	s.recordDeletion(&api.DeletedResource{ID: q.ID, Account: q.Owner, Queue: q.Name})
	for _, shard := range q.Shards {
		sortedmap.Set(s.tasks, shard.ID, task{Kind: DropShard, Set: shard.Set, Version: deleted.Version})
	}
	return &deleted
}
