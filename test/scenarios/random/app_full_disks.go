package random

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// failingPushes has pushes that fail for good, and delayed messages that become due, two or three seconds after its
// start. A script fills the disks before that. Every message must arrive after a redrive, which comes later.
func (a *app) failingPushes() {
	const policy = `{"healthyRetryPolicy":{"minDelayTarget":1,"maxDelayTarget":1,"numRetries":2}}`
	var works atomic.Bool
	pushed, due := a.newBook(), a.newBook()
	topic := a.newWebhook(pushed, works.Load, client.Subscription{
		NotifyContentFormat: client.FormatSNSRaw,
		SNS: client.SNSSettings{
			Confirmation:  client.Confirmed,
			AWSAttributes: &client.Entries{Values: map[string]string{"DeliveryPolicy": policy}},
		},
	})
	queue := a.newQueueWithShards("due", client.Settings{}, 1)
	a.consume(queue, due.take)
	for i := range 3 {
		a.publish(topic, client.PublishOptions{}, pushed)
		a.send(queue, 2, client.SendOptions{GroupID: fmt.Sprint("group", i), Delay: 3 * time.Second}, due)
	}
	a.maybeMove(adminapi.Subject{Name: topic, Topic: true})
	due.await(3 * time.Second)
	a.must("all pushes fail", func(ctx context.Context) error {
		at, err := a.topic(topic).Subscription(ctx, "hook")
		if err == nil && at.MsgCount > 0 {
			return errors.New("some still wait")
		}
		return err
	})
	<-time.After(3 * time.Second) // the failed messages lie on the full disks
	works.Store(true)
	a.must("failed messages are redriven", func(ctx context.Context) error {
		return errorOf(a.topic(topic).RedriveFailed(ctx, "hook", client.FailedOptions{}))
	})
	pushed.await(0)
	a.awaitDelivered(topic)
}

// failingPushesOnFullDisks fills all disks of a site while pushes fail, with a fault or a switchover meanwhile.
func (g *generator) failingPushesOnFullDisks() {
	g.layout = g.pick(oneCluster + " " + oneCluster + " " + twoSites)
	g.nodes = []int{1, 3, 3}[g.IntN(3)]
	for range 3 {
		g.add("use failing-pushes", 1+g.IntN(1000))
	}
	g.add("wait", g.pick("1s 1500ms"))
	site := g.site()
	for i := range g.nodes {
		g.add("fill-disk", fmt.Sprint(site, 1+i))
	}
	g.add("wait", g.pick("1s 3s"))
	if g.layout == twoSites && g.chance(50) {
		g.add("switch b all")
	} else {
		g.fault("a")
	}
	g.add("wait", g.pick("2s 6s"))
	g.add("await-apps")
	g.traffic()
}
