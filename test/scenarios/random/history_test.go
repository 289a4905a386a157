package random

import (
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
)

const notRestored = "reconciliation omits a message"

// checkHistory passes the history to the checker, after removing the promises that the product does not make.
func (r *run) checkHistory() {
	delivered := r.deliveredLabels()
	r.history.Uncertain = map[api.MsgID]bool{}
	for _, res := range r.resources {
		for _, op := range r.history.Ops {
			if op.Queue != listedName(res.name) {
				continue
			}
			if r.mayBeUndone(op) && res.stored(op) && !delivered[op.Bodies[0]] {
				r.reportLostInFailover(op)
			}
			if op.Kind == check.Publish && res.changes {
				r.exemptPublish(res, op)
			}
		}
	}
	r.exemptUndone()
	r.history.Invoke(&check.Op{Kind: check.Raise, Level: int(api.NewestLevel)}).Finish(0, check.OK)
	report := check.Check(&r.history)
	for _, v := range report.Violations {
		if v.Rule == "R1" && r.takeovers > 1 { // I6 still checks that no handle repeats
			r.exempt("a handle is lower than those of a site whose failover was undone")
			continue
		}
		r.report(finding{rule: v.Rule, text: v.Text})
	}
	for reason, n := range report.Exemptions {
		r.count("exemption: "+reason, n)
	}
	r.count("checked: messages in histories", report.Messages)
}

func (r *run) deliveredLabels() map[string]bool {
	labels := map[string]bool{}
	for _, op := range r.history.Ops {
		for _, m := range op.Messages {
			labels[m.Body] = true
		}
	}
	return labels
}

// stored reports whether the operation has certainly stored a message for the resource's queue.
func (res *resource) stored(op *check.Op) bool {
	if op.Outcome != check.OK || len(op.Bodies) == 0 {
		return false
	}
	return res.kind != snsTopic || (!res.changes && op.Tags[0] == "red")
}

// mayBeDiscarded reports whether a purge, or the end of a subscription, may have removed the message of an operation.
// The deletion of a subscription takes effect later if its topic is out of reach.
func (r *run) mayBeDiscarded(sent *check.Op) bool {
	return slices.ContainsFunc(r.history.Ops, func(op *check.Op) bool {
		discards := op.Kind == check.Unsubscribe || (op.Kind == check.Clear && op.LatestEffect() > sent.Call)
		return discards && op.Queue == sent.Queue && op.Outcome != check.Fail
	})
}

// mayBeUndone reports whether a forced failover may have lost the effect of an operation.
func (r *run) mayBeUndone(op *check.Op) bool {
	return op.Call < r.forcedUntil && (kindOf(op.Queue) != synchronousQueue || r.takeovers > 1)
}

func (r *run) reportLostInFailover(op *check.Op) {
	switch {
	case r.unlinked:
		r.exempt("a message was lost with an unlinked site")
	case r.mayBeDiscarded(op):
		r.exempt("a message from before a forced failover may have been purged or unsubscribed")
	default:
		r.reportError(notRestored, fmt.Errorf("%s %d of %s was never delivered", op.Kind, op.ID, op.Bodies[0]))
	}
}

// exemptPublish handles a topic whose subscription changes, which the checker takes for one that matches everything.
// probeTopic checks the filter instead.
func (r *run) exemptPublish(res *resource, op *check.Op) {
	op.Refused = ""
	if op.Outcome == check.OK && (!res.stored(op) || r.mayBeDiscarded(op)) {
		r.exempt("a message need not arrive, because its subscription was changed")
		op.Outcome, op.Return = check.Info, check.Never
	}
}

// exemptUndone marks what a forced failover may have undone. Such a message may be delivered again, or out of order.
func (r *run) exemptUndone() {
	undone := map[string]bool{}
	for _, op := range r.history.Ops {
		if op.Kind == check.PauseQueue && op.Outcome == check.OK && r.forced() && op.Call < r.forcedUntil {
			r.exempt("a forced failover may have undone a pause")
			op.Outcome, op.Return = check.Info, check.Never
		}
		// Each site may have added a subscription for the same queue, which then gets two copies.
		twice := op.Kind == check.Publish && r.forced() && r.resource(op.Queue).changes
		if len(op.Bodies) > 0 && (r.mayBeUndone(op) || twice) {
			undone[op.Bodies[0]] = true
			for _, id := range op.IDs {
				r.history.Uncertain[id] = true
			}
		}
	}
	for _, op := range r.history.Ops {
		for _, m := range op.Messages {
			r.history.Uncertain[m.ID] = r.history.Uncertain[m.ID] || undone[m.Body]
		}
	}
}
