package api

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"uuid"
)

// NodeID is the number of one server process. It is also its raft id in every set it holds a replica of.
// Numbers start at 1 and are never reused.
type NodeID uint64

// SetID is the number of a set (one raft group). Set 0 is the controller; data sets start at 1.
// Twelve bits are used, because the number is part of every message id.
type SetID uint16

// ControllerSet is the set that replicates the metadata.
const ControllerSet SetID = 0

// MaxSetID is the largest set number: the message id has 12 bits for it.
const MaxSetID SetID = 1<<12 - 1

// QueueID is the number of one incarnation of a queue. A queue that is deleted and created again under
// the same name has another QueueID, so nothing of the old one can appear in the new one.
type QueueID uint64

// String returns the form used in API responses: "queue-" and eight or more base-36 digits.
func (q QueueID) String() string {
	return fmt.Sprintf("queue-%08s", strconv.FormatUint(uint64(q), 36))
}

// ShardID is the number of one shard of one queue: queue id (57 bits) and ordinal of the shard (7 bits).
type ShardID uint64

// MaxShards is the maximum number of shards of one queue: the receipt handle has 7 bits for the ordinal.
const MaxShards = 1 << 7

// Shard returns the id of the queue's shard with this ordinal, which must be below MaxShards.
func (q QueueID) Shard(ordinal uint8) ShardID {
	return ShardID(uint64(q)<<7 | uint64(ordinal&(MaxShards-1)))
}

// Queue is the queue the shard belongs to.
func (s ShardID) Queue() QueueID { return QueueID(s >> 7) }

// Ordinal is the shard's number within its queue.
func (s ShardID) Ordinal() uint8 { return uint8(s & (MaxShards - 1)) }

// MsgID identifies a message permanently, by the place where it was first stored.
//
//	 63        52 51                          12 11         0
//	+------------+------------------------------+------------+
//	| set (12)   | raft index (40)              | slot (12)  |
//	+------------+------------------------------+------------+
//
// The id stays with the message when it moves to another queue or set.
type MsgID uint64

// MaxSlots is how many messages one raft entry can carry.
const MaxSlots = 1 << 12

// MaxIndex is the largest raft index a message id can hold.
const MaxIndex = 1<<40 - 1

// NewMsgID makes the id of the message in the given slot of the given raft entry.
func NewMsgID(set SetID, index uint64, slot uint16) MsgID {
	return MsgID(uint64(set&MaxSetID)<<52 | (index&MaxIndex)<<12 | uint64(slot)&(MaxSlots-1))
}

// Set is the set in which the message was first stored.
func (m MsgID) Set() SetID { return SetID(m >> 52) }

// Index is the raft index under which the message was first stored.
func (m MsgID) Index() uint64 { return uint64(m>>12) & MaxIndex }

// Slot is the message's place in its raft entry.
func (m MsgID) Slot() uint16 { return uint16(m & (MaxSlots - 1)) }

// String is the decimal form used in JSON.
func (m MsgID) String() string { return strconv.FormatUint(uint64(m), 10) }

// uuidPrefix begins the UUID of a message without an IDSalt. It is "cmqmsg" in ASCII.
const uuidPrefix = 0x636d716d7367 << 16

// UUID returns the id in the form that SQS clients see; some of them require a UUID. The salt of an id never changes, so the UUID
// stays the same in a dead-letter queue, after a restore and at the other site.
func (m MsgID) UUID(salt IDSalt) string {
	if salt == 0 {
		return FormatUUID(uuidPrefix, uint64(m))
	}
	return FormatUUID(salt.prefix(saltedMessage), uint64(m))
}

// topicUUIDPrefix is "cmqpub" in ASCII.
const topicUUIDPrefix = 0x636d71707562 << 16

// TopicUUID returns the id in the form that SNS clients see. As at AWS, it differs from the id that the message has in a queue.
func (m MsgID) TopicUUID(salt IDSalt) string {
	if salt == 0 {
		return FormatUUID(topicUUIDPrefix, uint64(m))
	}
	return FormatUUID(salt.prefix(saltedPublication), uint64(m))
}

