package client

import (
	"encoding/json"
	"time"

	"github.com/opencmq/cmq/client/internal/wire"
)

// The Reasons of an ErrThrottled that ends with time, unlike that from the quota of connections.
const (
	reasonRateQuota     = "rate_quota"
	reasonRequestMemory = "request_memory"
)

// reasonConnectionQuota is the Reason of an ErrThrottled for a connection that the account may not have.
const reasonConnectionQuota = "connection_quota"

// Args returns the values that Message names, in their order: for example, a parameter's name or a quota.
func (e *Error) Args() (args []string) {
	_ = json.Unmarshal([]byte(e.args), &args) // empty, or written by withCause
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
