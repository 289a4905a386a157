//go:build linux && soak

package overload

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/test/support/cgroup"
	"github.com/opencmq/cmq/test/support/cluster"
)

const (
	kernelLimit = 512 << 20
	// spareConns are left for the consumers, and for connections that are being closed.
	spareConns = 50
)

var longTimeout = client.WithTimeout(time.Minute)

// Each node has 512 MiB. As many senders as it accepts flood a node that does not lead their queue, and repeat every
// refused send at once. The last two rows of each size fill both ports, at that node and then at the leader.
func TestOverloadUnderMemoryLimit(t *testing.T) {
	duration := time.Duration(cluster.Size(t, "CMQ_OVERLOAD_SECONDS", 4)) * time.Second
	program, err := cluster.Build(t.TempDir())
	require.NoError(t, err)
	for _, transport := range []string{"plain", "TLS"} {
		t.Run(transport, func(t *testing.T) {
			s := newOverloadScene(t, program, transport == "TLS", duration)
			for _, size := range []int{1 << 10, 60_000, 1 << 20} {
				for _, p := range floodProtocols {
					t.Run(fmt.Sprint(p.name, "-", size), func(t *testing.T) { s.overload(t, false, size, p) })
				}
				both := []floodProtocol{floodProtocols[0], floodProtocols[len(floodProtocols)-1]}
				t.Run(fmt.Sprint("both-", size), func(t *testing.T) { s.overload(t, false, size, both...) })
				t.Run(fmt.Sprint("leader-", size), func(t *testing.T) { s.overload(t, true, size, both...) })
			}
		})
	}
}

// overloadScene is a cluster whose nodes each have a control group.
type overloadScene struct {
	*cluster.Cluster
	groups   []cgroup.Group
	tls      *tls.Config // nil: the nodes have no certificate
	duration time.Duration
	set      uint64 // of the flooded queue
	sender   senderKey
}

func newOverloadScene(t *testing.T, program string, withTLS bool, duration time.Duration) *overloadScene {
	s := &overloadScene{duration: duration}
	for range 3 {
		group, err := cgroup.New(kernelLimit)
		require.NoError(t, err)
		t.Cleanup(func() { assert.NoError(t, group.Remove()) })
		s.groups = append(s.groups, group)
	}
	options := cluster.Options{Binary: program, Config: "cluster.balance: off\n"}
	options.Prefix = func(id int) []string { return s.groups[id-1].Command("env").Args }
	if withTLS {
		options.Config += s.createCertificate(t, program)
	}
	s.Cluster = cluster.Start(t, options)
	for _, call := range [][]string{
		{"CreateQueue", "queueName=flood", "maxMsgSize=1048576", "msgRetentionSeconds=60"},
		{"CreateQueue", "queueName=work"},
		{"CreateTopic", "topicName=flood", "maxMsgSize=1048576"},
		{"Subscribe", "topicName=flood", "subscriptionName=all", "protocol=queue", "endpoint=flood"},
	} {
		require.NoError(t, s.SDK(false).Call(t.Context(), call[0], params(call[1:]...), nil))
	}
	s.Run("user", "create", "hook")
	s.Run("user", "grant", "hook", "sender", "--queue", "flood")
	s.sender = cluster.Ask[senderKey](s.Cluster, "key", "create", "hook")[0]
	s.fillCaches(t)
	id, err := s.SDK(false).Queue("flood").Send(t.Context(), "first")
	require.NoError(t, err)
	s.set = cluster.SetOf(t, id)
	return s
}

// fillCaches fills the log cache of every set, as on a node that has been in use.
func (s *overloadScene) fillCaches(t *testing.T) {
	sdk, filled := s.SDK(true, longTimeout), map[uint64]bool{}
	for i := 0; len(filled) < len(s.Nodes); i++ {
		name := fmt.Sprint("filler", i)
		require.NoError(t, sdk.Call(t.Context(), "CreateQueue", params("queueName="+name, "maxMsgSize=1048576"), nil))
		id, err := sdk.Queue(name).Send(t.Context(), "first")
		require.NoError(t, err)
		set := cluster.SetOf(t, id)
		for sent := 0; sent < 36 && !filled[set]; sent++ {
			_, err := sdk.Queue(name).Send(t.Context(), strings.Repeat("x", 1<<20))
			require.NoError(t, err)
		}
		filled[set] = true
	}
}

