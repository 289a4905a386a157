package api

import (
	"errors"
	"hash/crc32"
	"slices"
	"time"
)

// A timed session is a Session whose requests have a Time. It needs no OpenSession, and topics have it too. See
// "Producer sessions" in internal/core/DESIGN.md.

// Timed reports whether the request belongs to a timed session.
func (s Session) Timed() bool { return s.Time != 0 }

// Key returns the key that chooses the request's shard. The requests of a timed session take turns among the shards.
func (s Session) Key() DedupKey {
	if s.Timed() {
		return DedupKey(s.ID + s.Number)
	}
	return DedupKey(s.ID)
}

// MaxSessionLead is how far Session.Time may be ahead of the clock of the node that takes the request. Shards forget
// sessions by the times of requests, so a time far in the future would make them refuse correct times.
const MaxSessionLead = 10 * time.Second

// SessionEpoch returns the Epoch that the requests of timed sessions must have. It identifies the mapping from keys to
// shards, because a shard that gets keys by an Assignment does not inherit the sessions of their former owner. It is 0
// for a queue whose shards no Assignment has changed.
func (q *Queue) SessionEpoch() uint64 {
	if !q.Attributes.Assigned() {
		return 0
	}
	active := []byte(Ordinals(q.ActiveShards()))
	created := q.Attributes.Assignment.Created
	if created > 0 && len(active) == int(created) && slices.Max(active) == created-1 {
		return 0
	}
	return 1 + uint64(crc32.ChecksumIEEE(active))
}

// The reasons for which a request of a timed session is refused. All have the numbers of ErrUnsupported. They say
// nothing about earlier attempts of the request.
const (
	ReasonNoSessions   = "session_unsupported" // the queue or topic has no timed sessions at present
	ReasonSessionShard = "session_shard"       // another shard might store the messages, but not in this request
	ReasonSessionTime  = "session_time"        // the arguments are the time and the epoch for new requests
)

func sessionRefusal(reason, format string, args ...any) *Error {
	return ErrUnsupported("").Variant(reason, Phrasef(format, args...))
}

// ErrNoSessions refuses a request of a timed session at a queue or topic that has no such sessions.
func ErrNoSessions(why error) *Error {
	return ErrUnsupported("").Variant(ReasonNoSessions, whyOf(why))
}

// ErrSessionShard refuses a request of a timed session whose shard is full or lost.
func ErrSessionShard(why error) *Error {
	return ErrUnsupported("").Variant(ReasonSessionShard,
		Phrasef("the shard for this request of the session cannot store it").Then(whyOf(why)))
}

func whyOf(err error) Phrase {
	if refusal, ok := errors.AsType[*Error](err); ok {
		return refusal.Phrase
	}
	return PhraseOf(err)
}

// ErrSessionTime refuses a request whose Session.Time or Session.Epoch is not valid, and names those that are.
func ErrSessionTime(now time.Time, epoch uint64) *Error {
	return sessionRefusal(ReasonSessionTime,
		"the request's time or epoch is not valid; send new requests with sessionTime %d and sessionEpoch %d",
		now.UnixMilli(), epoch)
}

// These refusals of a shard never reach a client.
var (
	// ErrSessionForgotten says that the shard may have forgotten the request. The router makes it ErrSessionTime.
	ErrSessionForgotten = sessionRefusal("session_forgotten", "the request is older than the sessions of its shard")
	// ErrNotJoinable says that the requests of a joined Send must be sent separately.
	ErrNotJoinable = sessionRefusal("not_joinable", "the requests of the session must be sent separately")
)

// SessionOf returns the session of a Send or a Publish, and the zero Session for any other call.
func SessionOf(call Call) Session {
	switch c := call.(type) {
	case *Send:
		return c.Session
	case *Publish:
		return c.Session
	}
	return Session{}
}

// Requests returns the number of the session's requests that the send stands for.
func (s *Send) Requests() int { return max(len(s.Numbers), 1) }

// Request returns the i-th of these requests.
func (s *Send) Request(i int) Session {
	request := s.Session
	if len(s.Numbers) > 0 {
		request.Number = s.Numbers[i]
	}
	return request
}

// SessionFits reports whether the session's fields fit a send of n messages.
func (s *Send) SessionFits(n int) bool {
	switch {
	case !s.Session.Timed():
		return len(s.Numbers) == 0
	case s.Session.ID == 0, s.RepeatOnly:
		return false
	case s.Joined:
		return len(s.Numbers) == n
	}
	return len(s.Numbers) == 0
}
