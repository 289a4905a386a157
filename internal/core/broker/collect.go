package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/queue"
)

// StateDecoder returns the state that a copy or mirror has received, or nil if the state is invalid or one of its
// prepared messages was not staged.
type StateDecoder = func() *UnitSnapshot

// collect appends one part of a unit's state to the earlier parts. With the last part, it returns the decoded state. ok
// is false if a part is out of order or the state cannot be decoded.
func (b *Broker) collect(t *ownership, c *command.Install, out *Output) (_ *UnitSnapshot, whole, ok bool) {
	if c.Offset == 0 {
		t.state = nil
	}
	if c.Offset == 0 || len(c.Bytes) > 0 {
		t.dropDecoded()
	}
	if c.Offset != uint64(len(t.state)) {
		return nil, false, false
	}
	t.state = append(t.state, c.Bytes...)
	if !c.Last {
		if len(c.Bytes) == 0 {
			out.Collected = append(out.Collected, t.id)
		}
		return nil, false, true
	}
	decode := t.decoded
	if decode == nil {
		decode = b.stateDecoder(t)
	}
	t.dropDecoded()
	f := decode()
	if f == nil {
		return nil, true, false
	}
	for _, m := range f.members {
		if b.shardOfCopy(t, m.id) == nil {
			return nil, true, false
		}
	}
	return f, true, true
}

// stateDecoder returns a function that decodes the parts received so far, and points the state's prepared messages to
// their locations in this set. The function reads nothing that the broker changes later.
func (b *Broker) stateDecoder(t *ownership) StateDecoder {
	unit, state := t.id, t.state
	staged := make(map[api.ShardID]queue.Shard)
	for _, m := range b.members(unit) {
		staged[m.id] = m.shard.Freeze()
	}
	return func() *UnitSnapshot {
		f, ok := readUnit(state, unit)
		for _, m := range f.members {
			locations := staged[m.id]
			ok = ok && m.shard.AdoptStaged(&locations, f.set)
		}
		if !ok {
			return nil
		}
		return &f
	}
}

// DecodeAhead lets the caller decode the state of a unit in Output.Collected on another goroutine, because that takes
// time in proportion to the state. It returns the function to call there, or nil if the unit awaits no last part.
//
// once must behave like sync.OnceValue: the last part calls the same function, and so gets its result. The last part
// has the same effect on a replica that did not call DecodeAhead.
func (b *Broker) DecodeAhead(unit api.ShardID, once func(StateDecoder) StateDecoder) StateDecoder {
	t := b.ownershipOf(unit)
	if t == nil || len(t.state) == 0 {
		return nil
	}
	t.decoded = once(b.stateDecoder(t))
	return t.decoded
}

// dropDecoded discards the result of DecodeAhead, because its input changes. t may be nil.
func (t *ownership) dropDecoded() {
	if t != nil {
		t.decoded = nil
	}
}
