package meta

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// Format of a snapshot. The encoding depends only on the state, so equal states have equal snapshots.
//
//	offset  size
//	     0     4  magic "CMQI", little endian
//	     4     1  version: 5 at feature level 1, otherwise 6
//	     5        feature level*, wall-clock offset*
//	              cluster id, limits, table version, next id, id ranges*, time, sum
//	              then these tables, each as a count and the entries in ascending key order:
//	              nodes | sets | access keys | queues | topics | subscriptions | ledgers* | tombstones | tasks
//	              and, in version 6 only:
//	              quotas, by node | key histories | encryption keys, by node | node states
//	              membership of each set | the pending set | aborted sets
//	              permissions revision | accounts | users | policies | shares
//	              alarm rules | channels | silences | alarms | alarm events
//	              relocations in progress | ended relocations | sites | global sync state
//	   n-4     4  CRC32C of everything before it, little endian
//
// Fields marked * exist only in version 6. From feature level 3 on, a key history ends with the key's ended console sessions, the
// global sync state ends with the revocation records, and the signing key, the former certificates and the former names follow it.
// Level 4 adds the start of sequence numbers, and level 5 the backups, the replication factor, the lost sets and keyDetails.
const (
	snapshotMagic   = 0x49514d43 // "CMQI"
	firstVersion    = 5
	snapshotVersion = 6
)

// Encode returns a snapshot of the whole state.
func (t *tables) Encode() []byte {
	b := binary.LittleEndian.AppendUint32(nil, snapshotMagic)
	if t.level == api.FirstLevel {
		b = append(b, firstVersion)
	} else {
		b = binary.AppendVarint(binary.AppendUvarint(append(b, snapshotVersion), uint64(t.level)), t.clockOffset)
	}
	f := newWriteForm(b)
	f.level = t.level
	t.fields(f)
	return codec.AppendChecksum(f.Out, 0)
}

// Digest returns the SHA-256 of the snapshot, which is equal only for equal states.
func (t *tables) Digest() [32]byte { return sha256.Sum256(t.Encode()) }

// DecodeState reads what Encode wrote. Errors wrap ErrFormat and mean that the data is damaged or has an unknown version.
func DecodeState(data []byte) (*State, error) {
	if len(data) < 9 || binary.LittleEndian.Uint32(data) != snapshotMagic {
		return nil, fmt.Errorf("%w: %d bytes are not a snapshot of the cluster's metadata", ErrFormat, len(data))
	}
	if data[4] != firstVersion && data[4] != snapshotVersion {
		return nil, fmt.Errorf("%w: the metadata snapshot has format version %d, but this program knows versions up to %d", ErrFormat, data[4], snapshotVersion)
	}
	body, sum := data[:len(data)-4], binary.LittleEndian.Uint32(data[len(data)-4:])
	if got := codec.Checksum(body); got != sum {
		return nil, fmt.Errorf("%w: the computed checksum of the metadata snapshot is %08x, but the stored checksum is %08x", ErrFormat, got, sum)
	}
	s, f := New(), newReadForm(body[5:])
	if data[4] == snapshotVersion {
		level(f, &s.level)
		signed(f, &s.clockOffset)
	}
	s.decoding = true
	s.fields(f)
	s.decoding = false
	if err := f.end(); err != nil {
		return nil, err
	}
	return s, nil
}

