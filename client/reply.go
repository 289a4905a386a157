package client

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/opencmq/cmq/client/internal/wire"
)

// Message is one delivery of a message. The message is locked, which makes it invisible to other consumers, until NextVisible.
type Message struct {
	ID           string
	Handle       string    // receipt handle of this delivery, needed for Delete
	Body         string    // exactly the bytes that were sent, over either protocol
	Enqueued     time.Time // when it was sent
	FirstDequeue time.Time // when it was received for the first time
	NextVisible  time.Time // when the lock expires
	DequeueCount int       // number of receives so far, including this one
	Origin       *Origin   // for a dead letter: its source queue; otherwise nil
	Headers      Headers   // those of its attributes that are valid as headers
	GroupID      string    // see SendOptions; empty: none
	DedupID      string    // see SendOptions. A queue that deduplicates by content has set it to the SHA-256 of the body
	Priority     Priority

	// Attributes has all typed attributes. It is empty if Headers has all of them, and all have the type String.
	Attributes MessageAttributes
	System     SystemAttributes

	Sender        string // number of the user, if an SQS or SNS client has sent the message
	UUID          string // the id that these clients see, if one of them has sent the message; it is accepted in place of ID
	TopicSequence string // the decimal number that a FIFO topic has given the message
}

// Origin describes the source queue of a dead letter.
type Origin struct {
	QueueID      string
	Enqueued     time.Time // when it was sent to that queue, to the second
	DequeueCount int       // number of receives in that queue
	Reason       string    // such as ReasonReceives; empty if it was not stored. Later releases may add reasons
	Error        string    // the text that the consumer passed to DeadLetter

	Source Place // the names of the source. Only Peek sets it, and only if the source exists and the caller may see it
}

// reply is the union of the responses of all actions on messages.
type reply struct {
	code      int
	message   string
	requestID string
	ids       []string  // msgId, msgList
	messages  []Message // the message of ReceiveMessage, msgInfoList
	failed    []HandleError

	confirmation
}

// decoder returns the decoder that fills r. The messages of a wide receive may use the memory of an empty buffer.
func (r *reply) decoder(action string, buffer []Message) decoder {
	return func(data []byte) (code int, message, requestID string, err error) {
		*r = reply{code: -1}
		if isPulled(data) {
			r.messages, err = decodePulled(data, buffer)
			return 0, "", "", err
		}
		err = r.decode(action, data)
		if err == nil && r.code == -1 {
			err = errors.New(`answer has no "code"`)
		}
		return r.code, r.message, r.requestID, err
	}
}

// decode parses the response to an action on messages.
func (r *reply) decode(action string, data []byte) error {
	s := scanner{b: data}
	var single wireMessage
	s.members(func(key []byte) {
		switch string(key) {
		case "code":
			r.code = int(s.num())
		case "message":
			r.message = s.str()
		case "requestId":
			r.requestID = s.str()
		case "keysAccepted":
			r.keysAccepted = s.raw() == "true"
		case "duplicateCount":
			r.duplicates = int(s.num())
		case "duplicateIndexes":
			s.elements(func() { r.duplicateIndexes = append(r.duplicateIndexes, int(s.num())) })
		case "msgList":
			s.elements(func() {
				s.members(func(key []byte) {
					if string(key) == "msgId" {
						r.ids = append(r.ids, s.str())
					} else {
						s.skip()
					}
				})
			})
		case "msgInfoList":
			s.elements(func() {
				var m wireMessage
				s.members(func(key []byte) { m.member(&s, key) })
				r.messages = append(r.messages, m.message())
			})
		case "errorList":
			s.elements(func() { r.failed = append(r.failed, decodeHandleError(action, &s)) })
		default:
			single.member(&s, key)
		}
	})
	if s.err == nil && s.peek() != 0 {
		s.fail("more than one value")
	}
	if single.Handle != "" {
		r.messages = append(r.messages, single.message())
	} else if single.ID != "" {
		r.ids = append(r.ids, single.ID)
	}
	return s.err
}

// wireMessage is a message that is being parsed.
type wireMessage struct {
	Message
	fields wire.Fields
	exact  bool // Body came from msgBodyBase64, which is present for bodies that are not UTF-8
}

func (m *wireMessage) message() Message {
	m.setFields(&m.fields)
	return m.Message
}

// decodeMessage parses the members that all JSON forms of a message share, and unmarshals the object into rest as well.
func decodeMessage(data []byte, rest any) (Message, error) {
	var m wireMessage
	s := scanner{b: data}
	s.members(func(key []byte) { m.member(&s, key) })
	return m.message(), cmp.Or(s.err, json.Unmarshal(data, rest))
}

func (m *wireMessage) member(s *scanner, key []byte) {
	switch string(key) {
	case "msgBody":
		if text := s.str(); !m.exact {
			m.Body = text
		}
	case "msgBodyBase64":
		body, err := base64.StdEncoding.DecodeString(s.str())
		if err != nil {
			s.fail("msgBodyBase64 is not valid base64")
		}
		m.Body, m.exact = string(body), true
	case "msgId":
		m.ID = s.str()
	case "receiptHandle":
		m.Handle = s.str()
	case "enqueueTime":
		m.Enqueued = time.Unix(s.num(), 0)
	case "firstDequeueTime":
		m.FirstDequeue = time.Unix(s.num(), 0)
	case "nextVisibleTime":
		m.NextVisible = time.Unix(s.num(), 0)
	case "dequeueCount":
		m.DequeueCount = int(s.num())
	case "originalQueueId":
		m.origin().QueueID = s.str()
	case "originalEnqueueTime":
		m.origin().Enqueued = time.Unix(s.num(), 0)
	case "originalDequeueCount":
		m.origin().DequeueCount = int(s.num())
	case "originalDeadLetterReason":
		m.origin().Reason = s.str()
	case "originalDeadLetterError":
		m.origin().Error = s.str()
	default:
		switch i := slices.Index(wire.FieldNames[:], string(key)); {
		case i < 0:
			s.skip()
		case s.peek() == '"':
			m.fields[i] = s.str()
		default:
			m.fields[i] = s.raw()
		}
	}
}

func (m *Message) origin() *Origin {
	if m.Origin == nil {
		m.Origin = new(Origin)
	}
	return m.Origin
}

func decodeHandleError(action string, s *scanner) HandleError {
	var (
		h     HandleError
		code  int
		text  string
		cause wire.Cause
	)
	s.members(func(key []byte) {
		switch string(key) {
		case "code":
			code = int(s.num())
		case "message":
			text = s.str()
		case "receiptHandle", "msgId":
			h.Handle = s.str()
		default:
			decodeCause(&cause, s, key)
		}
	})
	h.Err = newError(action, code, text, "").withCause(cause)
	return h
}
