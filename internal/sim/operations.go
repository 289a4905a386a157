package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/globalmeta"
)

// operations is the second workload for two sites. An operator changes queues and keys at either site, settles the reconciliation
// report, restores a site from an older copy, unlinks the sites, and replaces a site with a new one. Each site has real metadata,
// and ownership of the global metadata moves between the sites.
//
// The history checker does not model deleted queues and lost sites, so these runs have simple clients and their own invariants: see
// DESIGN.md.
type operations struct {
	w   *world
	p   *sitePair
	rng stream

	queues         map[api.QueueID]*queue // every queue that was created at a site of the current pair
	ledger         *messageLedger
	keys           *keyLedger
	accounts       *accountLedger
	survivor       *site // the site that stays while the other is replaced; nil if the pair is intact
	unlinked       *firstUnlink
	disturbedUntil time.Duration // end of the last outage, or time of the last link: see recovered
	wantsWitness   bool          // for the current link
	busy           *coroutine    // the operator's latest command for replacing a site
}

// The queues of the operations workload.
const (
	plainQueue          = "plain"
	temporaryQueue      = "temporary" // is deleted and recreated most often
	rejectingQueue      = "worn"      // consumers reject its messages; usually has a dead-letter policy
	deadLetterQueueName = "dead"
	shortQueue          = "short" // has shortRetention
)

// shortRetention is short enough to expire during an outage. No command accepts it, so it is written directly into the record.
const shortRetention = 3 * time.Second

func newOperations(p *sitePair) *operations {
	o := &operations{w: p.w, p: p, rng: newStream(p.w.cfg.Seed, "operations"), queues: map[api.QueueID]*queue{}}
	o.ledger, o.keys = newMessageLedger(o), &keyLedger{w: p.w}
	o.accounts = &accountLedger{w: p.w, rng: newStream(p.w.cfg.Seed, "accounts"), alarmSettings: map[*meta.State][]alarmSetting{}}
	return o
}

// operations returns the state of the operations workload, or nil if the run has another workload.
func (w *world) operations() *operations {
	if w.pair == nil {
		return nil
	}
	return w.pair.operations
}

// begin creates the queues at the first site, and starts the load when they are open.
func (o *operations) begin() {
	w, m := o.w, o.w.home().metadata
	o.createQueues(w.home())
	for range 2 {
		m.must(o.keys.newKey())
	}
	for _, command := range o.keys.newRules(w.home()) {
		o.committed(w.home(), command, m.do(command))
	}
	w.maybeStartLoad()
	o.ledger.startClients()
	o.driveOperator()
}

// createQueues creates those of the workload's queues that are missing at an unlinked site.
func (o *operations) createQueues(s *site) {
	for _, name := range []string{plainQueue, temporaryQueue, deadLetterQueueName, rejectingQueue, shortQueue} {
		command := o.creation(name, o.rng)
		o.committed(s, command, s.metadata.do(command))
	}
	s.metadata.runTasks()
}

// creation returns the command that creates one of the workload's queues, with a random site policy.
func (o *operations) creation(name string, rng stream) *meta.CreateQueue {
	mode := pick(rng, []api.SiteMode{api.SiteAsync, api.SiteAsync, api.SiteAsync, api.SiteDegrade, api.SiteWait})
	c := &meta.CreateQueue{Owner: owner, Name: name, Shards: 1, Settings: api.QueueSettings{SiteMode: &mode, MsgRetentionSeconds: new(int64(15 * 24 * 3600))}}
	if name == rejectingQueue {
		c.Settings.DeadLetter = deadLetterSettings()
	}
	if name == plainQueue {
		c.Settings.DedupWindowSeconds = new(int64(300))
	}
	return c
}

func deadLetterSettings() *api.DeadLetterSettings {
	return &api.DeadLetterSettings{Queue: deadLetterQueueName, Policy: api.PolicyReceives, MaxReceiveCount: 1}
}

// committed updates the ledgers after a site's metadata has applied a command.
func (o *operations) committed(s *site, command meta.Command, result meta.Result) {
	if result.Err != nil {
		return
	}
	switch c := command.(type) {
	case *meta.CreateQueue:
		o.addQueue(s, result.Queue)
		o.checkAwaited(s, result.Queue)
	case *meta.DeleteQueue:
		o.w.trace.logf(o.w.now, "site %d deletes queue %d", s.id, result.Queue.ID)
		o.w.stats.hit("queues deleted")
		o.ledger.recordDeletion(o.queues[result.Queue.ID], s)
	case *meta.SetQueue:
		q := o.queues[result.Queue.ID]
		o.w.stats.hit(map[bool]string{false: "dead-letter policies set", true: "site policies changed"}[c.Settings.SiteMode != nil])
		q.attrs = result.Queue.Attributes.ShardAttributes
		q.leftWaitPolicy = q.leftWaitPolicy || q.attrs.Site.Mode != api.SiteWait
	case *meta.UnbindDeadLetter:
		o.w.stats.hit("dead-letter policies removed")
	case *meta.PutKey:
		o.keys.signOut(s, c.Key.ID)
	case *meta.AddTrustRule:
		o.keys.issue(s, c.Rule.ID)
		o.keys.signOut(s, c.Rule.ID)
	case *meta.DeleteKey, *meta.EnableKey, *meta.BlockSubject:
		o.keys.recordRevocation(s, revokedKey(command))
	}
	o.keys.check(s)
	o.accounts.committed(s, command)
	if other := s.other; o.p.linked { // a real node of the other site would have a long poll open
		o.w.after(o.p.wan.base+o.rng.skewedLow(0, o.w.knobs.metadataLag), func() {
			for _, n := range other.nodes {
				n.exec(n.driveSite)
			}
		})
	}
}

