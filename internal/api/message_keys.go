package api

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math/bits"
	"slices"
	"strings"
)

// MessageKeys are the values with which a sender controls the order and the deduplication of a message. They are stored in the
// message's MessageAttributes, so they follow it into other queues.
type MessageKeys struct {
	GroupID  string
	DedupID  string
	Priority Priority
	// DedupScope is the account that has published the message with a DedupID to a topic of another account, or "".
	// Equal ids in different scopes are not duplicates. The router sets it, and no client sees it.
	DedupScope string `json:",omitempty"`
}

// MaxKeyLength is the maximum length of a group id and of a deduplication id.
const MaxKeyLength = 128

// ValidKey reports whether a text may be a group id or a deduplication id: 1 to MaxKeyLength ASCII letters, digits and punctuation.
func ValidKey(key string) bool {
	return key != "" && len(key) <= MaxKeyLength && !strings.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r > '~' })
}

// Check validates the keys that a client has sent. Empty ids are valid.
func (k MessageKeys) Check() *Error {
	switch {
	case k.GroupID != "" && !ValidKey(k.GroupID):
		return ErrGroupID
	case k.DedupID != "" && !ValidKey(k.DedupID):
		return ErrDedupID
	case k.Priority >= Priorities:
		return ErrPriority
	}
	return nil
}

// ContentDedupID returns the deduplication id of a message in a queue that deduplicates by content.
func ContentDedupID(body []byte) string {
	sum := sha256.Sum256(body)
	return hex.EncodeToString(sum[:])
}

// Keys returns MessageAttributes.MessageKeys.
func (p PackedAttributes) Keys() MessageKeys {
	s := p.scan()
	return MessageKeys{
		GroupID: string(s.group), DedupID: string(s.dedup), Priority: s.priority, DedupScope: string(s.scope),
	}
}

// WithKeys returns the attributes with these keys in place of the keys that they have.
func (p PackedAttributes) WithKeys(keys MessageKeys) PackedAttributes {
	if keys == p.Keys() {
		return p
	}
	m := p.Unpack()
	m.MessageKeys = keys
	return m.Pack()
}

// HasDedupID reports whether the message has a deduplication id. It does not allocate.
func (p PackedAttributes) HasDedupID() bool { return len(p.scan().dedup) > 0 }

// allHaveDedupIDs reports whether the list is not empty, and all its messages have a deduplication id.
func allHaveDedupIDs(list []PackedAttributes) bool {
	return len(list) > 0 && !slices.ContainsFunc(list, func(p PackedAttributes) bool { return len(p.scan().dedup) == 0 })
}

// Priority is the priority of a message. The numbers are stored and must not change.
type Priority uint8

// The priorities. While all have messages, urgent, high, normal and low get 8, 4, 2 and 1 of every 15 deliveries.
const (
	PriorityNormal Priority = iota
	PriorityLow
	PriorityHigh
	PriorityUrgent

	Priorities = 4 // their number
)

// PrioritySlots is the length of the cycle in which the priorities take turns.
const PrioritySlots = 15

// PriorityOfSlot returns the priority that has a slot of the cycle, from 1 to PrioritySlots. The number of trailing zero bits is 0 for 8
// slots, 1 for 4, 2 for 2 and 3 for 1 slot, which gives the weights of the priorities and spreads their slots evenly.
func PriorityOfSlot(slot uint8) Priority {
	return [...]Priority{PriorityUrgent, PriorityHigh, PriorityNormal, PriorityLow}[bits.TrailingZeros8(slot)]
}

// PrioritySet has one bit for each priority.
type PrioritySet uint8

// With returns the set with p added.
func (s PrioritySet) With(p Priority) PrioritySet { return s | 1<<p }

// Has reports whether p is in the set.
func (s PrioritySet) Has(p Priority) bool { return s>>p&1 != 0 }

// Schedule holds the options of a receive that decide which group is served. A router sets them. They
// are in the operation because a mirror, whose set may have another level, must apply it by the same rules.
type Schedule struct {
	// RetriesFirst gives half of the deliveries to groups that wait only for a retry, if there are any.
	RetriesFirst bool
	// Prefer holds the priority whose turn it is among all shards of the queue, or is empty. It is served while it has messages.
	Prefer PrioritySet
	// Fairness is set by the leader instead of a router, for a shard that has groups and is not FIFO.
	Fairness Fairness `json:",omitempty"`
}

// Fairness selects the rules of fair share. With the zero value, all messages in flight count, and the messages without
// a group id are one group. The numbers are stored and must not change.
type Fairness uint8

