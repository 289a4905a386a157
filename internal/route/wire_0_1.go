package route

import (
	"encoding/binary"
	"math"
	"reflect"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/command"
)

// This file reads the requests that a node of release 0.9.0 sends while its table is below level 4, or while it has no
// metadata yet. Such a node reads an answer of any version. The file stays for one more release: delete it, with its
// test data, when no rolling upgrade starts from 0.9.0.
const (
	version01      = 6
	versionCompact = 7
	versionSQS     = 8
)

// isJoined is set in the kind of a call that is api.Joined.
const isJoined = 0x80

// decodeUntaggedRequest reads a request of version 7 or 8. Only version 8 has the last part:
//
//	version u8 | set | kind u8 | shard | epoch | caller | command.CallFields | command.Level3Fields
func decodeUntaggedRequest(f *codec.Form, version byte) (set api.SetID, req api.Request) {
	codec.Uint(f, &set)
	kind := f.Byte()
	req.Call = api.Kind(kind &^ isJoined).New()
	if req.Call == nil {
		return set, req
	}
	if kind&isJoined != 0 {
		joined := api.Joined(req.Call)
		if joined == nil {
			return set, api.Request{}
		}
		*joined = true
	}
	codec.Uint(f, &req.Shard)
	codec.Uint(f, &req.Epoch)
	f.Text((*string)(&req.By))
	command.CallFields(f, req.Call)
	if version == versionSQS {
		command.Level3Fields(f, req.Call)
	}
	return set, req
}

// Version 6 is the format of release 0.1.0. Every request contains the fields of all kinds of request. Numbers are
// varints (zigzag if signed) unless noted; fixed-size numbers are little endian:
//
//	request:  version u8 = 6 | kind u8 | set | shard | delay | max | lock | wait | time | attributes
//	          | version | from | base | number | handles | ids | bodies | payload | interval | origin | decisions | session
//	          | subscriber | publication | sources | shares | sizes | u8 undecided
//
//	attributes: heap | visibility | retention | rewind | dead letter: queue, policy, receives, age | in flight
//	            | transactions: u8 on, interval, queries
//	source:     queue | enqueued time | dequeue count
//	origin:     node | connection
//	share:      shard | from | base | number | places
//	session:    id, epoch, number, acked
//	subscriber: u8 = 0: none; else 1, topic, filter, texts tags, texts keys, u8 forward
//	publication: u8 = 0: none; else 1, texts tags, text routing key
//	decision:   id u64 | u8 commit
//	time:       i64 Unix milliseconds, the smallest number is Go's zero time
//	durations:  nanoseconds
//	ids, handles:          count u32, then u64 each
//	sizes, places:         count u32, then u32 or u16 each
//	other lists, bytes, texts: count u32, then each

// request01 has the fields of all kinds of request. The kind determines which of them are used.
type request01 struct {
	Kind        api.Kind
	Shard       api.ShardID
	Bodies      [][]byte
	Delay       time.Duration
	Max         int
	Lock        time.Duration
	Wait        time.Duration
	Handles     []api.Handle
	Time        time.Time
	Attributes  api.ShardAttributes
	Version     uint64
	From        api.ShardID
	Base        uint64
	Number      uint64
	IDs         []api.MsgID
	Sources     []api.Source
	Payload     []byte
	Interval    time.Duration
	Origin      api.Origin
	Decisions   []api.Decision
	Undecided   bool
	Session     api.Session
	Subscriber  *api.Subscriber
	Publication *api.Publication
	Shares      []api.Share
	Sizes       []uint32
}

func decodeRequest01(f *codec.Form) (set api.SetID, req api.Request) {
	var q request01
	q.fields(f, &set)
	req.Shard, req.Call = q.Shard, q.Kind.New()
	if q.Kind >= api.KindHandover { // version 6 cannot encode these kinds
		f.Fail()
	} else if req.Call != nil && !f.Bad() {
		q.copyTo(req.Call)
	}
	return set, req
}

// copyTo fills in a call. Fields are matched by name and type, except for those that the switch handles.
func (q *request01) copyTo(call api.Call) {
	all, own := reflect.ValueOf(q).Elem(), reflect.ValueOf(call).Elem()
	for i := range own.NumField() {
		its, mine := all.FieldByName(own.Type().Field(i).Name), own.Field(i)
		if its.IsValid() && its.Type() == mine.Type() {
			mine.Set(its)
		}
	}
	switch c := call.(type) {
	case *api.Queries:
		c.Node = q.Origin.Node
	case *api.ListPrepared:
		c.After = api.MsgID(q.Number)
	case *api.OpenSession:
		c.ID = q.Session.ID
	case *api.Publish:
		if q.Publication != nil {
			c.Publication = *q.Publication
		}
	case *api.AgentHeartbeat:
		c.Group = string(q.Payload)
		c.Member = q.Number
		c.TTL = q.Lock
	case *api.TestDelivery:
		if len(q.Bodies) > 0 {
			c.Body = q.Bodies[0]
		}
	case *api.RaiseLevel:
		c.Level = api.SetLevel(min(q.Number, math.MaxUint16))
	}
}