// fields encodes or decodes all tables. When decoding, it also checks that the tables are consistent and builds the derived indexes.
func (t *tables) fields(f *form) {
	unsigned(f, &t.cluster)
	intField(f, &t.maxQueues)
	intField(f, &t.maxSources)
	intField(f, &t.maxTopics)
	intField(f, &t.maxSubscriptions)
	unsigned(f, &t.version)
	unsigned(f, &t.nextQueue)
	if t.level >= featureUsers {
		t.idRangeFields(f)
	}
	signed(f, &t.now)
	unsigned(f, &t.sum)
	tree(f, "nodes", t.nodes, func(id *api.NodeID, n **api.Node) {
		node(f, allocOnRead(f, n))
		*id = (*n).ID
	})
	tree(f, "sets", t.sets, func(id *api.SetID, s **api.Set) {
		set(f, allocOnRead(f, s))
		*id = (*s).ID
	})
	tree(f, "keys", t.keys, func(id *string, k **api.AccessKey) {
		accessKey(f, allocOnRead(f, k))
		if t.level > api.FirstLevel {
			text(f, &(*k).User)
			signed(f, &(*k).Expires)
		}
		if t.level >= featureTrustRulesInMetadata {
			optionalTrust(f, *k)
		}
		if t.level >= featureKeyDetailsInMetadata {
			keyDetails(f, *k)
		}
		*id = (*k).ID
	})
	tree(f, "queues", t.queues, func(id *api.QueueID, q **api.Queue) {
		queue(f, allocOnRead(f, q))
		if t.level > api.FirstLevel {
			text(f, &(*q).Creator)
			layout(f, *q)
			sitePolicy(f, &(*q).Attributes.Site)
		}
		if t.level >= featureRetiredDiscards && codec.Optional(&f.Form, &(*q).Placement.Discards) {
			discards(f, (*q).Placement.Discards)
		}
		*id = (*q).ID
		if f.readingOK() {
			f.loadQueue(t, *q)
		}
	})
	tree(f, "topics", t.topics, func(id *api.TopicID, one **api.Topic) {
		topic(f, allocOnRead(f, one))
		if t.level > api.FirstLevel {
			text(f, &(*one).Creator)
			placement(f, &(*one).Placed)
			sitePolicy(f, &(*one).Site)
		}
		*id = (*one).ID
		if f.readingOK() {
			f.loadTopic(t, *one)
		}
	})
	tree(f, "subscriptions", t.subscriptions, func(id *api.SubscriptionID, s **api.Subscription) {
		subscription(f, allocOnRead(f, s))
		*id = (*s).ID
		if f.readingOK() {
			f.loadSubscription(t, *s)
		}
	})
	if t.level >= featureUsageMetering {
		for i := range codec.List(&f.Form, &t.ledgers, 8) {
			queue(f, allocOnRead(f, &t.ledgers[i]))
		}
		t.deletionRecords.Fields(&f.Form)
		t.auditRecords.Fields(&f.Form)
		text(f, &t.lastAuditHash)
	}
	tree(f, "tombstones", t.tombstones, func(id *api.QueueID, g **Tombstone) {
		tombstone(f, allocOnRead(f, g))
		*id = (*g).Queue
	})
	tree(f, "tasks", t.tasks, func(shard *api.ShardID, pending *task) {
		unsigned(f, shard)
		unsigned(f, &pending.Kind)
		setID(f, &pending.Set)
		unsigned(f, &pending.Version)
		if f.readingOK() {
			f.loadTask(t, *shard, *pending)
		}
	})
	if t.level > api.FirstLevel {
		tree(f, "quotas", t.quotas, func(id *api.NodeID, q **Quotas) {
			unsigned(f, id)
			quotas(f, allocOnRead(f, q))
		})
		tree(f, "histories of keys", t.histories, func(id *string, h **KeyHistory) {
			text(f, id)
			optionalTimestamp(f, &allocOnRead(f, h).Created)
			optionalTimestamp(f, &(*h).Used)
			if t.level >= featureSessionRevocation {
				endedSessions(f, &(*h).Sessions)
			}
		})
		tree(f, "encryption keys", t.encryptionKeys, func(id *api.NodeID, fingerprints *[]string) {
			unsigned(f, id)
			texts(f, fingerprints)
		})
		tree(f, "states of nodes", t.states, func(id *api.NodeID, s **NodeState) {
			unsigned(f, id)
			nodeState(f, allocOnRead(f, s))
			if t.level >= featureNodeStorage {
				nodeStorage(f, &(*s).Storage)
			}
		})
		sortedmap.Scan(t.sets, func(_ api.SetID, s *api.Set) bool {
			members(f, s)
			return true
		})
		t.pendingSetFields(f)
		t.permissionsFields(f)
		t.alarms.fields(f)
		t.relocationFields(f)
		sites(f, &t.sites)
		t.globalSyncFields(f)
	}
	if t.level >= featureSNSInMetadata {
		t.signingKeyFields(f)
	}
	if t.level >= featureAuditDetails {
		t.formerNameFields(f)
	}
	if t.level >= featureSequenceNumbersInMetadata {
		signed(f, &t.numbersFrom)
	}
	if t.level >= featureBackupAge {
		t.backups.fields(f)
	}
	if t.level >= featureFiveReplicas {
		intField(f, &t.replicationFactor)
	}
	if t.level >= featureLostSets {
		lostSets(f, &t.lostSets)
	}
	if t.level >= featureNearlyFullSets {
		codec.Uints(&f.Form, &t.nearlyFullSets)
	}
	if f.readingOK() {
		f.checkReferences(t)
	}
}

