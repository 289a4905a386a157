package client

import "errors"

// maxWorkersLocked returns how many requests may be in flight. It is at least 1.
func (p *Producer) maxWorkersLocked() int {
	if p.withheld > 0 && p.scarce.isOver() {
		p.withheld = 0
	}
	return p.o.InFlight - p.withheld
}

// maybeWithholdWorker lets one worker fewer run for a while, if err is the refusal of a connection. Otherwise the other
// workers would keep all permitted connections busy, and the refused request would fail after RetryFor.
func (p *Producer) maybeWithholdWorker(err error) {
	refused, ok := errors.AsType[*Error](err)
	if !ok || refused.Reason != reasonConnectionQuota {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.withheld = min(p.withheld+1, p.o.InFlight-1)
	p.scarce.begin()
}
