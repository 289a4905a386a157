package client_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/client/internal/tcptest"
	"github.com/opencmq/cmq/client/internal/wire"
)

// keysAccepted is field 10006 of a response, with the value true.
var keysAccepted = []byte{0xb0, 0xf1, 0x04, 1}

// storedWithKeys returns the response to a request that has stored n messages with keys.
func storedWithKeys(n int) *tcptest.Answer {
	return &tcptest.Answer{IDs: slices.Repeat([]uint64{1}, n), Raw: keysAccepted}
}

// acceptInGroups sends each body in the group that its first letter names.
func acceptInGroups(t *testing.T, p *client.Producer, bodies ...string) (futures []client.Future) {
	for _, body := range bodies {
		f, err := p.SendWithAsync(t.Context(), body, client.SendOptions{GroupID: body[:1]})
		require.NoError(t, err)
		futures = append(futures, f)
	}
	return futures
}

func TestProducerSendsGroupsInParallelAndEachInOrder(t *testing.T) {
	server := &sends{gated: true, answer: func(bodies []string) *tcptest.Answer { return storedWithKeys(len(bodies)) }}
	producing(t, client.ProducerOptions{InFlight: 4}, server, func(t *testing.T, p *client.Producer) {
		for _, body := range []string{"a1", "a2", "b1", "a3", "b2"} {
			acceptInGroups(t, p, body)
			synctest.Wait()
		}
		require.Equal(t, [][]string{{"a1"}, {"b1"}}, server.batches, "each group has one request in flight")
		server.release()
		require.NoError(t, p.Flush(t.Context()))
		require.ElementsMatch(t, [][]string{{"a2", "a3"}, {"b2"}}, server.batches[2:])
	})
}

func TestProducerWithOneRequestKeepsTheOrderOfAllMessages(t *testing.T) {
	server := &sends{answer: func(bodies []string) *tcptest.Answer { return storedWithKeys(len(bodies)) }}
	producing(t, client.ProducerOptions{InFlight: 1, Linger: time.Hour}, server, func(t *testing.T, p *client.Producer) {
		acceptInGroups(t, p, "a1")
		accept(t, p, "plain")
		acceptInGroups(t, p, "b1", "a2")
		require.NoError(t, p.Flush(t.Context()))
		require.Equal(t, [][]string{{"a1", "plain", "b1", "a2"}}, server.batches)
	})
}

func TestProducerStopsAGroupAfterAFailure(t *testing.T) {
	var stored []string
	server := &sends{gated: true, answer: func(bodies []string) *tcptest.Answer {
		if slices.Contains(bodies, "a-large") {
			return &tcptest.Answer{Result: 10230, Error: "exceed maximum message size"}
		}
		stored = append(stored, bodies...)
		return storedWithKeys(len(bodies))
	}}
	producing(t, client.ProducerOptions{InFlight: 1, Batch: 4, Linger: time.Hour}, server, func(t *testing.T, p *client.Producer) {
		futures := acceptInGroups(t, p, "a1", "a-large", "a3", "b1", "a4", "b2")
		server.release()
		require.ErrorIs(t, p.Flush(t.Context()), client.ErrMsgSize)
		for i, want := range []error{nil, client.ErrMsgSize, client.ErrGroupStopped, nil, client.ErrGroupStopped, nil} {
			_, err := futures[i].Wait(t.Context())
			require.ErrorIs(t, err, want, "message %d", i)
		}

		_, err := p.SendWithAsync(t.Context(), "a5", client.SendOptions{GroupID: "a"})
		require.ErrorIs(t, err, client.ErrGroupStopped)
		require.ErrorContains(t, err, "exceed maximum message size")
		require.Equal(t, client.NotStored, client.OutcomeOf(err))
		require.False(t, client.Temporary(err))

		p.ResumeGroup("a")
		acceptInGroups(t, p, "a6")
		require.NoError(t, p.Flush(t.Context()))
		require.Equal(t, []string{"a1", "b1", "b2", "a6"}, stored)
	})
}

