package random

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/node"
)

// A shard combines no groups before it has 1,024. With smallMemory, a node is short of memory before that, and full after
// about 1,100 orders.
const (
	smallMemory = 820_000
	maxOrders   = 4000
)

// limitMemory restarts a node with smallMemory, for the rest of the run.
func (r *run) limitMemory(a arguments) error {
	m := r.machine(a[0])
	if m.down {
		return errors.New("the node is down")
	}
	m.site.Restart(m.Addr.ID, func(o *node.Options) { o.Memory = smallMemory })
	m.startedAt = r.now()
	return nil
}

// fillMemory starts the application orders, and waits until its sends are refused. The number decides its choices.
func (r *run) fillMemory(args arguments) error {
	full := make(chan bool, 1)
	err := r.startApp("orders", args.number(0), func(a *app) {
		defer close(full)
		a.orders(full)
	})
	if err == nil && !<-full {
		return fmt.Errorf("%d groups have not filled the memory of a node", maxOrders)
	}
	return err
}

// orders sends messages of new groups until a node has no memory left. It consumes them when the faults have ended.
func (a *app) orders(full chan<- bool) {
	queue := a.newQueueWithShards("orders.fifo", client.Settings{FIFO: new(true), DedupWindow: new(time.Hour)}, 1)
	b, refused := &book{app: a, ordered: true}, false
	for !refused && a.sent.Load() < maxOrders {
		refused = a.sendOrders(queue, b)
	}
	list := get(a, "groups are listed", func(ctx context.Context) (*client.GroupList, error) {
		return a.queue(queue).ListGroups(ctx, client.ListGroupsOptions{})
	})
	for _, group := range list.Groups {
		if group.Combined {
			a.count("checked: backlogs with combined groups", 1)
			break
		}
	}
	a.send(a.newQueue("plain", client.Settings{}), 1, client.SendOptions{})
	full <- refused
	a.maybeMove(adminapi.Subject{Name: queue})
	for a.apps.healedAt.Load() == 0 {
		<-time.After(100 * time.Millisecond)
	}
	a.drain(queue, b)
	a.must("a drained queue accepts new groups", func(ctx context.Context) error {
		return errorOf(a.queue(queue).SendWith(ctx, "last", client.SendOptions{GroupID: "last", DedupID: "last"}))
	})
}

// sendOrders sends one batch, and reports whether it was refused for lack of memory. The batch begins with the last group
// of the previous batch. These messages are not counted as acknowledged, or they would hide the share of exempt ones.
func (a *app) sendOrders(queue string, b *book) (refused bool) {
	const batch = 16
	first := int(a.sent.Load()) / batch * (batch - 1)
	bodies := a.newBodies(batch)
	var options client.SendOptions
	b.update(bodies, func(e *entry) {
		e.group, e.banned = fmt.Sprint("order", first+len(options.Keys)), ""
		options.Keys = append(options.Keys, client.MessageKeys{GroupID: e.group, DedupID: e.body})
	})
	unknown := false
	a.must("a send succeeds", func(ctx context.Context) error {
		_, err := a.queue(queue).BatchSendWith(ctx, bodies, options)
		refusal, ok := errors.AsType[*client.Error](err)
		refused = ok && refusal.Reason == api.ErrMemoryFull.Reason
		unknown = unknown || (err != nil && !hadNoEffect(err))
		if refused {
			return nil
		}
		return err
	})
	if !refused {
		b.owe(bodies...)
	} else if !unknown {
		b.ban("was refused", bodies...)
	}
	return refused
}

// memoryShortage fills the memory of one node. Other replicas or the mirrors then take over its combined groups.
func (g *generator) memoryShortage() {
	g.layout, g.nodes = oneCluster, 3
	if g.chance(30) {
		g.layout, g.nodes = twoSites, 1
	}
	g.add("limit-memory", g.node("a"))
	g.add("settle")
	g.add("fill-memory", 1+g.IntN(1000))
	g.traffic()
	g.add("check-available q0")
	switch {
	case g.layout == twoSites:
		g.add("switch b all")
	case g.chance(30):
		g.add(g.pick("restart replace-disk"), g.node("a"))
	default:
		g.fault("a")
	}
	g.traffic()
	g.add("await-apps")
}
