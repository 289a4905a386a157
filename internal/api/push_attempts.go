package api

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
)

// PushAttempt is a finished attempt to push a message, as the traces have recorded it.
type PushAttempt struct {
	Time     int64  `json:"time"`             // of its end, as shown to users, in Unix milliseconds
	ID       MsgID  `json:"id,omitempty"`     // 0: the search has not reached the arrival of the message
	Number   int    `json:"number,omitempty"` // from 1; 0: the search has not reached the beginning of the attempt
	Took     int64  `json:"took,omitempty"`   // milliseconds from the lock of the message until the recorded result
	Accepted bool   `json:"accepted,omitempty"`
	Answer   string `json:"answer,omitempty"` // see PushResult

	// Response has up to MaxFailure bytes from the beginning of an error response, as one line of text without the
	// subscription's credentials. It is empty if it was not kept, or if the reader may not subscribe.
	Response string `json:"response,omitempty"`
}

// AttemptOutcome selects attempts. The zero value selects all.
type AttemptOutcome string

// The outcomes.
const (
	AttemptDelivered AttemptOutcome = "delivered"
	AttemptFailed    AttemptOutcome = "failed"
)

// Valid reports whether o is empty or one of the outcomes.
func (o AttemptOutcome) Valid() bool { return o == "" || o == AttemptDelivered || o == AttemptFailed }

// Selects reports whether an attempt with this result has the outcome.
func (o AttemptOutcome) Selects(accepted bool) bool {
	return o == "" || accepted == (o == AttemptDelivered)
}

// MaxListedAttempts limits a page of attempts.
const MaxListedAttempts = 1000

// AttemptQuery asks for the newest attempts of a subscription that ended between two times, which are inclusive and
// as in PushAttempt.
type AttemptQuery struct {
	Shard   ShardID        `json:"shard"`
	Outcome AttemptOutcome `json:"outcome,omitempty"`
	Since   int64          `json:"since,omitempty"`
	Until   int64          `json:"until,omitempty"` // 0: no limit
	Max     int            `json:"max"`
}

// AttemptList is the answer to an AttemptQuery.
type AttemptList struct {
	Attempts []PushAttempt `json:"attempts,omitempty"` // the newest first
	// Stopped is set if the search has ended early. The list may then lack the attempts up to this time.
	Stopped int64 `json:"stopped,omitempty"`
	// Incomplete is set if a part of the traces is missing, or a set or the other site has not answered.
	Incomplete bool `json:"incomplete,omitempty"`
}

// AttemptPage is a part of a subscription's attempts.
type AttemptPage struct {
	Attempts   []PushAttempt   // the newest first; there may be none even if Next is set
	Next       AttemptPosition // zero: there are no older attempts
	Incomplete bool            // as in AttemptList
}

// AttemptPosition is where a page of attempts begins. It is a time, because the attempts may be in several sets and at
// two sites. The zero value stands for the newest attempt.
type AttemptPosition struct {
	Until int64 // as in AttemptQuery
	Skip  int   // the attempts with exactly that time that earlier pages have
}

// String returns the form that clients see, which is empty for the zero value.
func (p AttemptPosition) String() string {
	if p.Until == 0 {
		return ""
	}
	return fmt.Sprintf("%d.%d", p.Until, p.Skip)
}

// ParseAttemptPosition is the inverse of String.
func ParseAttemptPosition(text string) (p AttemptPosition, ok bool) {
	if text == "" {
		return p, true
	}
	until, skip, _ := strings.Cut(text, ".")
	ms, badUntil := strconv.ParseUint(until, 10, 63)
	n, badSkip := strconv.ParseUint(skip, 10, 16)
	return AttemptPosition{int64(ms), int(n)}, badUntil == nil && badSkip == nil && ms > 0
}

// ResponseText returns the beginning of a response in the form of PushAttempt.Response. Each run of spaces and of
// characters that cannot be printed becomes one space.
func ResponseText(response string) string {
	response = strings.ToValidUTF8(response[:min(len(response), MaxFailure)], " ")
	isBlank := func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }
	return strings.Join(strings.FieldsFunc(response, isBlank), " ")
}
