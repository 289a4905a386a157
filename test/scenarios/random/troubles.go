package random

import (
	"errors"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/sim/check"
)

// transitTime is how long a healthy cluster may take to bring an acknowledged change to all replicas and mirrors, and a
// published message to its queue.
const transitTime = 250 * time.Millisecond

// period is a span of a run's time. One that has not ended lasts until check.Never.
type period struct{ from, to time.Duration }

func (p period) overlaps(other period) bool { return p.from <= other.to && other.from <= p.to }

func periodOf(op *check.Op) period { return period{op.Call, op.Return} }

// timeline says when the cluster may have been unhealthy, which limits the exemptions. run.mu guards troubles and edits.
type timeline struct {
	troubles    []period // each lasts from a fault or an operator's step until the cluster is seen to be healthy
	metadataLag []period // the other site's metadata is behind, while messages flow
	rollbacks   []rollback
	edits       []*edit
}

// harmless lists the steps that begin no trouble, apart from those of clients.
var harmless = []string{
	"wait", "focus", "jitter", "busy", "settle", "heal", "backup", "report-backup", "await-copies",
	"revoke", "block", "narrow-rule", "check-available", "check-revoked", "use", "await-apps",
}

func isOpen(list []period) bool { return len(list) > 0 && list[len(list)-1].to == check.Never }

func (r *run) maybeBeginTrouble(s step) {
	now, list := r.now(), &r.troubles
	if s.verb == "lag" && s.args[1] == "metadata" {
		list = &r.metadataLag
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(harmless, s.verb) && !isOpen(*list) {
		*list = append(*list, period{now, check.Never})
	}
}

func (r *run) endTroubles() {
	now := r.now()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, list := range [][]period{r.troubles, r.metadataLag} {
		if isOpen(list) {
			list[len(list)-1].to = now
		}
	}
}

// troubleBegan returns the start of the trouble to which the present step belongs.
func (t *timeline) troubleBegan() time.Duration { return t.troubles[len(t.troubles)-1].from }

// extended returns p, with the rest of any trouble into which its end falls.
func extended(p period, troubles []period) period {
	for _, trouble := range troubles {
		if p.overlaps(trouble) {
			p.to = max(p.to, trouble.to)
		}
	}
	return p
}

// settle heals all faults, and waits until the cluster is healthy. So earlier faults excuse nothing that follows.
func (r *run) settle(arguments) error {
	if r.forced() {
		return errors.New("only the end of the run reconciles a forced failover")
	}
	if !isOpen(r.troubles) && !isOpen(r.metadataLag) {
		return nil
	}
	r.expireHeldPurges()
	r.healAll()
	r.background.Wait()
	<-time.After(r.limits.heldRequests) // for the requests that the faults have held
	r.awaitHealth()
	return nil
}
