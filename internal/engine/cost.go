package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
)

// The loop serves nothing else while it applies an entry, and a small request can cause much work: a publish may touch every
// subscription. So entries are limited, and calls are ordered, by cost instead of size. The cost of a call is its bytes, plus its further
// work converted to bytes. Work is counted in the steps of filterpolicy.Budget, about 5 ns each.
const (
	stepsPerByte       = 4   // so a full entry has 2 million steps
	stepsPerMessage    = 40  // that is received, or placed by reference
	stepsPerLane       = 400 // that is rewound
	stepsPerFlight     = 2   // a message in flight that a rewind or a search passes over
	stepsPerPolicyByte = 16  // that is parsed
)

func (c *Call) cost() int { return c.size + c.steps/stepsPerByte }

// isUnmeasured reports whether the call's work is known only when it is added to an entry.
func (c *Call) isUnmeasured() bool {
	switch c.req.Call.(type) {
	case *api.Publish, *api.Rewind:
		return true
	}
	return false
}

// estimateSteps returns Call.steps for a new request, without reading its messages.
func (m *Machine) estimateSteps(req api.Request) (steps int) {
	switch call := req.Call.(type) {
	case *api.Publish:
		return m.b.CountCandidates(req.Shard, &call.Publication) * broker.StepsPerShare
	case *api.Receive:
		return max(call.Max, 0) * stepsPerMessage
	case *api.ChangeMessage:
		return m.b.InFlight(req.Shard) * stepsPerFlight
	case *api.Job:
		if call.Batch != nil && call.Batch.Retries {
			return len(call.Batch.Ranges) * m.b.InFlight(req.Shard) * stepsPerFlight
		}
	case *api.Spread:
		for i := range call.Shares {
			steps += broker.StepsPerShare + len(call.Shares[i].Indexes)*stepsPerMessage
		}
	case *api.OpenShard:
		return policyBytes(call.Subscriber) * stepsPerPolicyByte
	case *api.SetShard:
		return policyBytes(call.Subscriber) * stepsPerPolicyByte
	}
	return steps
}

// entryCost returns the cost of the entry that is being built. It includes the work for calls that were refused meanwhile.
func (m *Machine) entryCost() int { return m.builder.Size() + m.entrySteps/stepsPerByte }

// chargeMeasured charges the work of a call for which isUnmeasured is true to the entry, and to the call's shard.
func (m *Machine) chargeMeasured(c *Call, steps int) {
	m.entrySteps += steps
	m.stats.Steps.Add(uint64(steps))
	excess := max(steps-c.steps, 0) / stepsPerByte
	m.entryExcess += excess
	m.queue.regular.charge(c, excess)
}

// chargeCostlyShards lets other calls overtake the waiting rewinds and filtered publishes, if the entry that was just filled has cost far more
// than its estimates. The estimates of those calls may be just as wrong.
func (m *Machine) chargeCostlyShards() {
	if m.entryExcess < fifoCost/2 {
		return
	}
	m.queue.regular.advanceOthers(m.entryExcess, func(c *Call) bool {
		if _, isPublish := c.req.Call.(*api.Publish); isPublish {
			return m.b.FiltersMessages(c.req.Shard)
		}
		return c.isUnmeasured()
	})
}

// chargeAdded records the work of a call that has been added to the entry.
func (m *Machine) chargeAdded(c *Call) {
	if !c.isUnmeasured() && c.steps > 0 {
		m.entrySteps += c.steps
		m.stats.Steps.Add(uint64(c.steps))
	}
	var s *api.Subscriber
	switch call := c.req.Call.(type) {
	case *api.OpenShard:
		s = call.Subscriber
	case *api.SetShard:
		s = call.Subscriber
	}
	if policyBytes(s) > 0 {
		m.policyChanges[s.Topic] = m.number
	}
}

// admitPublish measures a publish with the filters that will be in force when it is applied, and refuses it if it is too costly. wait
// means that these filters are not known yet, because an entry that changes them has not been applied.
//
// The publish after a refusal also waits for the entries that are pending when its turn comes. A refusal creates no entry, so nothing else
// would keep a series of refusals from delaying every step of their commit. It must not wait for later entries, which may never end.
func (m *Machine) admitPublish(c *Call, call *api.Publish) (refusal *api.Error, wait bool) {
	unapplied := m.number
	if len(m.pending) > 0 {
		unapplied = m.pending[0].number
	}
	if m.refusedPublish {
		m.refusedPublish, m.publishAfter = false, m.number-1
	}
	if max(m.policyChanges[c.req.Shard], m.publishAfter) >= unapplied {
		return nil, true
	}
	steps, refusal := m.b.MeasurePublish(c.req.Shard, call)
	m.chargeMeasured(c, steps)
	if refusal == nil {
		refusal = m.requireListedSubscription()
	}
	m.refusedPublish = refusal != nil
	return refusal, false
}
