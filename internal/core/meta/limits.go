package meta

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// Quotas are the limits that an operator sets in the configuration of the nodes.
type Quotas struct {
	Queues        int // per owner
	Topics        int // per owner
	Subscriptions int // per topic

	Usage, Audit time.Duration // retention of the two ledgers; 0 leaves the choice to the other nodes
}

// SetQuotas records the limits in a node's configuration. For each limit, the largest value of any node applies. So the start order
// of the nodes does not matter, and no request is refused because the operator forgot to update one node.
type SetQuotas struct {
	Node   api.NodeID
	Quotas Quotas
}

func (c *SetQuotas) fields(f *form) {
	unsigned(f, &c.Node)
	quotas(f, &c.Quotas)
}

func quotas(f *form, q *Quotas) {
	intField(f, &q.Queues)
	intField(f, &q.Topics)
	intField(f, &q.Subscriptions)
	signed(f, &q.Usage)
	signed(f, &q.Audit)
}

func (c *SetQuotas) execute(s *State) Result {
	if c.Node == 0 || min(c.Quotas.Queues, c.Quotas.Topics, c.Quotas.Subscriptions) < 1 || min(c.Quotas.Usage, c.Quotas.Audit) < 0 {
		return Result{Err: api.ErrParameters}
	}
	if old, ok := sortedmap.Get(s.quotas, c.Node); ok && *old == c.Quotas {
		return Result{}
	}
	quotas := c.Quotas
	sortedmap.Set(s.quotas, c.Node, &quotas)
	s.recomputeQuotas()
	s.changed()
	return Result{}
}

// recomputeQuotas sets each limit to the largest value of any node.
func (s *State) recomputeQuotas() {
	s.maxQueues, s.maxTopics, s.maxSubscriptions = 0, 0, 0
	usage, audit := time.Duration(0), time.Duration(0)
	sortedmap.Scan(s.quotas, func(_ api.NodeID, q *Quotas) bool {
		s.maxQueues, s.maxTopics, s.maxSubscriptions = max(s.maxQueues, q.Queues), max(s.maxTopics, q.Topics), max(s.maxSubscriptions, q.Subscriptions)
		usage, audit = max(usage, q.Usage), max(audit, q.Audit)
		return true
	})
	s.ensureLedger(api.UsageLedger, usage)
	s.ensureLedger(api.AuditLedger, audit)
}

// Quotas returns the limits that currently apply.
func (t *Table) Quotas() Quotas {
	q := Quotas{Queues: t.maxQueues, Topics: t.maxTopics, Subscriptions: t.maxSubscriptions}
	if l := t.ledger(api.UsageLedger); l != nil {
		q.Usage = l.Attributes.MsgRetention
	}
	if l := t.ledger(api.AuditLedger); l != nil {
		q.Audit = l.Attributes.MsgRetention
	}
	return q
}

// QuotasOf returns the limits that the node last reported, or the zero value if it has reported none.
func (t *Table) QuotasOf(node api.NodeID) Quotas {
	if q, ok := sortedmap.Get(t.quotas, node); ok {
		return *q
	}
	return Quotas{}
}