func (o *operations) addQueue(s *site, record *api.Queue) {
	if record.Name == shortQueue {
		s.metadata.table().QueueByID(record.ID).Attributes.MsgRetention = shortRetention
	}
	if o.queues[record.ID] != nil {
		o.w.violation("queue id twice", "site %d creates %s with the id %d, which another queue had", s.id, record.Name, record.ID)
	}
	q := &queue{
		w: o.w, name: fmt.Sprintf("%s %d", record.Name, record.ID), id: record.ID, unit: record.ID, shard: record.ID.Shard(0),
		attrs: s.metadata.table().QueueByID(record.ID).Attributes.ShardAttributes,
	}
	q.leftWaitPolicy = q.attrs.Site.Mode != api.SiteWait
	o.queues[q.id], o.p.units = q, append(o.p.units, q)
	o.w.trace.logf(o.w.now, "site %d creates %s with site policy %d", s.id, q.name, q.attrs.Site.Mode)
	if o.p.linked {
		o.w.stats.hit("queues created at a linked site")
	}
}

// checkAwaited checks that no dead-letter policy still waits for a queue that a site has just created.
func (o *operations) checkAwaited(s *site, created *api.Queue) {
	for _, q := range s.metadata.table().Queues(owner) {
		if q.Attributes.DeadLetter.Queue == created.ID {
			o.w.stats.hit("dead-letter queues created again")
		}
		if q.Attributes.SQS.Awaited.Queue == created.Name {
			o.w.violation("dead-letter policy not restored", "at site %d, %s still waits for %s", s.id, q.Name, created.Name)
		}
	}
}

// exists reports whether a site that is not lost has the queue in its metadata.
func (o *operations) exists(q *queue) bool {
	return slices.ContainsFunc(o.w.sites, func(s *site) bool { return !s.lost && s.metadata.table().QueueByID(q.id) != nil })
}

// dropped reports whether a site that no longer has a queue has lost it through a deletion, and not through an unlink.
func (o *operations) dropped(q *queue, s *site) bool {
	return len(o.ledger.deletions[q]) > 0 && s.metadata.table().Sites().Linked()
}

// administer runs an operator's metadata change at a site. It skips a site that is about to be replaced or linked.
func (o *operations) administer(at *site, work func(context.Context, *siteTask) error) {
	if at.restored == nil && (at == o.survivor || o.survivor == nil && o.p.linked) {
		o.p.operate(at, work)
	}
}

// change sends the commands to a site, one after another.
func (o *operations) change(at *site, commands ...meta.Command) {
	o.administer(at, func(ctx context.Context, c *siteTask) (err error) {
		for _, command := range commands {
			err = c.change(ctx, command) // the next command may still succeed: an earlier attempt may have deleted the queue
		}
		return err
	})
}

// setMode changes the site policy of a queue, under the name that the queue has at that site. It also records the policy in a tag.
func (o *operations) setMode(at *site, q *queue, mode api.SiteMode) {
	if record := at.metadata.table().QueueByID(q.id); record != nil {
		settings := api.QueueSettings{SiteMode: &mode}
		settings.SQS.Tags = &api.MapChange{Set: api.NewTextMap(map[string]string{"mode": sprint(mode)})}
		o.change(at, &meta.SetQueue{Owner: owner, Name: record.Name, Settings: settings})
	}
}

// pendingWork describes what the operator or the metadata sync still has to do. It returns "" if the pair is intact and both sites
// have the same global metadata.
func (o *operations) pendingWork() string {
	a, b := o.w.sites[0], o.w.sites[1]
	switch ta, tb := a.metadata.table(), b.metadata.table(); {
	case o.survivor != nil:
		return fmt.Sprintf("site %d is being replaced, and site %d has %s; ", o.survivor.other.id, o.survivor.id, api.Payload(o.survivor.metadata.table().Sites()))
	case a.restored != nil || b.restored != nil:
		return "a site was restored and has not noticed it; "
	case ta.Sites().OwnerSince != tb.Sites().OwnerSince || ta.GlobalSync().Version != tb.GlobalSync().Version || globalmeta.MustMerge(ta, globalmeta.RevocationSum(tb)):
		return fmt.Sprintf("the global metadata is at %+v and at %+v; ", ta.GlobalSync().Version, tb.GlobalSync().Version)
	}
	return ""
}