// The server refuses requests, fails before or after it has stored them, and breaks connections. It deduplicates like a queue.
func TestProducerKeepsGroupsInOrderThroughFailures(t *testing.T) {
	tcpBubble(t, nil, func(t *testing.T, n *tcptest.Network, c *client.Client) {
		var mu sync.Mutex
		random := rand.New(rand.NewPCG(1, 2))
		stored, seen := make(map[string][]string), make(map[string]bool)
		requests, open, maxOpen := 0, 0, 0
		serve := func(s *tcptest.Session, r *tcptest.Request) {
			mu.Lock()
			fault, latency := random.IntN(12), time.Duration(random.IntN(20))*time.Millisecond
			requests++
			open++
			maxOpen = max(maxOpen, open)
			mu.Unlock()
			<-time.After(latency) // simulated latency in the bubble's time, so that requests overtake each other
			mu.Lock()
			open--
			for i, id := range r.Texts(10003) {
				if group := r.Texts(10002)[i]; fault > 1 && !seen[id] {
					seen[id], stored[group] = true, append(stored[group], r.Texts(2)[i])
				}
			}
			mu.Unlock()
			switch fault {
			case 0:
				s.Answer(r, tcptest.Answer{Result: 11460, Error: "the queue remembers its maximum number of deduplication ids"})
			case 1, 2:
				s.Answer(r, tcptest.Answer{Result: 10090, Error: "send message failed"})
			case 3:
				s.Conn.Close()
			default:
				s.Answer(r, *storedWithKeys(len(r.Texts(2))))
			}
		}
		var serving sync.WaitGroup
		defer serving.Wait()
		for _, addr := range []string{"a:1", "b:1"} {
			n.Start(addr, func(s *tcptest.Session, r *tcptest.Request) {
				if r.Cmd == int32(wire.Heartbeat) {
					s.Answer(r, tcptest.Answer{})
					return
				}
				serving.Go(func() { serve(s, r) })
			})
		}

		const messages = 2000
		p := c.Queue("q").NewProducer(client.ProducerOptions{RetryFor: time.Hour})
		want := make(map[string][]string)
		var futures []client.Future
		for i := range messages {
			body, group := fmt.Sprint(i), fmt.Sprint("g", i*i%37)
			f, err := p.SendWithAsync(t.Context(), body, client.SendOptions{GroupID: group, DedupID: body})
			require.NoError(t, err)
			futures, want[group] = append(futures, f), append(want[group], body)
		}
		require.NoError(t, p.Close(t.Context()))
		serving.Wait()
		for _, f := range futures {
			_, err := f.Wait(t.Context())
			require.NoError(t, err)
		}
		require.Equal(t, want, stored)
		require.Greater(t, maxOpen, 4, "groups are sent in parallel")
		require.Less(t, requests, messages/4, "messages share requests")
	})
}

func TestOnlyMessagesWithADedupIDAreRetriedAfterAnUnknownOutcome(t *testing.T) {
	failed := make(map[string]bool)
	server := &sends{answer: func(bodies []string) *tcptest.Answer {
		if !failed[bodies[0]] {
			failed[bodies[0]] = true
			return &tcptest.Answer{Result: 10090, Error: "send message failed"}
		}
		return storedWithKeys(len(bodies))
	}}
	producing(t, client.ProducerOptions{Linger: time.Second}, server, func(t *testing.T, p *client.Producer) {
		without := accept(t, p, "without")[0]
		_, err := p.SendWith(t.Context(), "with", client.SendOptions{DedupID: "1"})
		require.NoError(t, err)
		_, err = without.Wait(t.Context())
		require.Equal(t, client.Unknown, client.OutcomeOf(err))
	})
}

func TestOnceRefusesAQueueWithoutSessionsUnlessMessagesHaveDedupIDs(t *testing.T) {
	tcpBubble(t, nil, func(t *testing.T, n *tcptest.Network, c *client.Client) {
		var commands []string
		n.Start("a:1", func(s *tcptest.Session, r *tcptest.Request) {
			require.Empty(t, r.Texts(10000), "no request names a session")
			if r.Cmd == int32(wire.OpenSession) {
				commands = append(commands, "open")
				s.Answer(r, tcptest.Answer{Result: 11480, Error: "the queue has several shards"})
				return
			}
			commands = append(commands, r.Text(2))
			s.Answer(r, *storedWithKeys(1))
		})
		p := c.Queue("q").NewProducer(client.ProducerOptions{Once: true})
		_, err := p.Send(t.Context(), "refused")
		require.ErrorIs(t, err, client.ErrUnsupportedCombination)
		require.Equal(t, client.NotStored, client.OutcomeOf(err))
		_, err = p.SendWith(t.Context(), "stored", client.SendOptions{DedupID: "1"})
		require.NoError(t, err)
		require.NoError(t, p.Close(t.Context()))
		require.Equal(t, "open stored", strings.Join(commands, " "))
	})
}