const (
	// QueueFairness does not count the messages in the pause of a Backoff. The messages without a group id get at least
	// a quarter of their priority's deliveries.
	QueueFairness Fairness = 1 + iota
	// SubscriptionFairness gives them the same quarter, but counts waiting retries, because failed attempts slow down
	// the deliveries to all groups. For the same reason, the leader logs the zero value instead while the messages
	// without a group id fail.
	SubscriptionFairness
)

var priorityNames = [Priorities]string{"normal", "low", "high", "urgent"}

// String returns the name that clients use for the priority.
func (p Priority) String() string { return priorityNames[p%Priorities] }

// ParsePriority returns the priority with this name, or ErrPriority. The empty name means PriorityNormal.
func ParsePriority(name string) (Priority, *Error) {
	i := slices.Index(priorityNames[:], name)
	if i < 0 && name != "" {
		return PriorityNormal, ErrPriority
	}
	return Priority(max(i, 0)), nil
}

// MarshalText implements encoding.TextMarshaler.
func (p Priority) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *Priority) UnmarshalText(name []byte) error {
	parsed, err := ParsePriority(string(name))
	if err != nil {
		return err
	}
	*p = parsed
	return nil
}

// KeyHashes is the form of a message's keys in a log operation and in the replicated state. The hash functions are part of the
// format.
type KeyHashes struct {
	Group GroupKey
	Dedup DedupHash // zero: the message has no deduplication id
}

// GroupKey identifies a group at one priority. Two group ids with the same hash form one group, which keeps the order of both. The
// zero value is the key of a message that has no group id and the normal priority.
//
//	bits 0 and 1  the priority
//	bit 2         set in the key of a lane that several groups share
//	bits 3 to 63  the hash of the group id; 0: the message has no group id
//
// For the lanes of replayed messages, see ForReplay.
type GroupKey uint64

const (
	sharedBit = 1 << 2
	hashShift = 3
)

// NewGroupKey returns the key of a group id, which may be empty.
func NewGroupKey[T ~string | ~[]byte](groupID T, p Priority) GroupKey {
	if len(groupID) == 0 {
		return GroupKey(p)
	}
	sum := sha256.Sum256([]byte(groupID))
	return GroupKey(max(binary.LittleEndian.Uint64(sum[:])>>hashShift, 1)<<hashShift | uint64(p))
}

// Priority returns the priority of the key's messages.
func (k GroupKey) Priority() Priority { return Priority(k % Priorities) }

// WithoutPriority returns the key of the same group at the normal priority.
func (k GroupKey) WithoutPriority() GroupKey { return k - k%Priorities }

// Hash returns the hash of the group id, or 0 if the key has no group id.
func (k GroupKey) Hash() uint64 { return uint64(k) >> hashShift }

// OfGroup reports whether the messages of a lane with this key are treated as a group.
func (k GroupKey) OfGroup() bool { return k.Hash() != 0 && k != GroupKey(0).ForReplay() }

// Shared reports whether the key of a lane is a result of SharedKey.
func (k GroupKey) Shared() bool { return k&sharedBit != 0 && !k.Replayed() }

// Combinable returns the key with a mark, by which an operation tells a shard that memory is short. The mark is the bit
// of Shared, which the key of a message never has. A key without a group id gets no mark.
func (k GroupKey) Combinable() GroupKey {
	if k.Hash() == 0 {
		return k
	}
	return k | sharedBit
}

// CutCombinable removes the mark of Combinable from the key of a message, and reports whether the key had it.
func (k GroupKey) CutCombinable() (key GroupKey, marked bool) {
	return k &^ sharedBit, k&sharedBit != 0
}

// SharedKey returns the key of the lane that the group shares with others, if there are 2^bits such lanes for each priority. It uses
// the high bits of the hash, because the low bits choose the shard.
func (k GroupKey) SharedKey(bits uint8) GroupKey {
	return (k>>(64-bits)+1)<<hashShift | sharedBit | k%Priorities
}

// DedupHash is the hash of a deduplication id.
type DedupHash [2]uint64

// NewDedupHash returns the hash of an id. Only the empty id has the hash zero.
func NewDedupHash[T ~string | ~[]byte](id T) DedupHash {
	if len(id) == 0 {
		return DedupHash{}
	}
	sum := sha256.Sum256([]byte(id))
	return DedupHash{binary.LittleEndian.Uint64(sum[:]), binary.LittleEndian.Uint64(sum[8:]) | 1}
}

// Hashes returns the hashes of the keys.
func (p PackedAttributes) Hashes() KeyHashes {
	s := p.scan()
	id := s.dedup
	if len(id) > 0 && len(s.scope) > 0 {
		id = slices.Concat(s.scope, []byte{' '}, id) // no id has a space
	}
	return KeyHashes{NewGroupKey(s.group, s.priority), NewDedupHash(id)}
}
