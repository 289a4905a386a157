package command

import (
	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/codec"
)

func handover(f *codec.Form, c *cmq.Handover) {
	if !f.Writes {
		*c = cmq.Handover{}
	}
	if codec.Uint(f, &c.Step); c.Step == 0 || c.Step >= cmq.StepEnd {
		f.Fail()
	}
	codec.Uint(f, &c.Epoch)
	f.Bool(&c.Topic)
	switch c.Step {
	case cmq.StepOpen:
		codec.Uint(f, &c.Version)
		Attributes(f, &c.Attributes)
		codec.Uint(f, &c.Floor)
	case cmq.StepInherit:
		Part(f, &c.Part)
		Part(f, &c.From)
		f.Bytes(&c.Legacy)
	}
}

// Part is the keys of one active shard.
func Part(f *codec.Form, p *cmq.Part) {
	codec.Uint(f, &p.Nth)
	if codec.Uint(f, &p.Of); p.Of > cmq.MaxActiveShards || p.Nth >= max(p.Of, 1) {
		f.Fail()
	}
}

func feed(f *codec.Form, feed *cmq.Feed) {
	codec.Uint(f, &feed.Term)
	codec.Uint(f, &feed.Number)
}
