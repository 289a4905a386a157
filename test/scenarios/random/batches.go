package random

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
)

// sendBatch sends several messages in one request.
func (c caller) sendBatch(a arguments) error {
	c.protocol = a[0]
	op := check.Op{Kind: check.Send}
	var bodies []string
	var options client.SendOptions
	for range a.number(1) {
		label := c.res.newLabel(a.number(2))
		op.Bodies, bodies = append(op.Bodies, label), append(bodies, bodyOf(label))
	}
	if c.res.kind == fifoQueue {
		group := fmt.Sprint("group", c.res.sent.Load()%3)
		for _, label := range op.Bodies {
			options.Keys = append(options.Keys, client.MessageKeys{GroupID: group, DedupID: label})
			op.Keys = append(op.Keys, api.MessageKeys{GroupID: group, DedupID: label})
		}
	}
	return c.record(op, func(op *check.Op, sdk *client.Client) error {
		ids, err := sdk.Queue(op.Queue).BatchSendWith(c.context(), bodies, options)
		for _, id := range ids {
			op.IDs = append(op.IDs, idsOf(id)...)
		}
		return err
	})
}

// poll receives with a long poll. It then extends the locks and deletes the messages, or makes them ready again.
func (c caller) poll(a arguments) error {
	c.protocol = a[0]
	messages, err := c.receiveWithin(time.Second, check.Op{Lock: lock})
	if err != nil || len(messages) == 0 {
		return err
	}
	if a[1] == "keep" {
		return c.onBatch(check.Op{Kind: check.ChangeVisibility}, handlesOf(messages))
	}
	if err := c.onBatch(check.Op{Kind: check.ChangeVisibility, Lock: 2 * lock}, handlesOf(messages)); err != nil {
		return err
	}
	return c.onBatch(check.Op{Kind: check.Delete}, handlesOf(messages))
}

// onBatch deletes messages, or changes their visibility.
func (c caller) onBatch(op check.Op, handles []string) error {
	for _, handle := range handles {
		op.Handles = append(op.Handles, handleOf(handle))
	}
	return c.record(op, func(op *check.Op, sdk *client.Client) (err error) {
		if op.Kind == check.Delete {
			err = sdk.Queue(op.Queue).BatchDelete(c.context(), handles)
		} else {
			err = sdk.Queue(op.Queue).BatchChangeVisibility(c.context(), handles, op.Lock)
		}
		batch, partial := errors.AsType[*client.BatchError](err)
		if err != nil && !partial {
			return err
		}
		for _, handle := range handles {
			refused := func(e client.HandleError) bool { return e.Handle == handle }
			op.Done = append(op.Done, !partial || !slices.ContainsFunc(batch.Failed, refused))
		}
		return nil
	})
}

// useBatches turns some of the SDK's sends and receives into batches and long polls.
func (g *generator) useBatches() {
	for i, s := range g.steps {
		switch {
		case s.verb == "send" && s.args[2] != "aws" && s.args.number(3) <= maxBatch && g.chance(50):
			g.steps[i].verb = "send-batch"
		case s.verb == "receive" && s.args[2] != "aws" && g.chance(50):
			g.steps[i].verb = "poll"
		}
	}
}
