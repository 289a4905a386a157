//go:build soak && unix

package random

import (
	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/cluster"
)

// steadyLoad sends and receives on a queue of its own, so that every fault meets traffic.
type steadyLoad struct {
	*cluster.Load
	queue       string
	ledger      *cluster.Ledger
	interrupted bool
}

const steadyLoadRule = "steady load"

// undoing lists the steps that may undo acknowledged requests. A ledger cannot judge their effects; the history does.
var undoing = []string{"failover", "unlink", "recover", "restore"}

func (p *processes) startSteadyLoad(queue string) *steadyLoad {
	c, ledger := p.clusters[p.sites[0]], cluster.NewLedger()
	c.CreateQueueWith(p.t.Context(), queue, client.Settings{VisibilityTimeout: new(lock)})
	p.otherQueues = append(p.otherQueues, adminapi.Subject{Name: queue})
	options := cluster.LoadOptions{Senders: 2, Receivers: 2, Every: sendInterval, Leave: 5}
	return &steadyLoad{Load: c.Load(p.t.Context(), queue, ledger, options), queue: queue, ledger: ledger}
}

// interruptSteadyLoad ends the load before a step of the list undoing.
func (p *processes) interruptSteadyLoad() {
	if !p.steady.interrupted {
		p.steady.interrupted = true
		p.steady.Stop()
		p.checkLedger()
	}
}

// finishSteadyLoad requires progress, and every acknowledged message. With two sites, it first switches to site b,
// which must be able to serve even if the script's switchovers were refused.
func (p *processes) finishSteadyLoad() {
	if p.steady.interrupted {
		if !p.unlinked && len(p.rollbacks) == 0 { // reconciliation has restored what a failover has left behind
			p.drainSteadyLoad()
		} else {
			p.exempt("the steady load is not drained after a recovery, a restore or an unlink")
		}
		p.steady = p.startSteadyLoad("steady-again")
		p.awaitProgress()
	}
	if len(p.sites) > 1 {
		p.mustConverge("final switchover", func() error {
			return errorOf(p.command("site", "switch", "--to", "site-2", "--admin", p.machine("b1").Addr.Admin))
		})
		p.count("checked: final switchovers", 1)
	}
	p.awaitProgress()
	p.steady.Stop()
	p.drainSteadyLoad()
	p.checkLedger()
}

func (p *processes) awaitProgress() {
	confirmed := func() int { return p.steady.ledger.Totals().Confirmed }
	p.reportError(steadyLoadRule, cluster.Reach(confirmed()+20, confirmed))
}

func (p *processes) drainSteadyLoad() {
	c := p.clusters[p.site("b")]
	p.reportError(steadyLoadRule, c.Drain(p.t.Context(), p.steady.queue, p.steady.ledger, p.limits.convergence))
	p.count("checked: messages of the steady load", p.steady.ledger.Totals().Confirmed)
}

func (p *processes) checkLedger() {
	for _, text := range p.steady.ledger.Wrong() {
		p.report(finding{steadyLoadRule, text})
	}
}
