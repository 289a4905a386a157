package meta

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// GlobalRecord is one item of the global metadata, which both linked sites share. The location of shards is not part of it, because
// each site places shards on its own sets.
type GlobalRecord struct {
	// Value is a *api.Account, *api.User, *api.Policy, *api.AccessKey, *api.Queue, *api.Topic, *api.Subscription, *api.Sharing, *Counter
	// or *api.SigningKey.
	Value   any
	Topic   string // for a subscription, the name of its topic, which is an input to the encryption of its secret
	Deleted bool   // the receiver must delete the record
}

// The kinds of global records. Each kind comes after the kinds that it depends on. The numbers are stored in the log.
const (
	recordAccount byte = iota + 1
	recordUser
	recordPolicy
	recordKey
	recordQueue
	recordTopic
	recordSubscription
	recordShare
	recordCounter
	recordSigningKey  // from featureSNS on
	recordTrustRule   // replaces recordKey in the encoding of a rule, but not in its Key
	recordDetailedKey // likewise, for a key or rule for which hasDetails is true
	recordSubject     // only in revocation records; see blocks.go
)

// Key returns the record's unique key. Keys sort each record after the kinds of records that it depends on.
func (x GlobalRecord) Key() string {
	named := func(kind byte, name string) string { return string(rune(kind)) + name }
	numbered := func(kind byte, id uint64) string { return string(binary.BigEndian.AppendUint64([]byte{kind}, id)) }
	switch v := x.Value.(type) {
	case *api.Account:
		return named(recordAccount, v.Number)
	case *api.User:
		return named(recordUser, v.Number)
	case *api.Policy:
		return named(recordPolicy, nameKey(v.Account, v.Name))
	case *api.AccessKey:
		return named(recordKey, v.ID)
	case *api.Queue:
		return numbered(recordQueue, uint64(v.ID))
	case *api.Topic:
		return numbered(recordTopic, uint64(v.ID))
	case *api.Subscription:
		return numbered(recordSubscription, uint64(v.ID))
	case *api.Sharing:
		return named(recordShare, shareKey(v.With, v.Topic, v.As))
	case *Counter:
		return numbered(recordCounter, uint64(v.Next>>countBits))
	case *api.SigningKey:
		return named(recordSigningKey, "")
	}
	panic(fmt.Sprintf("BUG: %T is not a global record", x.Value))
}

// ID returns the id of a queue, topic or subscription, or 0 for any other record.
func (x GlobalRecord) ID() api.QueueID {
	switch v := x.Value.(type) {
	case *api.Queue:
		return v.ID
	case *api.Topic:
		return api.QueueID(v.ID)
	case *api.Subscription:
		return api.QueueID(v.ID)
	}
	return 0
}

// CanonicalBytes returns an encoding that is equal at both sites if they agree on the record.
func (x GlobalRecord) CanonicalBytes() []byte {
	f := newWriteForm(nil)
	x.canonicalFields(f)
	return f.Out
}

// canonicalFields encodes or decodes the record without its placement, because each site counts relocations separately. It returns
// the placement of a queue or topic, and nil for other records.
func (x *GlobalRecord) canonicalFields(f *form) (placed *api.Placement) {
	var kind byte
	if f.Writes {
		kind = x.Key()[0]
	}
	if k, isKey := x.Value.(*api.AccessKey); isKey && hasDetails(k) {
		kind = recordDetailedKey
	} else if isKey && k.IsRule() {
		kind = recordTrustRule
	}
	unsigned(f, &kind)
	switch kind {
	case recordAccount:
		account(f, valueOf[api.Account](f, x))
	case recordUser:
		user(f, valueOf[api.User](f, x))
	case recordPolicy:
		policy(f, valueOf[api.Policy](f, x))
	case recordKey, recordTrustRule, recordDetailedKey:
		k := valueOf[api.AccessKey](f, x)
		accessKey(f, k)
		text(f, &k.User)
		signed(f, &k.Expires)
		if kind == recordTrustRule {
			trust(f, &k.Trust)
		}
		if kind == recordDetailedKey {
			optionalTrust(f, k)
			keyDetails(f, k)
		}
	case recordQueue:
		q := valueOf[api.Queue](f, x)
		queueRecord(f, q)
		return &q.Placement
	case recordTopic:
		t := valueOf[api.Topic](f, x)
		topicRecord(f, t)
		return &t.Placed
	case recordSubscription:
		subscription(f, valueOf[api.Subscription](f, x))
		text(f, &x.Topic)
	case recordShare:
		share(f, valueOf[api.Sharing](f, x))
	case recordCounter:
		valueOf[Counter](f, x).fields(f)
	case recordSigningKey:
		signingKey(f, valueOf[api.SigningKey](f, x))
	default:
		f.fail("kind of a global record")
	}
	return nil
}

