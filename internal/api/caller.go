package api

import (
	"strconv"
	"strings"
)

// Caller identifies the sender of a request, for message traces. It is a single string, so that it is cheap to pass, compare and
// log:
//
//	account, user, key, address, node, push, answer      separated by line feeds; empty fields at the end are left out
//
// Without a push, the last field has the id of a related message; see WithRelated. A Caller is empty for operations that the cluster
// starts on its own.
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
}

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
	return packCaller(&f)
}

// pushCircuitOpen replaces "false" in the push field. Release 0.2.0 reads every value but "true" as a failure.
const pushCircuitOpen = "open"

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

// PushResult returns the outcome that WithPushResult has added, if there is one.
func (c Caller) PushResult() (r PushResult, reported bool) {
	if strings.Count(string(c), "\n") < callerPush { // avoids the allocation for most callers
		return r, false
	}
	f := c.fields()
	return PushResult{Accepted: f[callerPush] == "true", Answer: f[callerAnswer], CircuitOpen: f[callerPush] == pushCircuitOpen}, f[callerPush] != ""
}

func (c Caller) fields() (f [callerFields]string) {
	copy(f[:], strings.SplitN(string(c), "\n", callerFields))
	return f
}

func packCaller(f *[callerFields]string) Caller {
	return Caller(strings.TrimRight(strings.Join(f[:], "\n"), "\n"))
}
