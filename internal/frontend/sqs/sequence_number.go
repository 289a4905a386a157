package sqs

import (
	"encoding/binary"
	"fmt"
	"math/big"

	"github.com/opencmq/cmq/internal/api"
)

// numbering has the properties of a FIFO queue on which its sequence numbers depend. They never change.
type numbering struct {
	shards uint8
	short  bool // see api.QueueAttributes.ShortNumbers
}

func numberingOf(q *api.Queue) numbering {
	return numbering{shards: uint8(len(q.Shards)), short: q.Attributes.ShortNumbers}
}

// arrival has the facts about a stored message that its send, a duplicate of that send and every receive all return.
type arrival struct {
	id       api.MsgID
	shard    uint8  // ordinal
	position uint64 // in the lane of the group
	order    uint64 // see api.Message.Order
}

// sequenceNumber returns the SequenceNumber of a message. Each of its three forms has a fixed length, and is above the
// shorter forms as a number. Clients store the numbers, so a form must never change.
//
// For a message that was stored before every node could tell the order, the number is 10^20 plus the position.
// That is lower than the queue's later numbers, also as text.
func (c call) sequenceNumber(n numbering, a arrival) string {
	switch {
	case a.order == 0:
		return fmt.Sprintf("1%020d", a.position)
	case !n.short && c.Backend().LongSequenceNumbers():
		return a.longNumber()
	}
	return a.shortNumber(n.shards)
}

// numbersPerOrder is how many short numbers each order has. 10^27 + 2^64 * numbersPerOrder still has 28 digits.
const numbersPerOrder = 487_000_000

// shortNumber returns a number of 28 digits, which is the most that the type decimal of .NET always holds.
//
// The order makes it rise within a group. Messages of two groups have the same order if they get the same position in
// the same millisecond. So each shard has a range of its own for each order, in which a remainder of the id chooses the
// number. Two ids have the same remainder only if they are a multiple of the range apart: at least 118,000 log entries
// with one shard, and 900 with the most shards. The range is odd, because many ids are multiples of api.MaxSlots.
func (a arrival) shortNumber(shards uint8) string {
	perShard := (numbersPerOrder/uint64(shards) - 2) | 1
	offset := uint64(a.shard)*perShard + uint64(a.id)%perShard
	number := new(big.Int).SetUint64(a.order)
	number.Mul(number, big.NewInt(numbersPerOrder))
	number.Add(number, new(big.Int).SetUint64(offset))
	return number.Add(number, lowestShortNumber).String()
}

// longNumber returns the 39 digits of release 0.4.0, which hold the order and the whole id.
func (a arrival) longNumber() string {
	bytes := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, a.order), uint64(a.id))
	number := new(big.Int).SetBytes(bytes)
	return number.Add(number, lowestLongNumber).String()
}

// These give the numbers their length even if a test has set the clock far back.
var (
	lowestShortNumber = new(big.Int).Exp(big.NewInt(10), big.NewInt(27), nil)
	lowestLongNumber  = new(big.Int).Exp(big.NewInt(10), big.NewInt(38), nil)
)
