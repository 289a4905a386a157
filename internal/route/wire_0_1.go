package route

import (
	"encoding/binary"
	"math"
	"reflect"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// Version 6 is the format of release 0.1.0. Every request contains the fields of all kinds of request, and every reply those of all replies. It can be
// removed when no supported upgrade starts from that release. Numbers are varints (zigzag if signed) unless noted; fixed-size numbers are little endian:
//
//	request:  version u8 = 6 | kind u8 | set | shard | delay | max | lock | wait | time | attributes
//	          | version | from | base | number | handles | ids | bodies | payload | interval | origin | decisions | session
//	          | subscriber | publication | sources | shares | sizes | u8 undecided
//	reply:    error | queue | base | number | numbers | upto u64 | overdue | status | ids | errors | messages | payload | queries | prepared
//
//	attributes: heap | visibility | retention | rewind | dead letter: queue, policy, receives, age | in flight
//	            | transactions: u8 on, interval, queries
//	status:     active | inactive | delayed | rewindable | prepared | undecided | oldest time | now time
//	message:    id u64 | handle u64 | enqueued, first dequeue, next visible time | dequeue count | bytes body | publication
//	            | u8 = 0: no source; else 1, source
//	source:     queue | enqueued time | dequeue count
//	origin:     node | connection
//	share:      shard | from | base | number | places
//	session:    id, epoch, number, acked
//	subscriber: u8 = 0: none; else 1, topic, filter, texts tags, texts keys, u8 forward
//	publication: u8 = 0: none; else 1, texts tags, text routing key
//	decision:   id u64 | u8 commit
//	prepared:   id u64 | bytes | sent, next time | queries | origin
//	query:      id u64 | count | origin
//	error:      u8 = 0: none; else 1, code, module, text
//	time:       i64 Unix milliseconds, the smallest number is Go's zero time
//	durations:  nanoseconds
//	ids, handles, numbers: count u32, then u64 each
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

func encodeRequest01(b []byte, set api.SetID, req api.Request) []byte {
	q := request01{Kind: req.Call.Kind(), Shard: req.Shard}
	q.copyFields(req.Call, false)
	f := codec.Writer(append(b, version01))
	q.fields(&f, &set)
	return f.Out
}

func decodeRequest01(f *codec.Form) (set api.SetID, req api.Request) {
	var q request01
	q.fields(f, &set)
	req.Shard, req.Call = q.Shard, q.Kind.New()
	if q.Kind >= api.KindHandover { // version 6 cannot encode these kinds
		f.Fail()
	} else if req.Call != nil && !f.Bad() {
		q.copyFields(req.Call, true)
	}
	return set, req
}

// copyFields copies a call's fields into q or, if read is true, from q into the call. Fields are matched by name and type, except
// for those that the switch handles.
func (q *request01) copyFields(call api.Call, read bool) {
	all, own := reflect.ValueOf(q).Elem(), reflect.ValueOf(call).Elem()
	for i := range own.NumField() {
		its, mine := all.FieldByName(own.Type().Field(i).Name), own.Field(i)
		switch {
		case !its.IsValid() || its.Type() != mine.Type():
		case read:
			mine.Set(its)
		default:
			its.Set(mine)
		}
	}
	switch c := call.(type) {
	case *api.Queries:
		copyField(read, &q.Origin.Node, &c.Node)
	case *api.ListPrepared:
		copyField(read, &q.Number, (*uint64)(&c.After))
	case *api.OpenSession:
		copyField(read, &q.Session.ID, &c.ID)
	case *api.Publish:
		if q.Publication == nil {
			q.Publication = new(api.Publication)
		}
		copyField(read, q.Publication, &c.Publication)
	case *api.AgentHeartbeat:
		group := []byte(c.Group)
		copyField(read, &q.Payload, &group)
		copyField(read, &q.Number, &c.Member)
		copyField(read, &q.Lock, &c.TTL)
		if read {
			c.Group = string(group)
		}
	case *api.TestDelivery:
		q.Bodies = append(q.Bodies, nil)
		if read { // the appended element covers a request without bodies
			c.Body = q.Bodies[0]
		} else {
			q.Bodies[0] = c.Body
		}
	case *api.RaiseLevel:
		if read {
			c.Level = api.SetLevel(min(q.Number, math.MaxUint16))
		} else {
			q.Number = uint64(c.Level)
		}
	}
}

func copyField[T any](read bool, all, own *T) {
	if read {
		*own = *all
	} else {
		*all = *own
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

func reply01(f *codec.Form, call api.Call, p *api.Reply) {
	error01(f, &p.Err)
	codec.Uint(f, replyQueue(call, p))
	replyBase(f, call, p)
	replyNumber(f, call, p)
	replyNumbers(f, version01, call, p)
	fixed(f, &p.Upto, 8)
	codec.Varint(f, &p.Overdue)
	s := &p.Status
	codec.Varint(f, &s.Active)
	codec.Varint(f, &s.Inactive)
	codec.Varint(f, &s.Delayed)
	codec.Varint(f, &s.Rewindable)
	codec.Varint(f, &s.Prepared)
	codec.Varint(f, &s.Undecided)
	time64(f, &s.MinMsgTime)
	time64(f, &s.Now)
	numbers(f, &p.IDs, 8)
	for i := range list32(f, &p.Errors, 1) {
		error01(f, &p.Errors[i])
	}
	for i := range list32(f, &p.Messages, 47) {
		m := &p.Messages[i]
		fixed(f, &m.ID, 8)
		fixed(f, &m.Handle, 8)
		time64(f, &m.Enqueued)
		time64(f, &m.FirstDequeue)
		time64(f, &m.NextVisible)
		codec.Varint(f, &m.DequeueCount)
		bytes32(f, &m.Body)
		publication01(f, &m.Publication)
		if codec.Optional(f, &m.Source) {
			source01(f, m.Source)
		}
	}
	bytes32(f, &p.Payload)
	for i := range list32(f, &p.Queries, 11) {
		fixed(f, &p.Queries[i].ID, 8)
		codec.Varint(f, &p.Queries[i].Count)
		origin01(f, &p.Queries[i].Origin)
	}
	for i := range list32(f, &p.Prepared, 28) {
		one := &p.Prepared[i]
		fixed(f, &one.ID, 8)
		codec.Varint(f, &one.Bytes)
		time64(f, &one.Sent)
		time64(f, &one.Next)
		codec.Varint(f, &one.Queries)
		origin01(f, &one.Origin)
	}
}

func error01(f *codec.Form, e **api.Error) {
	if codec.Optional(f, e) {
		codec.Varint(f, &(*e).Code)
		codec.Varint(f, &(*e).Module)
		inferEffect(f, *e)
		text32(f, &(*e).Text)
	}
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

// fixed encodes or decodes a number of n bytes.
func fixed[T ~uint8 | ~uint16 | ~uint32 | ~uint64](f *codec.Form, v *T, n int) {
	if f.Writes {
		f.Out = binary.LittleEndian.AppendUint64(f.Out, uint64(*v))[:len(f.Out)+n]
		return
	}
	var b [8]byte
	copy(b[:], f.Take(n))
	*v = T(binary.LittleEndian.Uint64(b[:]))
}

func time64(f *codec.Form, v *time.Time) {
	ms := uint64(1 << 63)
	if !v.IsZero() {
		ms = uint64(v.UnixMilli())
	}
	fixed(f, &ms, 8)
	if f.Writes {
		return
	}
	*v = (time.Time{})
	if ms != 1<<63 && !f.Bad() {
		*v = time.UnixMilli(int64(ms))
	}
}

// list32 is codec.List with a length of four bytes.
func list32[T any](f *codec.Form, v *[]T, size int) []T {
	n := uint32(len(*v))
	if f.Writes {
		fixed(f, &n, 4)
	} else if n := f.Count32(size); n > 0 {
		*v = make([]T, n)
	}
	return *v
}

func numbers[T ~uint16 | ~uint32 | ~uint64](f *codec.Form, v *[]T, size int) {
	for i := range list32(f, v, size) {
		fixed(f, &(*v)[i], size)
	}
}

func bytes32(f *codec.Form, v *[]byte) {
	if n := uint32(len(*v)); f.Writes {
		fixed(f, &n, 4)
		f.Out = append(f.Out, *v...)
	} else {
		*v = f.Take(f.Count32(1))
	}
}

func text32(f *codec.Form, v *string) {
	b := []byte(*v)
	bytes32(f, &b)
	if !f.Writes {
		*v = string(b)
	}
}

func texts32(f *codec.Form, v *[]string) {
	for i := range list32(f, v, 4) {
		text32(f, &(*v)[i])
	}
}
