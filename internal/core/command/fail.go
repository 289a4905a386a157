package command

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// Fail makes a subscription keep messages that it gives up. The leader logs it in
// place of the Delete or Forget that would discard them. So a mirror needs no level to follow the active shard.
type Fail struct {
	Handles []api.Handle // as in a Delete
	Number  uint64       // as in a Forget
	Reason  api.Removal  // see api.Removal.IsFailure
	Cause   string       // for the trace
}

// Kind implements api.Call.
func (*Fail) Kind() api.Kind { return kindFail }

func (c *Fail) fields(f *codec.Form) {
	codec.Uints(f, &c.Handles)
	codec.Uint(f, &c.Number)
	codec.Uint(f, &c.Reason)
	f.Text(&c.Cause)
}

func changeFailed(f *codec.Form, c *api.ChangeFailed) {
	codec.Uint(f, &c.Action)
	spans(f, &c.Spans)
	(*LaneSeq)(&c.From).fields(f)
	codec.Uint(f, &c.Leave)
}

func spans(f *codec.Form, list *[]api.Span) {
	for i := range codec.List(f, list, 3) {
		codec.Int(f, &(*list)[i].Lane)
		codec.Uint(f, &(*list)[i].Seq)
		codec.Uint(f, &(*list)[i].N)
	}
}
