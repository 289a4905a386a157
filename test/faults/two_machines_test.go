//go:build linux && faults

package faults

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/goal"
)

// fiveMachines is a cluster of five nodes, each in a network namespace.
type fiveMachines struct {
	*cluster.Cluster
	t       *testing.T
	net     *Network
	ledgers map[string]*cluster.Ledger // by queue
}

func startFiveMachines(t *testing.T, replicas int) *fiveMachines {
	s := &fiveMachines{t: t, net: NewNetwork(t, 5), ledgers: map[string]*cluster.Ledger{}}
	config := fmt.Sprintf("cluster.replicas: %d\ncluster.merge_after: 10s", replicas)
	s.Cluster = cluster.Start(t, cluster.Options{Binary: cmq, Nodes: 5, Home: s.net.Home, Config: config})
	s.Run("node", "status", "--replicas", fmt.Sprint(replicas))
	return s
}

// addQueues creates a queue for each data set, and returns their names. The visibility timeout is short, because a
// receive whose response is lost blocks a FIFO queue for that long.
func (s *fiveMachines) addQueues(prefix string, fifo bool) (names []string) {
	for _, n := range s.Nodes {
		name, settings := fmt.Sprint(prefix, n.ID), client.Settings{VisibilityTimeout: new(time.Second)}
		if fifo {
			name, settings.FIFO, settings.DedupByContent = name+".fifo", new(true), new(true)
		}
		_, err := s.SDK(false).CreateQueue(s.t.Context(), name, settings)
		require.NoError(s.t, err)
		s.ledgers[name], names = cluster.NewLedger(), append(names, name)
	}
	return names
}

// unplug drops all packets from and to two machines, while each queue has a producer and a consumer at other nodes.
// It returns the time until every queue has delivered a message that was sent after the fault.
func (s *fiveMachines) unplug(a, b int, queues []string) time.Duration {
	ctx, stop := context.WithTimeout(s.t.Context(), time.Minute)
	var clients, served sync.WaitGroup
	left := slices.DeleteFunc([]int{1, 2, 3, 4, 5}, func(id int) bool { return id == a || id == b })
	plugged, unplugged := context.WithCancel(ctx)
	for i, name := range queues {
		ledger := s.ledgers[name]
		producer, consumer := s.Client(left[i%3]-1, false).Queue(name), s.Client(left[(i+1)%3]-1, false).Queue(name)
		prefix := func(afterFault bool) string { return fmt.Sprintf("%d%d-%t-", a, b, afterFault) }
		served.Add(1)
		done := sync.OnceFunc(served.Done)
		clients.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				_ = ledger.Send(ctx, producer, []string{fmt.Sprint(prefix(plugged.Err() != nil), n)}, 1000) // the ledger has the outcome
				cluster.Elapse(100 * time.Millisecond)
			}
		})
		clients.Go(func() {
			defer done()
			cluster.Consume(ctx, ledger, consumer, func(key string) bool {
				if strings.HasPrefix(key, prefix(true)) {
					done()
				}
				return false
			})
		})
	}
	cluster.Elapse(time.Second)
	others := append(slices.Clone(left), Outside)
	s.net.Lose(a, append([]int{b}, others...)...)
	s.net.Lose(b, append([]int{a}, others...)...)
	began := time.Now()
	unplugged()
	for _, id := range others {
		s.net.Lose(id, a, b)
	}
	served.Wait()
	took := time.Since(began)
	assert.NoError(s.t, ctx.Err(), "a queue does not serve without nodes %d and %d", a, b)
	stop()
	clients.Wait()
	return took
}

// unplugEveryPair prints a table of the outages. It gets the queues for each pair from a function.
func (s *fiveMachines) unplugEveryPair(replicas int, limit time.Duration, queues func(pair string) []string) {
	table := "| unplugged | queues | all serve after |\n|---|---|---|\n"
	for a := 1; a <= 5; a++ {
		for b := a + 1; b <= 5; b++ {
			names := queues(fmt.Sprintf("%d%d", a, b))
			took := s.unplug(a, b, names)
			table += fmt.Sprintf("| %d, %d | %d | %.2f s |\n", a, b, len(names), took.Seconds())
			goal.AtMost(s.t, fmt.Sprintf("outage without nodes %d and %d", a, b), took, limit)
			s.net.Heal()
			for _, n := range s.Nodes {
				s.WaitReady(n)
			}
			s.awaitPreferredLeaders()
		}
	}
	s.t.Logf("%d replicas:\n%s", replicas, table)
	s.t.Logf("%d messages acknowledged, none lost", s.drainAll())
}

// awaitPreferredLeaders waits until every node leads a data set, so that the next fault hits leaders.
func (s *fiveMachines) awaitPreferredLeaders() {
	require.NoError(s.t, cluster.Eventually(2*time.Minute, func() error {
		leaders := map[int]bool{}
		for set := range uint64(len(s.Nodes)) {
			leaders[s.Leader(set+1).ID] = true
		}
		if len(leaders) < len(s.Nodes) {
			return fmt.Errorf("only the nodes %v lead", leaders)
		}
		return nil
	}))
}

// drainAll checks that every acknowledged message is delivered, and returns their number.
func (s *fiveMachines) drainAll() (acknowledged int) {
	for name, ledger := range s.ledgers {
		require.NoError(s.t, s.Drain(s.t.Context(), name, ledger, 2*time.Minute), name)
		require.Empty(s.t, ledger.Wrong(), name)
		acknowledged += ledger.Totals().Confirmed
	}
	noPanics(s.t, s.Cluster)
	return acknowledged
}

func TestEveryPairUnpluggedWithFiveReplicas(t *testing.T) {
	if !InNetwork(t, cmq) {
		return
	}
	s := startFiveMachines(t, 5)
	queues := slices.Concat(s.addQueues("standard", false), s.addQueues("ordered", true))
	s.unplugEveryPair(5, 3*time.Second, func(string) []string { return queues })
}

// Each pair also gets new queues, because an older queue may still have the second shard from an earlier outage.
func TestEveryPairUnpluggedWithThreeReplicas(t *testing.T) {
	if !InNetwork(t, cmq) {
		return
	}
	s := startFiveMachines(t, 3)
	old := s.addQueues("standard", false)
	s.unplugEveryPair(3, 10*time.Second, func(pair string) []string {
		return slices.Concat(old, s.addQueues("pair"+pair+"-", false))
	})
}
