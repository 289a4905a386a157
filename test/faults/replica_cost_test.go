//go:build linux && faults

package faults

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

// kernelCount adds up a counter of all nodes: the groups of a pattern in a file of /proc/PID.
func (s *fiveMachines) kernelCount(file, pattern string) (sum float64) {
	for _, n := range s.Nodes {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", n.Pid(), file))
		require.NoError(s.t, err)
		matches := regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1)
		require.NotEmpty(s.t, matches, file)
		for _, match := range matches {
			for _, group := range match[1:] {
				value, err := strconv.ParseFloat(group, 64)
				require.NoError(s.t, err)
				sum += value
			}
		}
	}
	return sum
}

// resourcesUsed returns the processor time of all nodes, and the bytes that they have sent.
func (s *fiveMachines) resourcesUsed() (micros, sent float64) {
	const microsPerTick = 10_000
	return microsPerTick * s.kernelCount("stat", `\)(?: \S+){11} (\d+) (\d+)`), s.kernelCount("net/dev", `:\s*(?:\d+\s+){8}(\d+)`)
}

func TestCostOfThreeReplicas(t *testing.T) { measureReplicaCost(t, 3) }
func TestCostOfFiveReplicas(t *testing.T)  { measureReplicaCost(t, 5) }

// measureReplicaCost sends, receives and deletes messages of 1 KiB in full batches. Each set has one client with one
// request at a time, so the number of Raft entries does not depend on the speed of the machine.
func measureReplicaCost(t *testing.T, replicas int) {
	if !InNetwork(t, cmq) {
		return
	}
	const batches = 200
	s := startFiveMachines(t, replicas)
	queues := s.addQueues("q", false)
	s.awaitPreferredLeaders()
	microsBefore, sentBefore := s.resourcesUsed()
	var clients sync.WaitGroup
	for i, name := range queues {
		ledger, queue := s.ledgers[name], s.Client(i, false).Queue(name)
		clients.Go(func() {
			keys := make([]string, client.MaxBatch)
			for batch := range batches {
				for k := range keys {
					keys[k] = fmt.Sprint(batch, "-", k)
				}
				assert.NoError(t, ledger.Send(t.Context(), queue, keys, 1024))
				assert.NoError(t, ledger.Receive(t.Context(), queue, 0, nil))
			}
		})
	}
	clients.Wait()
	micros, sent := s.resourcesUsed()
	messages := float64(s.drainAll())
	t.Logf("%d replicas, %.0f messages; for each, all nodes together used %.0f µs of processor time and sent %.0f bytes",
		replicas, messages, (micros-microsBefore)/messages, (sent-sentBefore)/messages)
}
