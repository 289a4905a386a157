package command

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// replay is the part of callFields for a Replay:
//
//	cancel, time, position
func replay(f *codec.Form, c *api.Replay) {
	f.Bool(&c.Cancel)
	codec.Int(f, &c.Start.From)
	codec.Uint(f, &c.Start.At)
}

// replayPage is the part of callFields for a ReplayPage. The log has the ids, the times and the publications in the
// properties of the messages:
//
//	number, from, next, reached, lost, n, n × (position - previous), messages
func replayPage(f *codec.Form, c *api.ReplayPage, op *Op) {
	codec.Uint(f, &c.Number)
	codec.Uint(f, &c.From)
	codec.Uint(f, &c.Next)
	codec.Int(f, &c.Reached)
	f.Bool(&c.Lost)
	previous := c.From
	for i := range codec.List(f, &c.Positions, 1) {
		delta(f, &c.Positions[i], &previous)
	}
	op.messages(f, &c.Bodies, &c.Attributes)
	if op != nil {
		if !f.Writes && op.N != len(c.Positions) {
			f.Fail()
		}
		return
	}
	codec.Uints(f, &c.IDs)
	for i := range codec.List(f, &c.Published, 1) {
		codec.Int(f, &c.Published[i])
	}
	for i := range codec.List(f, &c.Publications, 2) {
		publication(f, &c.Publications[i])
	}
}
