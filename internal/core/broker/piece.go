package broker

import (
	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/core/command"
)

// Piece is what one entry did to a family, as a batch for its copy: at the family's time, and with the id of every message.
type Piece struct {
	Data  []byte // nil: it did nothing
	Slots int
}

// Piece cuts that out of the batch that was just applied, with this output. The error is about a message of it that is damaged.
func (b *Broker) Piece(family cmq.ShardID, batch *command.Batch, out *Output) (Piece, error) {
	var w command.Builder
	w.Reset(command.Header{Level: b.level})
	var messages []command.Stored
	op, ops := command.Op{}, batch.Ops()
	for i := 0; ops.Next(&op); i++ {
		var slots []uint16
		switch r := &out.Results[i]; {
		case len(r.ShippedShares) > 0:
			var own *cmq.Spread
			if own, slots = b.sharesOf(family, op.Call.(*cmq.Spread), r); len(own.Shares) == 0 {
				continue
			}
			op.Call = own
		case r.Shipped == family:
			slots = slotsOf(op.N)
		default:
			continue
		}
		messages = messages[:0]
		for _, slot := range slots {
			m, err := batch.Message(op.First + slot)
			if err != nil {
				return Piece{}, err
			}
			messages = append(messages, m.Named(cmq.NewMsgID(b.set, b.index, op.First+slot)))
		}
		w.AddStored(op, messages)
	}
	if w.Ops() == 0 {
		return Piece{}, nil
	}
	return Piece{w.Finish(b.TimeOf(family, b.time)), w.Slots()}, nil
}

func slotsOf(n int) []uint16 {
	slots := make([]uint16, n)
	for i := range slots {
		slots[i] = uint16(i)
	}
	return slots
}

// sharesOf is a spread with only what it had for a family, and the places of the messages that this takes.
func (b *Broker) sharesOf(family cmq.ShardID, all *cmq.Spread, r *Result) (own *cmq.Spread, places []uint16) {
	own = new(cmq.Spread)
	anew := make(map[uint16]uint16)
	for _, i := range r.ShippedShares {
		share := all.Shares[i]
		if t := b.seatOf(share.Shard); t == nil || t.id != family {
			continue
		}
		share.Places = nil
		for _, place := range all.Shares[i].Places {
			if _, has := anew[place]; !has {
				anew[place], places = uint16(len(places)), append(places, place)
			}
			share.Places = append(share.Places, anew[place])
		}
		own.Shares = append(own.Shares, share)
	}
	return own, places
}
