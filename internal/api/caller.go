package api

import (
	"strconv"
	"strings"
	"time"
)

// Caller identifies the sender of a request, for message traces. It is a single string, so that it is cheap to pass, compare and
// log:
//
//	account, user, key, address, node, push, answer      separated by line feeds; empty fields at the end are left out
//
// Without a push, the last field has the value of WithRelated, WithRemoval or WithImport.
// A Caller has no identity for operations that the cluster starts on its own.
type Caller string

// CallerInfo has the identity fields of a Caller.
type CallerInfo struct {
	Account string `json:"account,omitempty"`
	User    string `json:"user,omitempty"` // empty: the account's root user
	Key     string `json:"key,omitempty"`
	Address string `json:"address,omitempty"` // without the port
	Node    NodeID `json:"node,omitempty"`    // the node that pushes the message; Key is empty then

	AccountName string `json:"accountName,omitempty"` // not part of a Caller; set in a trace if its reader may see the name
}

// PushResult is the outcome of one attempt to push a message.
type PushResult struct {
	Accepted bool
	Answer   string // the endpoint's response, or why there was none

	CircuitOpen bool // the attempt failed, and the circuit breaker is open after it
	Blocked     bool // the cluster's own configuration prevented the attempt, so it does not count

	Pace Pace // zero if it is not reported
}

// Pace describes how fast a subscription is delivered after an attempt.
type Pace struct {
	Concurrency int           // how many attempts may run at once
	Throttled   time.Duration // for how long no attempt begins, because the endpoint has answered 429
	Slowdown    string        // why adaptive pacing holds messages back, or ""
}

// The values of Pace.Slowdown.
const (
	SlowedByRefusals = "refusals" // status 429 or 503 pauses all messages
	SlowedByErrors   = "errors"   // failures have lowered the concurrency
)

// MaxPushAnswer is the maximum length of PushResult.Answer in bytes.
const MaxPushAnswer = 200

// The fields of a Caller.
const (
	callerAccount = iota
	callerUser
	callerKey
	callerAddress
	callerNode
	callerPush
	callerAnswer
	callerFields
)

// Caller packs the fields. They must not contain line feeds.
func (w CallerInfo) Caller() Caller {
	f := [callerFields]string{callerAccount: w.Account, callerUser: w.User, callerKey: w.Key, callerAddress: w.Address}
	if w.Node != 0 {
		f[callerNode] = strconv.FormatUint(uint64(w.Node), 10)
	}
	return packCaller(&f)
}

// Info unpacks the identity fields.
func (c Caller) Info() CallerInfo {
	f := c.fields()
	node, _ := strconv.ParseUint(f[callerNode], 10, 64) // 0 if there is none
	return CallerInfo{Account: f[callerAccount], User: f[callerUser], Key: f[callerKey], Address: f[callerAddress], Node: NodeID(node)}
}

// WithPushResult returns the caller with the outcome of a push added, for the request that completes the push.
func (c Caller) WithPushResult(r PushResult) Caller {
	f := c.fields()
	f[callerPush], f[callerAnswer] = strconv.FormatBool(r.Accepted), r.Answer
	if r.CircuitOpen {
		f[callerPush] = pushCircuitOpen
	}
	if r.Blocked {
		f[callerPush] = pushBlocked
	}
	if p := r.Pace; p != (Pace{}) {
		f[callerPush] += " " + strconv.Itoa(p.Concurrency) + " " + strconv.FormatInt(p.Throttled.Milliseconds(), 10)
	}
	if r.Pace.Slowdown != "" {
		f[callerPush] += " " + r.Pace.Slowdown
	}
	return packCaller(&f)
}

// These values replace "false" in the push field. Earlier releases read every value but "true" as a failure.
// The concurrency, the milliseconds and any slowdown of a Pace follow the value, each after a space.
const (
	pushCircuitOpen = "open"
	pushBlocked     = "blocked"
)

// WithRemoval returns the caller for a request that removes messages for a reason which its kind does not tell. Earlier releases
// ignore the reason.
func (c Caller) WithRemoval(r Removal) Caller {
	f := c.fields()
	f[callerPush], f[callerAnswer] = "", r.String()
	return packCaller(&f)
}

// Removal returns the reason that WithRemoval has added, if there is one.
func (c Caller) Removal() (r Removal, given bool) {
	if !c.hasResult() {
		return 0, false
	}
	f := c.fields()
	for r := range RemovalEnd {
		if f[callerPush] == "" && f[callerAnswer] == r.String() {
			return r, true
		}
	}
	return 0, false
}

// hasResult reports whether the caller has more than the identity fields. It avoids the allocation of fields for most callers.
func (c Caller) hasResult() bool { return strings.Count(string(c), "\n") >= callerPush }

// WithRelated returns the caller for a step of resending a dead letter. When the copy is sent, id is the dead letter. When the dead
// letter is deleted, id is the copy.
func (c Caller) WithRelated(id MsgID) Caller {
	f := c.fields()
	f[callerPush], f[callerAnswer] = "", id.String()
	return packCaller(&f)
}

// Related returns the id that WithRelated has added, or 0.
func (c Caller) Related() MsgID {
	f := c.fields()
	if f[callerPush] != "" {
		return 0
	}
	id, _ := strconv.ParseUint(f[callerAnswer], 10, 64) // 0 if there is none
	return MsgID(id)
}

const importPrefix = "import "

// WithImport returns the caller for a send that copies a message from another service. digest identifies the message
// there. Earlier releases ignore it.
func (c Caller) WithImport(digest string) Caller {
	f := c.fields()
	f[callerPush], f[callerAnswer] = "", importPrefix+digest
	return packCaller(&f)
}

// Import returns the digest that WithImport has added, or "".
func (c Caller) Import() string {
	f := c.fields()
	digest, found := strings.CutPrefix(f[callerAnswer], importPrefix)
	if !found || f[callerPush] != "" {
		return ""
	}
	return digest
}

// PushResult returns the outcome that WithPushResult has added, if there is one.
func (c Caller) PushResult() (r PushResult, reported bool) {
	if !c.hasResult() {
		return r, false
	}
	f := c.fields()
	push, pace, hasPace := strings.Cut(f[callerPush], " ")
	r = PushResult{Accepted: push == "true", Answer: f[callerAnswer], CircuitOpen: push == pushCircuitOpen, Blocked: push == pushBlocked}
	if hasPace {
		concurrency, rest, _ := strings.Cut(pace, " ")
		throttled, slowdown, _ := strings.Cut(rest, " ")
		r.Pace.Slowdown = slowdown
		r.Pace.Concurrency, _ = strconv.Atoi(concurrency) // WithPushResult has written both numbers
		ms, _ := strconv.ParseInt(throttled, 10, 64)
		r.Pace.Throttled = time.Duration(ms) * time.Millisecond
	}
	return r, push != ""
}

func (c Caller) fields() (f [callerFields]string) {
	copy(f[:], strings.SplitN(string(c), "\n", callerFields))
	return f
}

func packCaller(f *[callerFields]string) Caller {
	return Caller(strings.TrimRight(strings.Join(f[:], "\n"), "\n"))
}
