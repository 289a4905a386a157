package random

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/sim/check"
)

// kind is the first letter of a resource's name. A topic begins with one subscription, which delivers the messages of
// the color red to a queue of its own.
type kind byte

const (
	standardQueue    kind = 'q'
	fifoQueue        kind = 'f' // its messages have groups and deduplication ids
	synchronousQueue kind = 's' // with two sites, it has the policy "sync, wait"
	redrivingQueue   kind = 'd' // it moves a message to its dead-letter queue after one receive
	cmqTopic         kind = 't' // filters by tag
	snsTopic         kind = 'n' // filters by policy
	accessKey        kind = 'k' // with a queue on which it is tried
)

func kindOf(name string) kind { return kind(name[0]) }
func (k kind) isTopic() bool  { return k == cmqTopic || k == snsTopic }
func (k kind) isQueue() bool  { return !k.isTopic() && k != accessKey }

// listedName returns the name under which the cluster knows a resource.
func listedName(name string) string {
	if kindOf(name) == fifoQueue {
		return name + ".fifo"
	}
	return name
}

type resource struct {
	kind
	name        string
	queue       string    // from which clients receive
	deadLetters *resource // of a redrivingQueue
	source      string    // of a dead-letter queue
	changes     bool      // the script changes its settings or its subscription
	sent        atomic.Int64
	lastStep    chan struct{} // closed when its latest client step has ended

	key       adminapi.Key
	revokedAt time.Duration // when the deletion of the key was acknowledged
	revokedBy *site
}

func (r *run) resource(name string) *resource {
	return r.resources[slices.IndexFunc(r.resources, func(res *resource) bool { return res.name == name })]
}

// subjects returns the resource's topic and queues for admin requests.
func (res *resource) subjects() []adminapi.Subject {
	switch {
	case res.isTopic():
		return []adminapi.Subject{{Name: res.name, Topic: true}, {Name: res.queue}}
	case res.deadLetters != nil:
		return []adminapi.Subject{{Name: res.queue}, {Name: res.deadLetters.queue}}
	}
	return []adminapi.Subject{{Name: res.queue}}
}

func (r *run) createResources(s script) {
	changing := []string{"pause", "resume", "set", "subscribe", "unsubscribe", "filter"}
	for _, name := range s.resources() {
		res := &resource{kind: kindOf(name), name: name, queue: listedName(name)}
		res.changes = slices.ContainsFunc(s.steps, func(s step) bool {
			return slices.Contains(changing, s.verb) && s.args[0] == name
		})
		r.resources = append(r.resources, res)
		require.NoError(r.t, caller{r, res, r.machine("a1"), "http"}.create(), name)
		needsRule := func(s step) bool { return (s.verb == "block" || s.verb == "narrow-rule") && s.args[0] == name }
		if slices.ContainsFunc(s.steps, needsRule) {
			r.makeTemporary(res)
		}
	}
	<-time.After(time.Second) // until all nodes know them
	if len(r.sites) > 1 {
		r.awaitHealthySites()
	}
}

// setUp sends a request that prepares a run. The errors in repeated say that an earlier attempt has succeeded.
func (r *run) setUp(request func() error, repeated ...error) error {
	attempts := 0
	return within(r.limits.setup, func() error {
		err := request()
		attempts++
		if attempts > 1 && slices.ContainsFunc(repeated, func(e error) bool { return errors.Is(err, e) }) {
			return nil
		}
		return err
	})
}

func (c caller) create() (err error) {
	switch c.res.kind {
	case accessKey:
		err = c.setUp(func() (err error) {
			c.res.key, err = adminapi.ChangeKey.Call(c.context(), c.at.admin(), &adminapi.KeyChange{Do: "create"})
			return err
		})
		if err != nil {
			return err
		}
	case cmqTopic, snsTopic:
		c.res.queue += "-inbox"
		if err := c.createQueue(); err != nil {
			return err
		}
		return c.createTopic()
	case redrivingQueue:
		c.res.deadLetters = &resource{kind: standardQueue, queue: c.res.name + "-dead", source: c.res.queue}
		if err := c.with(c.res.deadLetters).createQueue(); err != nil {
			return err
		}
	}
	return c.createQueue()
}

func (c caller) createQueue() error {
	model := &check.Settings{Retention: 24 * time.Hour, Fed: c.res.isTopic()}
	settings := client.Settings{MsgRetention: &model.Retention, MaxMsgSize: new(1 << 20), VisibilityTimeout: new(lock)}
	switch {
	case c.res.kind == fifoQueue:
		model.FIFO, model.DedupWindow = true, time.Hour
		settings.FIFO, settings.DedupWindow = &model.FIFO, &model.DedupWindow
	case c.res.kind == redrivingQueue:
		model.DeadLetter, model.MaxReceives = c.res.deadLetters.queue, 1
		settings.DeadLetter = &client.DeadLetterPolicy{Queue: model.DeadLetter, MaxReceiveCount: model.MaxReceives}
	case c.res.kind == synchronousQueue && len(c.sites) > 1:
		settings.Site = client.SiteSync
	}
	return c.record(check.Op{Kind: check.Set, Settings: model}, func(_ *check.Op, sdk *client.Client) error {
		create := func() error { return errorOf(sdk.CreateQueue(c.context(), c.res.queue, settings)) }
		return c.setUp(create, client.ErrQueueExists)
	})
}
