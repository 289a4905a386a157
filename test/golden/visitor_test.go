//go:build integration

package golden

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/iam/oidc"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/memnet"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// visitor runs the present program on a release's data, and checks the data against the record. It removes each verified message
// from the record.
type visitor struct {
	terms uint64 // sumOfTerms when the nodes had become ready

	t     *testing.T
	ctx   context.Context
	r     *record
	dir   string
	clock *shiftedClock
	net   memnet.Network    // from nodes to endpoints
	nodes *nodetest.Cluster // of this program, in this process; nil while they are stopped
	c     *client.Client
	names map[string]string // of queues, by their ids
	at    addresses         // of the first node

	subscriber subscriber

	site api.SiteID // 0 unless the cluster is one of two linked sites
	link node.Link
}

const (
	owner       = "1"             // the account that owns everything
	waitTimeout = 2 * time.Minute // long enough for a busy machine

	retention = 90 * 24 * time.Hour // of usage and audit records: the default of cmq server
	leaseTerm = 30 * time.Second    // of linked sites: long enough that a busy machine does not let a lease expire
)

func newVisitor(t *testing.T, r *record, dir string) *visitor {
	v := &visitor{t: t, ctx: t.Context(), r: r, dir: dir, clock: newShiftedClock(r.Time), names: map[string]string{}}
	if r.Subscriber != "" {
		v.serveSubscriber()
	}
	t.Cleanup(v.stop)
	return v
}

// serveSubscriber serves the address that the subscriptions have stored, on the network in memory.
func (v *visitor) serveSubscriber() {
	l, err := v.net.Listen(v.r.Subscriber)
	require.NoError(v.t, err)
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: &v.subscriber}}
	server.Start()
	v.t.Cleanup(server.Close)
}

func (v *visitor) dirOf(id int) string { return filepath.Join(v.dir, fmt.Sprint("node", id)) }

func (v *visitor) forget(m *message) {
	v.r.Messages = slices.DeleteFunc(v.r.Messages, func(other *message) bool { return other == m })
}

// shiftedClock is the machine's clock with an offset.
type shiftedClock struct {
	clock.Clock
	began int64 // the initial offset, at which Mono is 0
	ahead atomic.Int64
}

// newShiftedClock returns a clock that starts at the given Unix milliseconds.
func newShiftedClock(ms int64) *shiftedClock {
	c := &shiftedClock{Clock: clock.Real(), began: int64(time.Until(time.UnixMilli(ms)))}
	c.ahead.Store(c.began)
	return c
}

func (c *shiftedClock) Now() time.Time { return c.Clock.Now().Add(time.Duration(c.ahead.Load())) }

func (c *shiftedClock) Mono() time.Duration {
	return c.Clock.Mono() + time.Duration(c.ahead.Load()-c.began)
}

// goTo advances the clock to the given time, unless that has passed.
func (c *shiftedClock) goTo(ms int64) { c.ahead.Add(int64(max(0, time.UnixMilli(ms).Sub(c.Now())))) }

// start starts all nodes with their clock at the given time, on new addresses, and waits until they are ready.
func (v *visitor) start(at int64) {
	v.startNodes(at)
	v.connect()
}

// startNodes starts all nodes and does not wait for them.
func (v *visitor) startNodes(at int64) {
	v.clock.goTo(at)
	secretKey := cmp.Or(v.r.SecretKey, OldSecretKey)
	v.nodes = nodetest.Launch(v.t, v.r.Nodes, v.onSockets, nodetest.AllowLoopback, func(o *node.Options) {
		o.FS, o.DataDir, o.Cluster, o.Clock = vfs.OS(), v.dirOf(int(o.ID)), v.r.Cluster, v.clock
		o.Key.ID = cluster.SecretID
		o.Key.Secret = secretKey
		o.Issuers = v.issuers()
		o.Secret = cmp.Or(v.keys(secretFile), o.Secret) // an old cluster may have had none
		o.Storage.Keys = v.keys(storageKeyFile)
		o.Site, o.Link, o.LeaseTerm = v.site, v.link, leaseTerm
		o.KeepUsage, o.KeepAudit, o.DialEndpoint = retention, retention, v.net.Dial
	})
	first := v.nodes.Node(1).Options
	v.at = addresses{
		http: first.HTTP.Addr().String(), admin: first.Admin.Addr().String(), now: v.clock.Now, subscriber: &v.subscriber,
		secretKey: secretKey,
	}
}

// onSockets is nodetest.OnSockets without the subscriber's address. The kernel may hand out that port, because the
// subscriber listens only in memory, and a node refuses to push to an address of its own.
func (v *visitor) onSockets(o *node.Options) {
	isSubscriber := func(l net.Listener) bool { return l.Addr().String() == v.r.Subscriber }
	for {
		nodetest.OnSockets(v.t)(o)
		listeners := []net.Listener{o.HTTP, o.TCP, o.Admin}
		if !slices.ContainsFunc(listeners, isSubscriber) {
			return
		}
		for _, l := range listeners {
			require.NoError(v.t, l.Close())
		}
	}
}