// valueOf returns the record's value. When decoding, it allocates the value first.
func valueOf[T any](f *form, x *GlobalRecord) *T {
	if !f.Writes {
		x.Value = new(T)
	}
	return x.Value.(*T)
}

func queueRecord(f *form, q *api.Queue) {
	unsigned(f, &q.ID)
	names(f, &q.Name, &q.Owner, &q.Creator)
	attributes(f, &q.Attributes)
	sitePolicy(f, &q.Attributes.Site)
	unsigned(f, &q.Version)
	timestamp(f, &q.Created)
	timestamp(f, &q.Modified)
	for i := range codec.List(&f.Form, &q.Shards, 2) {
		unsigned(f, &q.Shards[i].ID)
		f.Bool(&q.Shards[i].Sealed)
	}
}

func topicRecord(f *form, t *api.Topic) {
	if f.Writes {
		t = new(*t)
		t.Set = 0
	}
	topic(f, t)
	text(f, &t.Creator)
	sitePolicy(f, &t.Site)
}

func globalRecords(f *form, list *[]GlobalRecord) {
	for i := range codec.List(&f.Form, list, 4) {
		x := &(*list)[i]
		if placed := x.canonicalFields(f); placed != nil {
			unsigned(f, &placed.Relocations)
			unsigned(f, &placed.CounterFloor)
		}
		f.Bool(&x.Deleted)
	}
}

// EncodeGlobalRecords encodes a list of records for the other site.
func EncodeGlobalRecords(list []GlobalRecord) []byte {
	f := newWriteForm(nil)
	globalRecords(f, &list)
	return f.Out
}

// DecodeGlobalRecords reads what EncodeGlobalRecords wrote. Errors wrap ErrFormat.
func DecodeGlobalRecords(data []byte) (list []GlobalRecord, err error) {
	f := newReadForm(data)
	globalRecords(f, &list)
	return list, f.end()
}

// GlobalRecords returns all records that the other site must have too, ordered by key.
func (t *Table) GlobalRecords() []GlobalRecord { return t.globalRecordsNotIn(New().Table()) }

// ChangedGlobalRecords compares the global records with those of the table before. It returns the old and
// the new versions of those that may differ, each ordered by key. GlobalRevision must cover them.
func (t *Table) ChangedGlobalRecords(before *Table) (was, is []GlobalRecord) {
	return before.globalRecordsNotIn(t), t.globalRecordsNotIn(before)
}

// globalRecordsNotIn omits the records that the other table shares with t.
func (t *Table) globalRecordsNotIn(other *Table) (list []GlobalRecord) {
	list = appendChanged(list, t.accounts, other.accounts)
	list = appendChanged(list, t.users, other.users)
	list = appendChanged(list, t.policies, other.policies)
	keys := t.ChangedKeys(other)
	if !slices.Equal(t.localKeys, other.localKeys) {
		keys = sortedmap.Keys(t.keys)
	}
	for _, id := range keys {
		if k := t.Key(id); k != nil && !t.IsLocalKey(id) {
			list = append(list, GlobalRecord{Value: k})
		}
	}
	list = appendChanged(list, t.queues, other.queues)
	list = appendChanged(list, t.topics, other.topics)
	for _, id := range t.ChangedResources(other) {
		if sub, ok := sortedmap.Get(t.subscriptions, api.SubscriptionID(id)); ok {
			list = append(list, GlobalRecord{Value: sub, Topic: t.TopicByID(sub.Topic).Name})
		}
	}
	list = appendChanged(list, t.shares, other.shares)
	for _, n := range append([]api.QueueID{0}, sortedmap.Keys(t.idRanges)...) {
		list = append(list, GlobalRecord{Value: new(t.counter(n))})
	}
	if t.signingKey != nil {
		list = append(list, GlobalRecord{Value: t.signingKey})
	}
	return list
}

func appendChanged[K cmp.Ordered, T any](list []GlobalRecord, values, other *sortedmap.Map[K, *T]) []GlobalRecord {
	for _, key := range sortedmap.Changed(other, values) {
		if v, ok := sortedmap.Get(values, key); ok {
			list = append(list, GlobalRecord{Value: v})
		}
	}
	return list
}
