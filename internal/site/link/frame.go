package link

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/base/expiry"
)

const (
	// maxFrame is the maximum body size of a frame. It is small, so that a large message is spread evenly over the connections.
	maxFrame = 16 << 10
	// maxMessage limits a call or a response, also after decompression. The largest messages hold the metadata of a cluster or the
	// state of a placement unit.
	maxMessage = 256 << 20
)

// kind is the type of a message.
type kind uint8

const (
	kindCall      kind = iota + 1
	kindCancel         // the caller no longer waits; a response is still sent, but perhaps only a failure
	kindAnswer         // the handler's result
	kindFailure        // the handler's error, see encodeFailure
	kindHeartbeat      // the id is the sender's time
	kindHealthy        // this and kindUnhealthy answer a heartbeat, with its id
	kindUnhealthy
	kindClock // the first message of the called node; its body, like that of kindHealthy and kindUnhealthy, is a reading of its clock
)

// message is the unit that a channel delivers.
type message struct {
	kind    kind
	service Service
	id      uint64 // of the call
	body    []byte
	single  bool        // neither the message nor its response is duplicated
	served  *servedCall // of a response, at the called node

	expiring bool         // the message is a call with an expiry time
	expires  expiry.Stamp // on the clock of the called node
}

// frame is a part of a message. Numbers are little endian. There is no checksum, because TLS protects the integrity.
//
//	offset  size
//	     0     8  number within its channel and direction, from 1; 0: a keep-alive
//	     8     8  id
//	    16     1  kind
//	    17     1  service
//	    18     1  1: more of the message follows; 2: the message is compressed with zstd; 4: the call has an expiry time;
//	              8: do not duplicate the response
//	    19     2  size of the body
//	    21     8  the expiry time, only with flag 4
//	              body
type frame struct {
	message
	number uint64
	flags  byte
}

const (
	headerSize = 21

	flagMore       = 1
	flagCompressed = 2
	flagExpires    = 4
	flagSingle     = 8
)

func (f *frame) size() int {
	if f.expiring {
		return headerSize + expiry.StampSize + len(f.body)
	}
	return headerSize + len(f.body)
}

func (f *frame) appendTo(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(b, f.number)
	b = binary.LittleEndian.AppendUint64(b, f.id)
	flags := f.flags
	if f.expiring {
		flags |= flagExpires
	}
	if f.single {
		flags |= flagSingle
	}
	b = append(b, byte(f.kind), byte(f.service), flags)
	b = binary.LittleEndian.AppendUint16(b, uint16(len(f.body)))
	if f.expiring {
		b = f.expires.Append(b)
	}
	return append(b, f.body...)
}

func readFrame(r io.Reader) (f frame, err error) {
	var h [headerSize]byte
	if _, err := io.ReadFull(r, h[:]); err != nil {
		return f, err
	}
	f.number, f.id = binary.LittleEndian.Uint64(h[0:]), binary.LittleEndian.Uint64(h[8:])
	f.kind, f.service, f.flags = kind(h[16]), Service(h[17]), h[18]
	f.single = f.flags&flagSingle != 0
	f.body = make([]byte, binary.LittleEndian.Uint16(h[19:]))
	if f.flags&flagExpires != 0 {
		stamp := h[:expiry.StampSize]
		if _, err := io.ReadFull(r, stamp); err != nil {
			return f, err
		}
		f.expires, f.expiring = expiry.ParseStamp(stamp)
	}
	_, err = io.ReadFull(r, f.body)
	return f, err
}

// answerOf builds the response message for the outcome of a call.
func answerOf(id uint64, payload []byte, err error, withReason bool) message {
	if err == nil && len(payload) > maxMessage {
		err = fmt.Errorf("a response of %d bytes exceeds the maximum message size of the site link", len(payload))
	}
	if err != nil {
		return message{kind: kindFailure, id: id, body: encodeFailure(err, withReason)}
	}
	return message{kind: kindAnswer, id: id, body: payload}
}

// outcome is the inverse of answerOf.
func (m *message) outcome() ([]byte, error) {
	if m.kind == kindAnswer {
		return m.body, nil
	}
	return nil, decodeFailure(m.body)
}

// deliveryErrors are the errors, other than an *api.Error, that keep their identity across the link. The error with the weakest
// guarantee comes first. Their indexes are part of the protocol.
var deliveryErrors = [...]error{api.ErrUnknownOutcome, api.ErrNoContact, api.ErrBusy, api.ErrDropped, api.ErrStopping, api.ErrExpired}

// failure is an error returned by a handler at the other site.
type failure struct {
	outcome int       // index in deliveryErrors plus 1; 0: none of them
	refusal api.Error // if Code is 0, only Text and Effect are set

	effectInferred bool // the sender has not stated the effect
}

func (e *failure) fields(f *codec.Form) {
	codec.Int(f, &e.outcome)
	codec.Int(f, &e.refusal.Code)
	codec.Int(f, &e.refusal.Module)
	f.Text(&e.refusal.Text)
}

func (e *failure) Error() string { return "at the other site: " + e.refusal.Text }

// RequestEffect implements api.EffectReporter.
func (e *failure) RequestEffect() api.Effect { return e.refusal.Effect }

func (e *failure) Unwrap() error {
	if e.outcome < 1 || e.outcome > len(deliveryErrors) {
		return nil
	}
	return deliveryErrors[e.outcome-1]
}

func encodeFailure(err error, withReason bool) []byte {
	e := failure{refusal: api.Error{Phrase: api.Phrase{Text: err.Error()}}}
	for i := 0; i < len(deliveryErrors) && e.outcome == 0; i++ {
		if errors.Is(err, deliveryErrors[i]) {
			e.outcome = i + 1
		}
	}
	if refusal := (*api.Error)(nil); errors.As(err, &refusal) && e.outcome != 1 {
		e.refusal = *refusal
	}
	e.refusal.Effect = api.EffectOf(err)
	f := codec.Writer(nil)
	e.fields(&f)
	if withReason {
		e.refusal.ReasonFields(&f)
	}
	return f.Out
}

func decodeFailure(b []byte) error {
	e, f := new(failure), codec.FormOf(b)
	e.fields(&f)
	switch {
	case f.Len() > 0:
		e.refusal.ReasonFields(&f)
	case e.refusal.Code != 0:
		e.refusal.Effect = api.EffectOfNumbers(e.refusal.Code, e.refusal.Module)
	default:
		e.refusal.Effect, e.effectInferred = api.EffectOf(e.Unwrap()), true
	}
	switch {
	case f.End() != nil:
		return fmt.Errorf("cannot parse a response of the other site: %w", api.ErrUnknownOutcome)
	case e.refusal.Code != 0:
		return &e.refusal
	}
	return e
}