func (v *visitor) issuers() []oidc.Config {
	if v.r.Issuer == "" {
		return nil
	}
	keys := filepath.Join(v.dir, issuerKeyFile)
	return []oidc.Config{{Name: issuerName, URL: v.r.Issuer, KeysFile: keys, NameClaim: v.r.NameClaim}}
}

// keys returns the secrets in a file of the archive, or nil if the archive has no such file.
func (v *visitor) keys(name string) *secret.Ring {
	file := filepath.Join(v.dir, name)
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	ring, err := secret.Read(file)
	require.NoError(v.t, err)
	return ring
}

// connect waits until all nodes are ready, and creates the client.
func (v *visitor) connect() {
	ctx, cancel := context.WithTimeout(v.ctx, waitTimeout)
	defer cancel()
	for _, n := range v.nodes.Nodes() {
		require.NoError(v.t, n.Ready(ctx))
	}
	var err error
	v.c, err = client.New("http://"+v.at.http, cluster.SecretID, v.at.secretKey, client.WithClock(v.clock.Now))
	require.NoError(v.t, err)
	const page = 50
	for offset, total := 0, 1; offset < total; offset += page {
		list, err := v.c.ListQueues(v.ctx, client.ListOptions{Offset: offset, Limit: page})
		require.NoError(v.t, err)
		for _, q := range list.Queues {
			v.names[q.ID] = q.Name
		}
		total = list.Total
	}
	v.terms = v.sumOfTerms()
}

// sumOfTerms adds up the Raft terms of all sets, as the first node knows them. It grows with each election.
func (v *visitor) sumOfTerms() (sum uint64) {
	state, err := callAdmin[adminapi.State](v.ctx, v.at, adminapi.GetState.Path, nil)
	require.NoError(v.t, err)
	for _, set := range state.Sets {
		sum += set.Term
	}
	return sum
}

func (v *visitor) stop() {
	if v.nodes != nil {
		v.nodes.Stop(v.nodes.IDs()...)
	}
	if v.c != nil {
		v.c.Close()
	}
	v.nodes, v.c = nil, nil
}

// place is where messages can be received: a queue or a subscription.
type place struct {
	receive func() ([]delivery, error) // does not wait
	delete  func(handles ...string) error
	release func(handle string) error // ends the lock of a message
}

// delivery has the fields that deliveries from queues and from subscriptions share.
type delivery struct {
	id, handle, body string
	receives         int
	enqueued, first  int64
	died             string
	tags             []string
	key              string
	headers          map[string]string
}

// is reports whether d is a delivery of m. The messages of scene.crowd have no recorded ids, so they are matched by body.
func (d *delivery) is(m *message) bool { return m.ID == d.id || m.ID == "" && m.Text == d.body }

func (v *visitor) place(name string) place {
	if topic, sub, is := strings.Cut(name, "/"); is {
		return v.subscription(topic, sub)
	}
	q := v.c.Queue(name)
	return place{
		receive: func() (all []delivery, err error) {
			got, err := q.BatchReceive(v.ctx, client.MaxBatch, 0)
			for _, m := range got {
				d := delivery{id: m.ID, handle: m.Handle, body: m.Body, receives: m.DequeueCount, enqueued: m.Enqueued.Unix(), first: m.FirstDequeue.Unix()}
				d.headers = m.Headers.All()
				if m.Origin != nil {
					d.died = v.names[m.Origin.QueueID]
				}
				all = append(all, d)
			}
			return all, err
		},
		delete:  func(handles ...string) error { return q.BatchDelete(v.ctx, handles) },
		release: func(handle string) error { return q.ChangeVisibility(v.ctx, handle, 0) },
	}
}

// subscription assigns a subscription to an agent, whatever its previous way of delivery, so that the test can fetch its messages.
func (v *visitor) subscription(topic, name string) place {
	require.NoError(v.t, v.c.Topic(topic).SetSubscription(v.ctx, name, client.Subscription{Push: client.PushSettings{Paused: new(false), Agent: new("plant")}}))
	list, err := v.c.Topic(topic).Subscriptions(v.ctx, client.ListOptions{})
	require.NoError(v.t, err)
	i := slices.IndexFunc(list.Subscriptions, func(s client.SubscriptionInfo) bool { return s.Name == name })
	require.GreaterOrEqual(v.t, i, 0)
	id, agent := list.Subscriptions[i].ID, v.c.Agent("plant")
	return place{
		receive: func() (all []delivery, err error) {
			got, err := agent.Receive(v.ctx, id, client.ReceiveOptions{Max: client.MaxBatch})
			for _, m := range got {
				all = append(all, delivery{
					id: m.ID, handle: m.Handle, body: string(m.Body), receives: m.DequeueCount, tags: append([]string(nil), m.Tags...), key: m.RoutingKey,
					headers: m.Headers.All(),
				})
			}
			return all, err
		},
		delete: func(handles ...string) (err error) {
			for _, handle := range handles {
				err = errors.Join(err, agent.Delete(v.ctx, id, handle))
			}
			return err
		},
		release: func(handle string) error { return agent.ChangeVisibility(v.ctx, id, handle, 0) },
	}
}
