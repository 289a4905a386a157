// Package triage tells bad messages from a handler that is down. Pushes, agents and cmq receive use it beside their circuit
// breakers. It has no clock, goroutine or network.
//
// A run of failures with status 500 can have either cause, and only a success with another message shows which. So the
// consumer searches for such a message: it goes on receiving, and holds the messages that fail. A held message stays locked,
// so that the next receive gets past it, and is then released, which undoes its receive.
//
//  1. A success ends the search. A message that has failed before and after a success is bad, and is never held again.
//  2. A search also ends when it finds few messages, or has held its limit. In the second case the consumer rests.
//  3. One failure in each interval counts anyway. Otherwise a queue with only bad messages would never dead-letter them.
package triage

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/base/backoff"
)

// Cause is what a failure says about the handler.
type Cause int

// The causes.
const (
	Unavailable Cause = iota // the handler cannot take any message now
	Unclear                  // the handler or the message may be at fault
	Rejected                 // the handler works, and has refused this message
)

// OfStatus classifies an HTTP status other than 2xx. 0 means that the handler has got the request, and has not responded.
// 401, 403 and 404 are unclear, because a wrong deployment answers every request with them. So are 502 and 504, which a proxy
// also sends if one message crashes or stalls the handler.
func OfStatus(status int) Cause {
	switch status {
	case 429, 503:
		return Unavailable
	case 400, 409, 412, 413, 422:
		return Rejected
	}
	return Unclear
}

const (
	// Threshold is the number of calls in a row that must fail with different messages before the handler is in doubt.
	Threshold = 5

	// The interval between failures that count, which is also how long a search waits for further messages.
	minInterval, maxInterval = 5 * time.Second, 30 * time.Second

	// The limit of a search doubles whenever it is reached, and so does the rest after it.
	minLimit, maxLimit = 2000, 8000
	minRest, maxRest   = 30 * time.Second, 10 * time.Minute

	// With Triage.Shared: how long a search waits for further messages, and the rest after it.
	sharedWait, sharedRest = 2 * time.Second, 10 * time.Second

	maxSearchTime = 10 * time.Minute      // other consumers cannot get the held messages
	callOverhead  = 50 * time.Millisecond // the time that a search is allowed for the receive of each call
	maxRemembered = 2 * maxLimit          // in each generation of failed messages
)

// Ticket orders the starts of calls and their failures. A success says nothing about a failure after the start of its call.
type Ticket uint64

// Triage is the state of one consumer, whose messages have ids of type ID and receipt handles of type H. The zero value is
// ready for use, by one goroutine at a time.
type Triage[ID, H comparable] struct {
	// Shared says that other consumers exist, whose handlers may work. Each search that fails is then followed by a rest.
	Shared bool

	tickets Ticket
	proof   Ticket // the latest start of a call that has succeeded

	// Each map has a message's first failure. The suspects were held, and have had no call since a success.
	suspects, failed, failedEarlier map[ID]Ticket

	outage  outage[ID]
	holding []heldMessage[H] // in the order of their renewals
	freed   []heldMessage[H] // to be released
}

// outage is the state that a success resets.
type outage[ID comparable] struct {
	streak      []ID // one message of each failed call; at most Threshold
	unavailable bool // the latest failure says that a search is useless
	interval    time.Duration
	countAt     time.Time // when the next failure counts

	began, deadline time.Time // of the search; zero: there is none
	held            int       // by this search
	limit           int       // 0: minLimit
	rest            time.Duration
	restUntil       time.Time
}

// Begin returns the ticket for a call that starts now.
func (t *Triage[ID, H]) Begin() Ticket {
	t.tickets++
	return t.tickets
}

// Succeeded records that the handler has processed a message.
func (t *Triage[ID, H]) Succeeded(call Ticket, id ID) {
	t.proof = max(t.proof, call)
	if _, wasHeld := t.suspects[id]; wasHeld { // the handler was down, and the other suspects may be just as good
		t.suspects = nil
	}
	delete(t.failed, id)
	delete(t.failedEarlier, id)
	t.EndSearch()
	t.outage = outage[ID]{}
}

// IsBad reports whether the handler has processed another message since it failed with this one.
func (t *Triage[ID, H]) IsBad(id ID) bool {
	first := t.firstFailure(id)
	return first != 0 && first < t.proof
}

