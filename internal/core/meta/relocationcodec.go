package meta

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

func (s *Subject) fields(f *form) {
	names(f, &s.Owner, &s.Name)
	f.Bool(&s.Topic)
}

func (c *Relocate) fields(f *form) {
	c.Subject.fields(f)
	unsigned(f, &c.Epoch)
	unsigned(f, &c.Way)
	unsigned(f, &c.Ordinal)
	codec.Uints(&f.Form, &c.Sets)
	text(f, &c.Why)
}

func (c *ReportRelocation) fields(f *form) {
	unsigned(f, &c.Of)
	unsigned(f, &c.Epoch)
	unsigned(f, &c.Stage)
	unsigned(f, &c.Floor)
	text(f, &c.Why)
	if c.Discards != nil || (!f.Writes && f.Len() > 0) { // earlier releases cannot read this field
		discards(f, allocOnRead(f, &c.Discards))
	}
}

func discards(f *form, d *api.Discards) {
	optionalTimestamp(f, &d.LastLoss)
	for r := api.FirstDiscard; r <= api.DiscardOwnerDeleted; r++ {
		signed(f, &d.Counts[r])
	}
}

func (c *Pin) fields(f *form) {
	c.Subject.fields(f)
	f.Bool(&c.Pinned)
}

func placement(f *form, p *api.Placement) {
	unsigned(f, &p.Relocations)
	unsigned(f, &p.CounterFloor)
	signed(f, &p.Since)
	f.Bool(&p.Pinned)
}

// layout encodes or decodes the fields that a queue has from featureRelocation on.
func layout(f *form, q *api.Queue) {
	placement(f, &q.Placement)
	for i := range q.Shards {
		f.Bool(&q.Shards[i].Sealed)
	}
}

func relocation(f *form, r *api.Relocation) {
	unsigned(f, &r.QueueID)
	f.Bool(&r.Topic)
	names(f, &r.Owner, &r.Name, &r.Reason)
	unsigned(f, &r.Epoch)
	unsigned(f, &r.Method)
	unsigned(f, &r.Stage)
	unsigned(f, &r.Version)
	signed(f, &r.Began)
	signed(f, &r.Ended)
	for _, list := range []*[]api.Shard{&r.From, &r.To} {
		for i := range codec.List(&f.Form, list, 4) {
			s := &(*list)[i]
			unsigned(f, &s.ID)
			setID(f, &s.Set)
			unsigned(f, &s.Epoch)
			f.Bool(&s.Sealed)
		}
	}
	if f.readingOK() && (len(r.From) == 0 || len(r.To) == 0 && r.Method != api.Retiring) {
		f.fail("shards of a relocation")
	}
}

func (t *tables) relocationFields(f *form) {
	tree(f, "relocations", t.relocations, func(of *api.QueueID, r **api.Relocation) {
		relocation(f, allocOnRead(f, r))
		*of = (*r).QueueID
	})
	for i := range codec.List(&f.Form, &t.endedRelocations, 12) {
		relocation(f, allocOnRead(f, &t.endedRelocations[i]))
	}
}