func params(items ...string) (all []client.Param) {
	for _, item := range items {
		name, value, _ := strings.Cut(item, "=")
		all = append(all, client.Param{Name: name, Value: value})
	}
	return all
}

// peakMiB returns the peak of a node's resident memory.
func peakMiB(t *testing.T, n *cluster.Node) int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Pid()))
	require.NoError(t, err, "node %d has ended", n.ID)
	_, line, _ := strings.Cut(string(status), "VmHWM:")
	var kib int
	_, err = fmt.Sscan(line, &kib)
	require.NoError(t, err)
	return kib >> 10
}

// createCertificate sets s.tls, and returns the nodes' settings.
func (s *overloadScene) createCertificate(t *testing.T, program string) string {
	dir := t.TempDir()
	for _, args := range []string{"cert ca", "cert server localhost"} {
		command := exec.Command(program, strings.Fields(args)...)
		command.Dir = dir
		said, err := command.CombinedOutput()
		require.NoError(t, err, "%s", said)
	}
	authority, err := os.ReadFile(filepath.Join(dir, "ca.pem"))
	require.NoError(t, err)
	s.tls = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost"}
	require.True(t, s.tls.RootCAs.AppendCertsFromPEM(authority))
	return fmt.Sprintf("tls: {cert_file: %s/server.pem, key_file: %[1]s/server-key.pem, required: false}", dir)
}

func (s *overloadScene) overload(t *testing.T, atLeader bool, size int, protocols ...floodProtocol) {
	target := s.Leader(s.set)
	if !atLeader {
		target = s.Nodes[target.ID%len(s.Nodes)]
	}
	awaitEndOfFlood(t, target)
	consumers := s.connectConsumers(t, target)
	for _, n := range s.Nodes {
		require.NoError(t, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.Pid()), []byte("5"), 0)) // resets the peak
	}
	conns := frontend.MaxConns(frontend.DefaultMaxConns, kernelLimit/10*8, s.tls != nil) - spareConns
	var senders []*floodSender
	var counts floodCounts
	for _, p := range protocols {
		wire := p.wire(t, floodTarget{target, s.sender}, strings.Repeat("x", size))
		for range conns {
			senders = append(senders, &floodSender{floodWire: wire, tls: s.tls, counts: &counts})
		}
	}
	defer func() {
		for _, f := range senders {
			f.disconnect()
		}
	}()
	connectAll(t, senders)

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	consumed := make([]atomic.Int64, len(consumers))
	for i, q := range consumers {
		running.Go(func() { consumeUntil(ctx, t, q, s.duration/(workMessages/2), &consumed[i]) })
	}
	for _, f := range senders {
		running.Go(func() { f.run(ctx) })
	}
	cluster.Elapse(s.duration)
	counters := []*atomic.Int64{&consumed[0], &consumed[1], &counts.accepted}
	var before []int
	for _, count := range counters {
		before = append(before, int(count.Load()))
	}
	for i, count := range counters { // each goes on while the flood does
		assert.NoError(t, cluster.Reach(before[i]+1, func() int { return int(count.Load()) }), "counter %d", i)
	}
	cancel()
	running.Wait()

	var peaks []int
	for i, n := range s.Nodes {
		require.False(t, s.groups[i].HasKilled(), "the kernel has killed node %d", n.ID)
		peaks = append(peaks, peakMiB(t, n))
	}
	t.Logf("%d connections at node %d: peaks %v MiB; %d sends accepted, %d throttled, %d failed; consumed %d and %d",
		len(senders), target.ID, peaks, counts.accepted.Load(), counts.throttled.Load(), counts.failed.Load(),
		consumed[0].Load(), consumed[1].Load())
	// A node closes the connection after each request of API 3.0. Those that are still closing count towards its limit,
	// at which it evicts connections that have not authenticated yet.
	if protocols[0].name != "cmq3" {
		assert.Zero(t, counts.failed.Load(), "sends must wait or be throttled; first: %v", counts.failure.Load())
	}
}

// awaitEndOfFlood waits until the node has closed the connections of the previous flood. Until then they count towards
// its limit, so it would evict new senders before their first request.
func awaitEndOfFlood(t *testing.T, n *cluster.Node) {
	require.NoError(t, cluster.Eventually(time.Minute, func() error {
		m, err := n.Metrics()
		if open := m.Sum("cmq_http_connections") + m.Sum("cmq_tcp_connections"); open > spareConns/2 {
			return fmt.Errorf("%.0f connections are still open", open)
		}
		return err
	}))
}

