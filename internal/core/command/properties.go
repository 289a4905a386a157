package command

import (
	"encoding/binary"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// Properties are stored with a message in addition to its body. Most messages have the zero value.
type Properties struct {
	ID          api.MsgID        // its original id, if it came from another shard; 0: it was first stored here
	Source      *api.Source      // of a dead letter: the queue that it came from
	Publication *api.Publication // of a published message
	Attributes  api.PackedAttributes
}

// originHasProperties is the origin of a message that is stored with properties. The origin field of a slot has three forms:
//
//	0         the message was first stored here, and the slot holds only its body
//	2^64-1-n  the slot holds properties followed by the body; no message has such an id. n is at most maxUnmetered, and is the size
//	          that substitutions (level 4) and WithID add to the properties. It is in the slot table, because usage
//	          must not depend on a body that may be damaged.
//	other     the message's original id; the slot holds only its body
//
// The format of properties, with numbers little endian:
//
//	0  flags        1  bit 0: id; bit 1: source; bit 2: publication; bit 3: death cause (featureDeadLetterReason);
//	                   bit 4: headers (level 2); bit 5: since (level 2)
//	…  id           8
//	…  source          queue 8, time sent to that queue (Unix milliseconds) 8, deliveries there 4
//	…  publication     as in an operation, see fields.go
//	…  death cause     two texts: the cause, and the consumer's reason
//	…  headers         text
//	…  since        8  for a moved dead letter: when it entered the queue that it was moved from, in Unix milliseconds
//	…  body
//
// Messages without properties therefore cost nothing extra. The slot's length and checksum cover the properties, so code that
// stores, moves or repairs messages handles them without knowing about them.
const originHasProperties = 1<<64 - 1

const maxUnmetered = 1<<16 - 1

func hasProperties(origin uint64) bool { return origin >= originHasProperties-maxUnmetered }

// Unmetered returns the bytes of a stored message that do not count as usage. A queue does not pay for the substitutions of other queues.
// Nor does the id count that a copy or mirror adds, because the message has arrived without it.
func Unmetered(origin uint64) int {
	if !hasProperties(origin) {
		return 0
	}
	return int(originHasProperties - origin)
}

const (
	hasID = 1 << iota
	hasSource
	hasPublication
	hasDeath
	hasHeaders
	hasSince
)

// fixedBytes is the maximum size of the properties, not counting texts.
const fixedBytes = 1 + 8 + (8 + 8 + 4) + 8

// encode returns the slot's origin for a message with these properties, and the bytes that precede its body.
func (p *Properties) encode(level api.SetLevel) (origin uint64, head []byte) {
	if p.Source == nil && p.Publication == nil && p.Attributes.IsZero() {
		return uint64(p.ID), nil
	}
	flags := byte(0)
	head = make([]byte, 1, fixedBytes+publicationSize(p.Publication)+p.Attributes.Len())
	if p.ID != 0 {
		flags |= hasID
		head = binary.LittleEndian.AppendUint64(head, uint64(p.ID))
	}
	if s := p.Source; s != nil {
		flags |= hasSource
		head = binary.LittleEndian.AppendUint64(head, uint64(s.Queue))
		head = binary.LittleEndian.AppendUint64(head, uint64(s.Enqueued.UnixMilli()))
		head = binary.LittleEndian.AppendUint32(head, uint32(s.DequeueCount))
	}
	if p.Publication != nil {
		flags |= hasPublication
		f := codec.Writer(head)
		publication(&f, p.Publication)
		head = f.Out
	}
	if p.Source != nil && p.Source.Cause != "" && level >= featureDeadLetterReason {
		flags |= hasDeath
		f := codec.Writer(head)
		deathCause(&f, p.Source)
		head = f.Out
	}
	if !p.Attributes.IsZero() {
		flags |= hasHeaders
		head = codec.AppendBytes(head, p.Attributes.Bytes())
	}
	if p.Source != nil && !p.Source.Since.IsZero() {
		flags |= hasSince
		head = binary.LittleEndian.AppendUint64(head, uint64(p.Source.Since.UnixMilli()))
	}
	head[0] = flags
	if p.Attributes.SubstitutionBytes() == 0 {
		return originHasProperties, head
	}
	own, attributes := *p, p.Attributes.Unpack() // as a queue with its own copy has them
	own.Attributes = attributes.Pack()
	_, ownHead := own.encode(level)
	return originHasProperties - uint64(min(len(head)-len(ownHead), maxUnmetered)), head
}

// DecodeProperties splits a stored message into its properties and its body. If the properties are malformed, which no writer
// produces, all bytes are returned as the body.
func DecodeProperties(origin uint64, stored []byte) (p Properties, body []byte) {
	if !hasProperties(origin) {
		return Properties{ID: api.MsgID(origin)}, stored
	}
	r := codec.FormOf(stored)
	flags := r.Byte()
	if flags&hasID != 0 {
		p.ID = api.MsgID(r.Uint64())
	}
	if flags&hasSource != 0 {
		p.Source = &api.Source{
			Queue: api.QueueID(r.Uint64()), Enqueued: time.UnixMilli(int64(r.Uint64())), DequeueCount: int(r.Uint32()),
		}
	}
	if flags&hasPublication != 0 {
		p.Publication = new(api.Publication)
		publication(&r, p.Publication)
	}
	if flags&hasDeath != 0 && p.Source != nil {
		deathCause(&r, p.Source)
	}
	if flags&hasHeaders != 0 {
		p.Attributes.Code(&r)
	}
	if flags&hasSince != 0 && p.Source != nil {
		p.Source.Since = time.UnixMilli(int64(r.Uint64()))
	}
	if r.Bad() {
		return Properties{}, stored
	}
	return p, r.Rest()
}

// WithID returns the message with id stored as its original id, unless it already has one. Copies and mirrors store messages in this
// form, because their own log positions would give different ids.
func (m Stored) WithID(id api.MsgID) Stored {
	switch {
	case m.Origin == 0:
		m.Origin = uint64(id)
	case hasProperties(m.Origin) && len(m.Body) > 0 && m.Body[0]&hasID == 0:
		head := append(make([]byte, 0, 8+len(m.Body)), m.Body[0]|hasID)
		m.Body = append(binary.LittleEndian.AppendUint64(head, uint64(id)), m.Body[1:]...)
		m.Origin = originHasProperties - uint64(min(Unmetered(m.Origin)+8, maxUnmetered))
	}
	return m
}

// OriginalID returns the id that the message in a slot had in another shard, or 0 if the message is first stored in this batch.
func (b *Batch) OriginalID(slot uint16) api.MsgID {
	s := b.table[int(slot)*slotSize:]
	if origin := binary.LittleEndian.Uint64(s[8:]); !hasProperties(origin) {
		return api.MsgID(origin)
	}
	at, length, _ := bodyExtent(s, slot, int64(len(b.bodies))) // damage is reported when the message is read
	if r := codec.NewReader(b.bodies[at : at+length]); r.Byte()&hasID != 0 {
		return api.MsgID(r.Uint64())
	}
	return 0
}

// propertiesOf returns the properties of the i-th message of a call.
func propertiesOf(call api.Call, i int) (p Properties) {
	if list := api.AttributesIn(call); len(list) > 0 {
		p.Attributes = list[i]
	}
	switch c := call.(type) {
	case *api.Send:
		if from := c.Imported; from.Queue != 0 {
			p.Source = &api.Source{Queue: from.Queue, Enqueued: from.Sent, Cause: api.CauseReceives}
		}
	case *api.Publish:
		p.Publication = &c.Publication
	case *api.Spread:
		p.ID = c.IDs[i]
		if len(c.Published) > 0 {
			p.Source = api.ReplayedSource(c.Published[i])
		}
	case *api.ReplayPage:
		p.ID = c.IDs[i]
		p.Source = api.ReplayedSource(c.Published[i])
		p.Publication = &c.Publications[i]
	case *api.ChangeDelay:
		p.ID, p.Source = c.IDs[i], &c.Sources[i]
	case *api.Transfer:
		if len(c.IDs) > 0 {
			p.ID = c.IDs[i]
		}
		if len(c.Sources) > 0 {
			p.Source = &c.Sources[i]
		}
		if i < len(c.Publications) && !c.Publications[i].IsEmpty() {
			p.Publication = &c.Publications[i]
		}
	}
	return p
}

// listsMatch reports whether the per-message lists of a call have matching lengths.
func listsMatch(call api.Call) bool {
	n, headers := len(api.BodiesIn(call)), len(api.AttributesIn(call))
	if headers != 0 && headers != n || !api.WellFormed(call) {
		return false
	}
	switch c := call.(type) {
	case *api.Transfer:
		return (len(c.IDs) == 0 || len(c.IDs) == n) && (len(c.Sources) == 0 || len(c.Sources) == n)
	case *api.Move:
		return len(c.IDs) == len(c.Sizes)
	case *api.Spread:
		return len(c.IDs) == n && sharesInRange(c.Shares, n)
	}
	return true
}