func (q *request01) fields(f *codec.Form, set *api.SetID) {
	fixed(f, &q.Kind, 1)
	codec.Uint(f, set)
	codec.Uint(f, &q.Shard)
	codec.Varint(f, &q.Delay)
	codec.Varint(f, &q.Max)
	codec.Varint(f, &q.Lock)
	codec.Varint(f, &q.Wait)
	time64(f, &q.Time)
	a := &q.Attributes
	codec.Varint(f, &a.MaxMsgHeapNum)
	codec.Varint(f, &a.VisibilityTimeout)
	codec.Varint(f, &a.MsgRetention)
	codec.Varint(f, &a.Rewind)
	codec.Uint(f, &a.DeadLetter.Queue)
	codec.Varint(f, &a.DeadLetter.Policy)
	codec.Varint(f, &a.DeadLetter.MaxReceiveCount)
	codec.Varint(f, &a.DeadLetter.MaxTimeToLive)
	codec.Varint(f, &a.MaxInFlight)
	f.Bool(&a.Transaction.On)
	codec.Varint(f, &a.Transaction.FirstQueryInterval)
	codec.Varint(f, &a.Transaction.MaxQueryCount)
	codec.Uint(f, &q.Version)
	codec.Uint(f, &q.From)
	codec.Uint(f, &q.Base)
	codec.Uint(f, &q.Number)
	numbers(f, &q.Handles, 8)
	numbers(f, &q.IDs, 8)
	for i := range list32(f, &q.Bodies, 4) {
		bytes32(f, &q.Bodies[i])
	}
	bytes32(f, &q.Payload)
	codec.Varint(f, &q.Interval)
	origin01(f, &q.Origin)
	for i := range list32(f, &q.Decisions, 9) {
		fixed(f, &q.Decisions[i].ID, 8)
		f.Bool(&q.Decisions[i].Commit)
	}
	codec.Uint(f, &q.Session.ID)
	codec.Uint(f, &q.Session.Epoch)
	codec.Uint(f, &q.Session.Number)
	codec.Uint(f, &q.Session.Acked)
	if codec.Optional(f, &q.Subscriber) {
		codec.Uint(f, &q.Subscriber.Topic)
		codec.Varint(f, &q.Subscriber.Filter)
		texts32(f, &q.Subscriber.Tags)
		texts32(f, &q.Subscriber.Keys)
		f.Bool(&q.Subscriber.Forward)
	}
	publication01(f, &q.Publication)
	for i := range list32(f, &q.Sources, 10) {
		source01(f, &q.Sources[i])
	}
	for i := range list32(f, &q.Shares, 8) {
		s := &q.Shares[i]
		codec.Uint(f, &s.Shard)
		codec.Uint(f, &s.From)
		codec.Uint(f, &s.Base)
		codec.Uint(f, &s.Number)
		numbers(f, &s.Indexes, 2)
	}
	numbers(f, &q.Sizes, 4)
	f.Bool(&q.Undecided)
}

func publication01(f *codec.Form, p **api.Publication) {
	if codec.Optional(f, p) {
		texts32(f, &(*p).Tags)
		text32(f, &(*p).RoutingKey)
	}
}

func source01(f *codec.Form, s *api.Source) {
	codec.Uint(f, &s.Queue)
	time64(f, &s.Enqueued)
	codec.Varint(f, &s.DequeueCount)
}

func origin01(f *codec.Form, o *api.Origin) {
	codec.Uint(f, &o.Node)
	codec.Uint(f, &o.Conn)
}

// fixed reads a number of n bytes.
func fixed[T ~uint8 | ~uint16 | ~uint32 | ~uint64](f *codec.Form, v *T, n int) {
	var b [8]byte
	copy(b[:], f.Take(n))
	*v = T(binary.LittleEndian.Uint64(b[:]))
}

func time64(f *codec.Form, v *time.Time) {
	var ms uint64
	fixed(f, &ms, 8)
	if ms != 1<<63 && !f.Bad() {
		*v = time.UnixMilli(int64(ms))
	}
}

// list32 is codec.List with a length of four bytes.
func list32[T any](f *codec.Form, v *[]T, size int) []T {
	if n := f.Count32(size); n > 0 {
		*v = make([]T, n)
	}
	return *v
}

func numbers[T ~uint16 | ~uint32 | ~uint64](f *codec.Form, v *[]T, size int) {
	for i := range list32(f, v, size) {
		fixed(f, &(*v)[i], size)
	}
}

func bytes32(f *codec.Form, v *[]byte) { *v = f.Take(f.Count32(1)) }

func text32(f *codec.Form, v *string) { *v = string(f.Take(f.Count32(1))) }

func texts32(f *codec.Form, v *[]string) {
	for i := range list32(f, v, 4) {
		text32(f, &(*v)[i])
	}
}