// readingOK reports whether the form is decoding and has had no error so far.
func (f *form) readingOK() bool { return !f.Writes && !f.Bad() }

// allocOnRead returns *v. When decoding, it allocates the value first.
func allocOnRead[T any](f *form, v **T) *T {
	if !f.Writes {
		*v = new(T)
	}
	return *v
}

// tree encodes or decodes a sorted map as a count followed by the entries. Decoding fails unless the keys ascend.
func tree[K cmp.Ordered, V any](f *form, name string, m *sortedmap.Map[K, V], entryFields func(*K, *V)) {
	n := uint64(sortedmap.Len(m))
	if f.Writes {
		unsigned(f, &n)
		sortedmap.Scan(m, func(k K, v V) bool {
			entryFields(&k, &v)
			return true
		})
		return
	}
	var last K
	for i := range f.Count(1) {
		var k K
		var v V
		entryFields(&k, &v)
		if f.Bad() {
			return
		}
		if i > 0 && cmp.Compare(k, last) <= 0 {
			f.fail("order of " + name)
			return
		}
		last = k
		sortedmap.Set(m, k, v)
	}
}

func tombstone(f *form, g *Tombstone) {
	unsigned(f, &g.Queue)
	unsigned(f, &g.Topic)
	text(f, &g.Owner)
	text(f, &g.Name)
	timestamp(f, &g.Deleted)
	shards := uint64(g.Shards)
	unsigned(f, &shards)
	if shards > api.MaxShards {
		f.Fail()
		shards = 0
	}
	if !f.Writes {
		g.Shards = int(shards)
	}
}

// loadQueue validates a decoded queue and adds it to the indexes. checkReferences later checks its dead-letter queue.
func (f *form) loadQueue(t *tables, q *api.Queue) {
	if q.ID == 0 || !t.isAllocated(q.ID) || !api.ValidQueueName(q.Name) || !validOwner(q.Owner) {
		f.fail("a queue has an invalid id, name or owner")
		return
	}
	if t.find(q.Owner, q.Name) != nil || len(q.ActiveShards()) == 0 || len(q.Shards) > api.MaxShards {
		f.fail("a queue has a duplicate name, no active shard or too many shards")
		return
	}
	for _, shard := range q.Shards {
		if _, ok := sortedmap.Get(t.sets, shard.Set); !ok || shard.ID.Queue() != q.ID {
			f.fail("a queue has a shard that is on an unknown set or belongs to another queue")
			return
		}
	}
	t.insert(q)
}

// loadTopic validates a decoded topic and adds it to the indexes.
func (f *form) loadTopic(t *tables, topic *api.Topic) {
	_, queue := sortedmap.Get(t.queues, api.QueueID(topic.ID))
	if topic.ID == 0 || !t.isAllocated(api.QueueID(topic.ID)) || queue || !api.ValidTopicName(topic.Name) || !validOwner(topic.Owner) {
		f.fail("a topic has an invalid id, name or owner")
		return
	}
	if _, ok := sortedmap.Get(t.sets, topic.Set); !ok || t.findTopic(topic.Owner, topic.Name) != nil {
		f.fail("a topic has a duplicate name or is on an unknown set")
		return
	}
	t.addTopic(topic)
}