// HasFailed reports whether a failure of the message is remembered.
func (t *Triage[ID, H]) HasFailed(id ID) bool { return t.firstFailure(id) != 0 }

func (t *Triage[ID, H]) firstFailure(id ID) Ticket {
	return max(t.suspects[id], t.failed[id], t.failedEarlier[id])
}

// InDoubt reports whether so many calls have failed since the last success that the handler may be down.
func (t *Triage[ID, H]) InDoubt() bool { return len(t.outage.streak) >= Threshold }

// MaySearch reports whether the consumer should go on receiving, although its latest calls have failed.
func (t *Triage[ID, H]) MaySearch(now time.Time) bool {
	return !t.outage.unavailable && !now.Before(t.outage.restUntil)
}

// Rest ends the search, and allows no other one before the given time or the next success.
func (t *Triage[ID, H]) Rest(until time.Time) {
	if until.After(t.outage.restUntil) {
		t.outage.restUntil = until
	}
	t.EndSearch()
}

// Failure describes a call in which all messages have failed.
type Failure[ID comparable] struct {
	IDs     []ID
	Cause   Cause
	Took    time.Duration
	MayHold bool // false: the messages must keep the time of their retry
}

// Failed records a failure, and returns the messages for which it does not count. The caller locks those for HoldLock, and
// then passes them to Hold.
func (t *Triage[ID, H]) Failed(now time.Time, f Failure[ID]) (excused map[ID]bool) {
	o := &t.outage
	unknown := slices.IndexFunc(f.IDs, func(id ID) bool { return !t.IsBad(id) })
	o.unavailable = f.Cause == Unavailable && (unknown >= 0 || o.unavailable)
	if f.Cause == Rejected {
		return nil
	}
	excused = make(map[ID]bool)
	for _, id := range f.IDs {
		switch {
		case !f.MayHold || !t.InDoubt() || t.IsBad(id):
		case now.Before(o.countAt):
			excused[id] = true
		default:
			o.beginInterval(now)
		}
		t.remember(id, excused[id])
	}
	if unknown >= 0 && !t.InDoubt() && !slices.Contains(o.streak, f.IDs[unknown]) {
		o.streak = append(o.streak, f.IDs[unknown])
		if t.InDoubt() {
			o.beginInterval(now)
		}
	}
	if len(excused) > 0 && !now.Before(o.restUntil) {
		t.extendSearch(now, f.Took, len(excused))
	}
	return excused
}

func (o *outage[ID]) beginInterval(now time.Time) {
	o.interval = backoff.Next(o.interval, minInterval, maxInterval)
	o.countAt = now.Add(o.interval)
}

// remember keeps a message's first failure. It forgets old messages, because many are dead-lettered or go to other consumers.
func (t *Triage[ID, H]) remember(id ID, suspect bool) {
	first := t.firstFailure(id)
	if first == 0 {
		first = t.Begin()
	}
	if suspect {
		if t.suspects == nil || len(t.suspects) >= maxRemembered {
			t.suspects = make(map[ID]Ticket)
		}
		t.suspects[id] = first
		return
	}
	if t.failed == nil || len(t.failed) >= maxRemembered {
		t.failedEarlier, t.failed = t.failed, make(map[ID]Ticket)
	}
	t.failed[id] = first
	delete(t.suspects, id)
}

// extendSearch starts or continues the search after a call whose messages will be held. The time of calls postpones the
// deadline, so a search gets through a backlog, but a trickle of new messages does not keep it going.
func (t *Triage[ID, H]) extendSearch(now time.Time, took time.Duration, messages int) {
	o := &t.outage
	latest := now.Add(o.interval + took)
	if t.Shared {
		latest = now.Add(sharedWait + took)
	}
	if o.began.IsZero() {
		o.began, o.deadline = now, latest
	}
	limits := []time.Time{o.deadline.Add(took + callOverhead), latest, o.began.Add(maxSearchTime)}
	o.deadline = slices.MinFunc(limits, time.Time.Compare)
	o.held += messages
	if limit := max(o.limit, minLimit); o.held >= limit {
		o.limit, o.rest = min(2*limit, maxLimit), backoff.Next(o.rest, minRest, maxRest)
		t.Rest(now.Add(o.rest))
	}
}
