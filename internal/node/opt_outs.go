package node

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

// skippedDelays returns adminapi.State.SkippedDelays.
func skippedDelays(table *meta.Table) (list adminapi.OptOuts) {
	for _, s := range table.AllSubscriptions() {
		if s.Protocol != api.ProtocolQueue || s.UsesQueueDelay() {
			continue
		}
		if q := table.QueueOf(s); q != nil && q.Attributes.Delay > 0 {
			account, topic := table.SubscriberOf(s)
			list.Add(adminapi.OptOut{Account: account, Queue: q.Name, Topic: topic, Subscription: s.Name})
		}
	}
	return list
}

// fifoWithoutWindow returns adminapi.State.FIFOWithoutWindow.
func fifoWithoutWindow(table *meta.Table) (list adminapi.OptOuts) {
	for _, q := range table.AllQueues() {
		if q.Attributes.Groups.FIFO && q.Attributes.Dedup.Window == 0 {
			list.Add(adminapi.OptOut{Account: q.Owner, Queue: q.Name, Shards: len(q.Shards)})
		}
	}
	return list
}