// loadSubscription validates a decoded subscription and adds it to the indexes.
func (f *form) loadSubscription(t *tables, sub *api.Subscription) {
	_, queue := sortedmap.Get(t.queues, api.QueueID(sub.ID))
	_, other := sortedmap.Get(t.topics, api.TopicID(sub.ID))
	if sub.ID == 0 || !t.isAllocated(api.QueueID(sub.ID)) || queue || other || !api.ValidName(sub.Name) {
		f.fail("a subscription has an invalid id or name")
		return
	}
	topic, ok := sortedmap.Get(t.topics, sub.Topic)
	if !ok || topic.Owner != sub.Owner || t.findSubscription(sub.Topic, sub.Name) != nil {
		f.fail("a subscription has an unknown topic, the wrong owner or a duplicate name")
		return
	}
	t.addSubscription(topic, sub)
}

// loadTask checks that a decoded task refers to a known shard. A shard that is still to be dropped counts towards the load of its
// set.
func (f *form) loadTask(t *tables, shard api.ShardID, pending task) {
	place, ok := t.shard(shard)
	switch pending.Kind {
	case DropShard:
		if _, deleted := sortedmap.Get(t.tombstones, shard.Queue()); !deleted || ok {
			f.fail("a pending task would drop a shard that is not deleted")
		}
		t.addLoad(pending.Set, 1)
	case OpenShard, SetShard:
		if !ok || place != pending.Set {
			f.fail("a pending task refers to an unknown shard or to the wrong set")
		}
	default:
		f.fail("a pending task has an unknown kind")
	}
}

// shard returns the set that holds a shard of an existing queue, topic or subscription.
func (t *tables) shard(shard api.ShardID) (api.SetID, bool) {
	if sub, ok := sortedmap.Get(t.subscriptions, api.SubscriptionID(shard.Queue())); ok && sub.ID.Shard() == shard {
		topic, _ := sortedmap.Get(t.topics, sub.Topic)
		return topic.Set, true
	}
	if topic := t.TopicOfHistory(shard); topic != nil {
		return topic.Set, true
	}
	if q := t.byID(shard.Queue()); q != nil {
		if i := slices.IndexFunc(q.Shards, func(s api.Shard) bool { return s.ID == shard }); i >= 0 {
			return q.Shards[i].Set, true
		}
	}
	return 0, false
}

// checkReferences runs the checks that need all tables to be decoded.
func (f *form) checkReferences(t *tables) {
	sortedmap.Scan(t.queues, func(_ api.QueueID, q *api.Queue) bool {
		if dlq := q.Attributes.DeadLetter.Queue; dlq != 0 {
			if _, ok := sortedmap.Get(t.queues, dlq); !ok {
				f.fail("the dead-letter queue of a queue does not exist")
			}
		}
		return !f.Bad()
	})
	sortedmap.Scan(t.subscriptions, func(_ api.SubscriptionID, sub *api.Subscription) bool {
		if dlq := sub.Push.DeadLetter; dlq != 0 {
			if _, ok := sortedmap.Get(t.queues, dlq); !ok {
				f.fail("the dead-letter queue of a subscription does not exist")
			}
		}
		return !f.Bad()
	})
	left := 0
	sortedmap.Scan(t.tombstones, func(_ api.QueueID, g *Tombstone) bool {
		left += g.Shards
		return true
	})
	sortedmap.Scan(t.tasks, func(_ api.ShardID, pending task) bool {
		if pending.Kind == DropShard {
			left--
		}
		return true
	})
	if left != 0 {
		f.fail("shards of deleted queues")
	}
}