// workMessages is the number of messages that wait for each consumer when a flood begins.
const workMessages = 160

// connectConsumers returns the queue work through each port of the node, with open connections.
func (s *overloadScene) connectConsumers(t *testing.T, n *cluster.Node) (consumers []*client.Queue) {
	for _, endpoint := range []string{"http://" + n.HTTP, "tcp://" + n.TCP} {
		c, err := client.New(endpoint, cluster.SecretID, cluster.SecretKey, longTimeout)
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		q := c.Queue("work")
		for range workMessages / client.MaxBatch {
			require.NoError(t, cluster.Eventually(time.Minute, func() error { // the previous flood may be ending
				_, err := q.BatchSendWith(t.Context(), strings.Fields(strings.Repeat("x ", client.MaxBatch)),
					client.SendOptions{})
				return err
			}))
		}
		consumers = append(consumers, q)
	}
	return consumers
}

// consumeUntil receives and deletes a message in each interval, and counts them.
func consumeUntil(ctx context.Context, t *testing.T, q *client.Queue, interval time.Duration, count *atomic.Int64) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for ; ctx.Err() == nil; <-tick.C {
		m, err := q.Receive(ctx, 0)
		if err == nil && m != nil {
			err = q.Delete(ctx, m.Handle)
		}
		if err == nil && m != nil {
			count.Add(1)
		} else if err != nil && ctx.Err() == nil {
			t.Logf("a consumer failed: %v", err)
		}
	}
}

// connectAll connects a few senders at a time, because a node limits the connections that have not logged in.
func connectAll(t *testing.T, senders []*floodSender) {
	var next atomic.Int64
	var connecting sync.WaitGroup
	for range 16 {
		connecting.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(senders)) && !t.Failed(); i = next.Add(1) - 1 {
				assert.NoError(t, cluster.Eventually(time.Minute, senders[i].connect))
			}
		})
	}
	connecting.Wait()
}

// floodCounts has the outcomes of the sends of a flood.
type floodCounts struct {
	accepted, throttled, failed atomic.Int64
	failure                     atomic.Value // the text of the first, which may have caused the others
}

// floodSender repeats one request on one connection.
type floodSender struct {
	floodWire
	tls    *tls.Config
	counts *floodCounts
	conn   net.Conn // nil while it is not connected
}

func (f *floodSender) connect() error {
	conn, err := net.Dial("tcp", f.addr)
	if err != nil {
		return err
	}
	// A reset discards what the kernel has not sent, and leaves no port in TIME_WAIT for the next flood.
	conn.(*net.TCPConn).SetLinger(0)
	conn.(*net.TCPConn).SetWriteBuffer(16 << 10) // thousands of full buffers would exhaust the machine's limit for TCP
	conn.SetDeadline(time.Now().Add(time.Minute))
	if f.tls != nil {
		secure := tls.Client(conn, f.tls)
		err = secure.Handshake()
		conn = secure
	}
	f.conn = conn
	if err == nil && f.login != nil {
		_, _, err = f.exchange(conn, f.login)
	}
	if err != nil {
		f.disconnect()
	}
	return err
}

func (f *floodSender) disconnect() {
	if secure, ok := f.conn.(*tls.Conn); ok {
		f.conn = secure.NetConn()
	}
	if f.conn != nil {
		f.conn.Close()
	}
	f.conn = nil
}

func (f *floodSender) run(ctx context.Context) {
	for ctx.Err() == nil {
		var accepted, closes bool
		var err error
		if f.conn == nil {
			err = f.connect()
		}
		if err == nil {
			conn := f.conn
			conn.SetDeadline(time.Now().Add(time.Minute))
			stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Now()) })
			accepted, closes, err = f.exchange(conn, f.request)
			stop()
		}
		switch {
		case accepted:
			f.counts.accepted.Add(1)
		case err == nil:
			f.counts.throttled.Add(1)
		case ctx.Err() == nil:
			f.counts.failed.Add(1)
			f.counts.failure.CompareAndSwap(nil, err.Error())
		}
		if err != nil || closes {
			f.disconnect()
		}
		if err != nil {
			cluster.Pause(ctx)
		}
	}
}
