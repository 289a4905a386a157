package route

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/observe/trace"
)

// siteFindings is a site's reply to an api.ReadTrace of the other site. The zero value stands for no reply.
type siteFindings struct {
	Sets     []trace.Findings `json:"sets"`
	Answered bool             `json:"answered"`           // by all sets
	Failover *api.Switch      `json:"failover,omitempty"` // the site's last forced failover
	// Began and Ended are the times of the search on the site's clock, in Unix milliseconds.
	Began int64 `json:"began"`
	Ended int64 `json:"ended"`

	ahead int64 // see trace.Interleave; set by the site that has asked
}

// traceHere answers the other site. That site removes the events which its client may not see.
func (r *Router) traceHere(ctx context.Context, id api.MsgID) *api.Reply {
	ctx, cancel := clock.WithTimeout(ctx, r.cfg.Clock, traceTimeout-time.Second) // a partial reply must arrive in time
	defer cancel()
	table, began := r.cfg.Meta.Table(), r.cfg.Clock.Now()
	sets, err := r.readTraces(ctx, table.DataSets(), id)
	return &api.Reply{Payload: api.Payload(siteFindings{
		Sets: sets, Answered: err == nil, Failover: table.Sites().LastFailover(),
		Began: began.UnixMilli(), Ended: r.cfg.Clock.Now().UnixMilli(),
	})}
}

// traceThere asks the other site.
func (r *Router) traceThere(ctx context.Context, id api.MsgID) siteFindings {
	asked := r.cfg.Clock.Now()
	reply, err := api.RefusalToError(r.There(ctx, api.Request{Call: &api.ReadTrace{ID: id}}))
	if err != nil {
		return siteFindings{}
	}
	found, err := api.ReadPayload[siteFindings](reply.Payload)
	if err != nil {
		return siteFindings{}
	}
	// The search ran between the request and the reply. If its times say otherwise, the clocks differ by at least that much.
	found.ahead = min(found.Began-asked.UnixMilli(), 0) + max(found.Ended-r.cfg.Clock.Now().UnixMilli(), 0)
	return found
}

// mergeWith returns the findings of both sites. They are incomplete if a site recorded the last event of a shard and
// then lost that shard in a forced failover: the trace cannot tell whether the promoted shard has that change.
func (there *siteFindings) mergeWith(table Table, here []trace.Findings) []trace.Findings {
	uncertain := false
	for shard, last := range trace.Interleave(here, there.Sets, there.ahead) {
		if last.Kind.OfTopic() { // it has changed no message
			continue
		}
		failover, at := there.Failover, last.Time+there.ahead
		if last.OtherSite {
			failover, at = table.Sites().LastFailover(), last.Time-there.ahead
		}
		unit := shard.Queue()
		if s := table.SubscriptionByShard(shard); s != nil {
			unit = api.QueueID(s.Topic)
		}
		if failover != nil && failover.AbortReason == "" && failover.Covers(unit) {
			uncertain = uncertain || failover.InProgress() || at <= failover.Ended
		}
	}
	return append(append(here, there.Sets...), trace.Findings{Incomplete: uncertain})
}
