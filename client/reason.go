package client

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/client/internal/wire"
)

// reasonRateQuota is the Reason of an ErrThrottled from a quota that recovers with time, unlike that of connections.
const reasonRateQuota = "rate_quota"

// Args returns the values that Message names, in their order: for example, a parameter's name or a quota.
func (e *Error) Args() (args []string) {
	_ = json.Unmarshal([]byte(e.explained().args), &args) // empty, or written by withCause
	return args
}

// withCause adds what the server has sent besides the numbers and the text, and returns e.
func (e *Error) withCause(c wire.Cause) *Error {
	e.Reason, e.retryAfter = c.Reason, time.Duration(c.RetryAfterMs)*time.Millisecond
	if len(c.Args) > 0 {
		args, _ := json.Marshal(c.Args) // cannot fail for strings
		e.args = string(args)
	}
	return e
}

// causeIn returns the cause in a response over HTTP.
func causeIn(response []byte) (c wire.Cause) {
	s := scanner{b: response}
	s.members(func(key []byte) { decodeCause(&c, &s, key) })
	return c
}

// decodeCause reads a member of an error's JSON object into c, or skips it.
func decodeCause(c *wire.Cause, s *scanner, key []byte) {
	switch string(key) {
	case "reason":
		c.Reason = s.str()
	case "reasonArgs":
		s.elements(func() { c.Args = append(c.Args, s.str()) })
	case "retryAfterMs":
		c.RetryAfterMs = uint32(s.num())
	default:
		s.skip()
	}
}

// explained returns e if it has a reason. Servers before release 0.5.0 send none, so for them it returns a copy with
// what the text tells. No other code of the SDK searches the text of an error.
func (e *Error) explained() *Error {
	if e.Reason != "" {
		return e
	}
	var c wire.Cause
	if quota, rest, found := strings.Cut(e.Message, "; try again in "); found {
		digits, _, _ := strings.Cut(rest, " ms")
		if ms, err := strconv.ParseUint(digits, 10, 32); err == nil {
			c.RetryAfterMs = uint32(ms)
		}
		if strings.HasSuffix(quota, " a second") {
			c.Reason = reasonRateQuota
		}
	}
	for _, around := range [...][2]string{
		{"lacked of required parameter ", ""},
		{"parameter ", " value or length is out of range"},
		{"", " parameter batch size is out of range"},
	} {
		rest, begins := strings.CutPrefix(e.Message, around[0])
		if parameter, ends := strings.CutSuffix(rest, around[1]); begins && ends {
			c.Args = []string{parameter}
		}
	}
	inferred := *e
	return inferred.withCause(c)
}