// FormatUUID returns a UUID of version 4 that has the high 48 bits of prefix at its start, and all of id in its last 18 digits:
//
//	PPPPPPPP-PPPP-40II-80II-IIIIIIIIIIII
func FormatUUID(prefix, id uint64) string { return newUUID(prefix, id).String() }

func newUUID(prefix, id uint64) (raw uuid.UUID) {
	binary.BigEndian.PutUint64(raw[:8], prefix)
	binary.BigEndian.PutUint64(raw[8:], id)
	raw[6], raw[7], raw[8] = 0x40, raw[8], 0x80
	return raw
}

const uuidLength = 36

// ParseMsgID reads a message id in the form of String, UUID, TopicUUID or Message.UUID.
func ParseMsgID(text string) (id MsgID, ok bool) {
	if len(text) != uuidLength {
		n, err := strconv.ParseUint(text, 10, 64)
		return MsgID(n), err == nil
	}
	n, err := strconv.ParseUint(text[16:18]+text[21:23]+text[24:], 16, 64)
	id, text = MsgID(n), strings.ToLower(text)
	kind, salt, tag := splitUUID(text)
	if kind == saltedCopy {
		return id, err == nil && text == salt.copyUUID(id, tag)
	}
	return id, err == nil && (text == id.UUID(salt) || text == id.TopicUUID(salt) || text == id.copyUUID(0, text[2:8]+text[9:13]))
}

// Handle is a receipt handle: proof of one delivery of one message.
//
//	 63  62          56 55                                   0
//	+---+--------------+--------------------------------------+
//	| 0 | ordinal (7)  | receipt counter of the shard (56)    |
//	+---+--------------+--------------------------------------+
//
// The counter is replicated with the shard and only grows, so a handle is unique across raft terms and relocations. The counter
// starts at 1 in every shard, so the state machine's handles are unique only within one queue. Outward makes them unique in the
// cluster.
type Handle uint64

// counterMask selects the counter's bits in a handle.
const counterMask = 1<<56 - 1

// NewHandle makes the handle of the delivery with this counter value.
func NewHandle(ordinal uint8, counter uint64) Handle {
	return Handle(uint64(ordinal&(MaxShards-1))<<56 | counter&counterMask)
}

// Outward converts a handle to the form that clients and other nodes see, by adding an offset that differs for each queue. So a
// handle of another queue, or of a deleted queue with the same name, matches no delivery, even if that queue's internal counter had
// the same value.
func (h Handle) Outward(q QueueID) Handle { return h.addToCounter(q.firstCounter()) }

// Inward converts a handle to the form that the queue's shards use. It is the inverse of Outward.
func (h Handle) Inward(q QueueID) Handle { return h.addToCounter(-q.firstCounter()) }

// addToCounter adds to the counter, modulo 2^56, and keeps the ordinal.
func (h Handle) addToCounter(by uint64) Handle {
	return h&^counterMask | Handle((uint64(h)+by)&counterMask)
}

const goldenRatio = 0x9e3779b97f4a7c15 // its fractional part, times 2^64

// firstCounter returns the queue's offset for Outward. It uses Fibonacci hashing: multiples of the golden ratio are spread so evenly
// that the offsets of the first million queues are at least 2^33 away from each other and from 0, which is not a valid handle.
func (q QueueID) firstCounter() uint64 {
	return uint64(q) * goldenRatio >> 8
}

// Ordinal returns the ordinal of the shard that issued the handle.
func (h Handle) Ordinal() uint8 { return uint8(h>>56) & (MaxShards - 1) }

// String is the decimal form used in JSON.
func (h Handle) String() string { return strconv.FormatUint(uint64(h), 10) }

// IDCountBits is the number of low bits of a QueueID that count upwards. The higher bits name the counter.
const IDCountBits = 32

// SameCounter reports whether two ids come from one counter, so that no later id lies between them.
func (q QueueID) SameCounter(other QueueID) bool { return q>>IDCountBits == other>>IDCountBits }
