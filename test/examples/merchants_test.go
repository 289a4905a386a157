//go:build integration

package examples

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/subprocess"
)

// merchants has the endpoints of the example's 100 merchants.
type merchants struct {
	t *testing.T

	mu      sync.Mutex
	ids     map[int]string // the webhook-id of each order's first delivery
	repeats int
}

func (m *merchants) endpoint(name string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var p payment
		if json.NewDecoder(r.Body).Decode(&p) != nil { // the node was killed
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		id := r.Header.Get("webhook-id")
		assert.NotEmpty(m.t, id)
		assert.Equal(m.t, name, p.Merchant)
		m.mu.Lock()
		defer m.mu.Unlock()
		if first, isRepeat := m.ids[p.Order]; isRepeat {
			m.repeats++
			assert.Equal(m.t, first, id, "order %d is repeated with another webhook-id", p.Order)
			return
		}
		m.ids[p.Order] = id
		if p.Order%49 == 0 { // the merchant fails after its work
			w.WriteHeader(http.StatusInternalServerError)
		}
	}
}

func (m *merchants) count() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.ids)
}

func subscribeMerchants(t *testing.T, topic *client.Topic) *merchants {
	m := &merchants{t: t, ids: map[int]string{}}
	secret := "whsec_" + base64.StdEncoding.EncodeToString(bytes.Repeat([]byte("key"), 8))
	for i := range 100 {
		name := fmt.Sprintf("m%02d", i)
		server := httptest.NewServer(m.endpoint(name))
		t.Cleanup(server.Close)
		require.NoError(t, cluster.Subscribe(t.Context(), topic, name, client.Subscription{
			Protocol: client.ToHTTP, Endpoint: server.URL, NotifyContentFormat: client.FormatSimplified,
			FilterTags: []string{name}, Push: client.PushSettings{StandardWebhooks: new(true), Secret: &secret},
		}))
	}
	return m
}

// runningShop is a process of the example that has more orders than it can finish.
type runningShop struct {
	*exec.Cmd
	t   *testing.T
	out bytes.Buffer
}

func (s *shop) start() *runningShop {
	p := &runningShop{Cmd: s.command(1 << 30), t: s.t}
	p.Stderr = &p.out
	require.NoError(s.t, subprocess.Start(p.Cmd))
	s.t.Cleanup(p.kill)
	return p
}

func (p *runningShop) kill() {
	if p.ProcessState == nil {
		p.Process.Kill()
		p.Wait()
		assert.False(p.t, p.ProcessState.Exited(), "the program has ended by itself: %s", &p.out)
	}
}

// freezeTime is longer than an election, the example's locks and its first query.
const freezeTime = 6 * time.Second

func TestPaymentsThroughKillsAndFreezes(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, newDatabase func() []string) {
		for way := range stepsOfWays {
			args := append(newDatabase(), "-way", way)
			t.Run(way, func(t *testing.T) {
				t.Parallel()
				payThroughFaults(t, args)
			})
		}
	})
}

// payThroughFaults kills and freezes each node once, and the program in between.
func payThroughFaults(t *testing.T, args []string) {
	c := cluster.Start(t, cluster.Options{Binary: binary, Config: config})
	require.NoError(t, cluster.AwaitNewestLevel("http://"+c.Nodes[0].Admin, time.Minute))
	s := newShop(t, clusterEnv(c), args...)
	s.run(0, 0)
	topic := c.SDK(false).Topic("shop-payments")
	m := subscribeMerchants(t, topic)
	awaitOrders := func() { require.NoError(t, cluster.Reach(m.count()+20, m.count)) }
	p := s.start()
	killProgram := func() {
		p.kill()
		p = s.start()
	}
	for i, n := range c.Nodes {
		for range 8 {
			awaitOrders()
			killProgram()
		}
		awaitOrders()
		c.Kill(n)
		awaitOrders()
		c.Start(n)
		c.WaitReady(n)

		awaitOrders()
		c.Freeze(n)
		cluster.Elapse(freezeTime / 2)
		if i == 0 { // with a request at the frozen node
			killProgram()
		}
		cluster.Elapse(freezeTime / 2)
		c.Signal(n, syscall.SIGCONT)
		c.WaitReady(n)

		awaitOrders()
		require.NoError(t, p.Process.Signal(syscall.SIGSTOP))
		cluster.Elapse(freezeTime)
		require.NoError(t, p.Process.Signal(syscall.SIGCONT))
	}
	awaitOrders()
	p.kill()
	s.run(0, 0) // publishes what the database has committed
	awaitDelivered(t, topic)
	m.mu.Lock()
	orders := slices.Max(slices.Collect(maps.Keys(m.ids))) + 10
	m.mu.Unlock()
	s.run(orders, 0) // if the last run's orders were lost, these follow a gap
	awaitDelivered(t, topic)

	m.mu.Lock()
	defer m.mu.Unlock()
	require.Equal(t, paidOrders(orders), slices.Sorted(maps.Keys(m.ids)))
	require.Positive(t, m.repeats)
	t.Logf("%d payments arrived, and %d repeats with the same webhook-id", len(m.ids), m.repeats)
}

// awaitDelivered waits until no subscription has a message.
func awaitDelivered(t *testing.T, topic *client.Topic) {
	for i := range 100 {
		require.NoError(t, cluster.Eventually(3*time.Minute, func() error {
			s, err := topic.Subscription(t.Context(), fmt.Sprintf("m%02d", i))
			if err == nil && s.MsgCount > 0 {
				return fmt.Errorf("%d messages wait for merchant %d", s.MsgCount, i)
			}
			return err
		}))
	}
}
