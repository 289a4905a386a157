package check

import (
	"encoding/json"
	"io"
	"slices"
	"time"
)

// event is one line of a history file, which has one JSON object per line, in time order. An "invoke" has the request. A later "ok"
// or "fail" has the same operation number and the reply. An operation with an unknown outcome has no second line. A "jump" stands
// for a Jump.
//
//	{"type":"invoke","at":1200,"op":{"op":7,"client":2,"kind":"send","queue":"q1","call":1200,"bodies":["c2.3"]}}
//	{"type":"ok","at":5100,"op":{"op":7,"client":2,"kind":"send","queue":"q1","call":1200,"bodies":["c2.3"],"ids":[…]}}
type event struct {
	Type  string        `json:"type"`
	At    time.Duration `json:"at"`
	Op    *Op           `json:"op,omitempty"`
	Ahead time.Duration `json:"ahead,omitempty"`
}

const (
	typeInvoke = "invoke"
	typeJump   = "jump"
)

// Write writes the history as JSON lines.
func (h *History) Write(w io.Writer) error {
	events := make([]event, 0, 2*len(h.Ops)+len(h.Jumps))
	for _, op := range h.Ops {
		invocation := *op
		invocation.IDs, invocation.Messages, invocation.Done, invocation.Counts, invocation.Refused, invocation.AnswerReceived = nil, nil, nil, nil, "", 0
		invocation.TopicTime = 0
		events = append(events, event{Type: typeInvoke, At: op.Call, Op: &invocation})
		if op.Outcome != Info {
			events = append(events, event{Type: string(op.Outcome), At: op.Return, Op: op})
		}
	}
	for _, j := range h.Jumps {
		events = append(events, event{Type: typeJump, At: j.At, Ahead: j.Ahead})
	}
	slices.SortStableFunc(events, func(a, b event) int { return int(a.At - b.At) })
	enc := json.NewEncoder(w)
	for i := range events {
		if err := enc.Encode(&events[i]); err != nil {
			return err
		}
	}
	return nil
}
