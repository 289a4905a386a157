package client_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/client/internal/tcptest"
	"github.com/opencmq/cmq/client/internal/wire"
)

// tooWide is how a service without wide sends refuses a request with more than MaxBatch messages.
var tooWide = &tcptest.Answer{Result: 10370, Error: "msgBody parameter batch size is out of range"}

var throttledSend = &tcptest.Answer{Result: 10250, Error: "request throttled"}

// refusingWide returns a server that gives this answer to wide requests.
func refusingWide(answer *tcptest.Answer) *sends {
	return &sends{answer: func(bodies []string) *tcptest.Answer {
		if len(bodies) > client.MaxBatch {
			return answer
		}
		return nil
	}}
}

// requireStored flushes the Producer, and returns the ids of the messages, which must all differ.
func requireStored(t *testing.T, p *client.Producer, futures []client.Future) (ids []string) {
	t.Helper()
	require.NoError(t, p.Flush(t.Context()))
	for _, f := range futures {
		id, err := f.Wait(t.Context())
		require.NoError(t, err)
		require.False(t, slices.Contains(ids, id), "two messages have the id %s", id)
		ids = append(ids, id)
	}
	return ids
}

func TestSizesOfAProducersRequests(t *testing.T) {
	invalid := &tcptest.Answer{Result: 10110, Error: "request parameters error"}
	full := &tcptest.Answer{Result: 11460, Error: "the queue remembers its maximum number of deduplication ids"}
	for name, row := range map[string]struct {
		batch    int
		server   *sends
		messages int // in each of two rounds
		want     []int
	}{
		"the default":       {0, &sends{}, 20, []int{16, 4, 20}},
		"wide":              {40, &sends{}, 50, []int{40, 10, 40, 10}},
		"above the maximum": {1000, &sends{}, 300, []int{256, 44, 256, 44}},
		"only batches":      {20, refusingWide(tooWide), 40, []int{20, 16, 4, 16, 4, 16, 16, 8}},
		"another service":   {20, refusingWide(invalid), 20, []int{20, 16, 4, 16, 4}},
		"room for parts":    {20, refusingWide(full), 20, []int{20, 16, 4, 20, 16, 4}},
		"throttled":         {20, refusingWide(throttledSend), 20, []int{20, 16, 4, 20, 16, 4}},
	} {
		t.Run(name, func(t *testing.T) {
			row.server.gated = true // so that all batches of the first round are formed before the first answer
			o := client.ProducerOptions{Batch: row.batch, InFlight: 1, Linger: time.Hour}
			producing(t, o, row.server, func(t *testing.T, p *client.Producer) {
				futures := accept(t, p, numbered(row.messages)...)
				row.server.release()
				requireStored(t, p, futures)
				requireStored(t, p, accept(t, p, numbered(row.messages)...))
				require.Equal(t, row.want, row.server.sizes())
			})
		})
	}
}

func TestThrottledWideRequestWithAnUnknownOutcomeIsRepeatedWhole(t *testing.T) {
	server := &sends{}
	server.answer = func([]string) *tcptest.Answer {
		if len(server.batches) == 1 {
			return &tcptest.Answer{Result: 10050, Error: "server internal error"}
		}
		return throttledSend
	}
	o := client.ProducerOptions{Batch: 40, RepeatUnknown: true, Linger: time.Hour}
	producing(t, o, server, func(t *testing.T, p *client.Producer) {
		_, err := accept(t, p, numbered(40)...)[39].Wait(t.Context())
		require.Equal(t, client.Unknown, client.OutcomeOf(err), err)
		require.Greater(t, len(server.sizes()), 2)
		require.Equal(t, []int{40}, slices.Compact(server.sizes()))
		require.ErrorContains(t, p.Flush(t.Context()), "39 messages have failed")
	})
}

// The service throttles the first message for a minute, and meanwhile may accept another one each second.
func TestRetryForOfAThrottledRequestRestartsWhenAnotherSucceeds(t *testing.T) {
	for name, row := range map[string]struct {
		batch, others int
		want          error
	}{
		"others succeed": {40, 60, nil},
		"others stop":    {40, 10, client.ErrThrottled},
		"not wide":       {16, 60, client.ErrThrottled},
	} {
		t.Run(name, func(t *testing.T) {
			server := &sends{}
			producing(t, client.ProducerOptions{Batch: row.batch}, server, func(t *testing.T, p *client.Producer) {
				end := time.Now().Add(time.Minute)
				server.answer = func(bodies []string) *tcptest.Answer {
					if bodies[0] == "first" && time.Now().Before(end) {
						return throttledSend
					}
					return nil
				}
				first := accept(t, p, "first")[0]
				for range row.others {
					<-time.After(time.Second) // virtual time
					_, err := p.Send(t.Context(), "other")
					require.NoError(t, err)
				}
				_, err := first.Wait(t.Context())
				require.ErrorIs(t, err, row.want)
			})
		})
	}
}

// acceptInTwoGroups sends the messages 0 to n-1, the even ones in one group and the odd ones in another.
func acceptInTwoGroups(t *testing.T, p *client.Producer, n int) (futures []client.Future) {
	for i, body := range numbered(n) {
		f, err := p.SendWithAsync(t.Context(), body, client.SendOptions{GroupID: fmt.Sprint("g", i%2)})
		require.NoError(t, err)
		futures = append(futures, f)
	}
	return futures
}

func TestInvalidMessageOfAWideRequestStopsOnlyItsGroup(t *testing.T) {
	tcpBubble(t, nil, func(t *testing.T, n *tcptest.Network, c *client.Client) {
		queue := newQueue(t, "q")
		var last []string
		queue.Refuse = func(r *tcptest.Request) *tcptest.Answer {
			last = r.Texts(2)
			if slices.Contains(last, "20") {
				return &tcptest.Answer{Result: 10230, Error: "message is too long"}
			}
			return nil
		}
		n.Start("a:1", queue.Handle)
		p := c.Queue("q").NewProducer(client.ProducerOptions{Batch: 50, InFlight: 1, Linger: time.Hour})
		var want []string
		for i, f := range acceptInTwoGroups(t, p, 50) {
			_, err := f.Wait(t.Context())
			switch {
			case i == 20:
				require.ErrorIs(t, err, client.ErrMsgSize)
			case i > 20 && i%2 == 0:
				require.ErrorIs(t, err, client.ErrGroupStopped)
			default:
				require.NoError(t, err)
				want = append(want, fmt.Sprint(i))
			}
		}
		require.Equal(t, want, queue.Bodies())

		requireStored(t, p, accept(t, p, slices.Repeat([]string{"x"}, 50)...))
		require.Len(t, last, 50, "the refusal was not about the size of the request")
	})
}

// The first response is lost, and the Producer then reaches a node that refuses wide requests.
func TestWideRequestOfASessionIsStoredOnceAtAServerWithoutWideSends(t *testing.T) {
	for name, firstIsStored := range map[string]bool{"stored": true, "refused": false} {
		t.Run(name, func(t *testing.T) {
			tcpBubble(t, nil, func(t *testing.T, n *tcptest.Network, c *client.Client) {
				queue := newQueue(t, "q")
				var first sync.Once
				queue.Drop = func(r *tcptest.Request) bool { return len(r.Texts(2)) > client.MaxBatch }
				serve := func(s *tcptest.Session, r *tcptest.Request) {
					if r.Cmd != int32(wire.BatchSend) || len(r.Texts(2)) <= client.MaxBatch {
						queue.Handle(s, r)
						return
					}
					isFirst := false
					first.Do(func() { isFirst = true })
					switch {
					case !isFirst:
						s.Answer(r, *tooWide)
					case firstIsStored:
						queue.Handle(s, r)
					default:
						s.Conn.Close()
					}
				}
				n.Start("a:1", serve)
				n.Start("b:1", serve)
				p := c.Queue("q").NewProducer(client.ProducerOptions{Batch: 40, Once: true, Linger: time.Hour})
				ids := requireStored(t, p, accept(t, p, numbered(40)...))
				require.Equal(t, numbered(40), queue.Bodies())
				for i, m := range queue.messages() {
					require.Equal(t, fmt.Sprint(uint64(m.ID)), ids[i])
				}
			})
		})
	}
}

func TestMessagesOfAnUnansweredWideRequestAreNeverReportedAsNotStored(t *testing.T) {
	server := &sends{}
	server.answer = func([]string) *tcptest.Answer {
		if len(server.batches) == 1 {
			return &tcptest.Answer{Result: 10050, Error: "server internal error"}
		}
		return tooWide
	}
	o := client.ProducerOptions{Batch: 40, InFlight: 1, RepeatUnknown: true, Linger: time.Hour}
	producing(t, o, server, func(t *testing.T, p *client.Producer) {
		for _, f := range acceptInTwoGroups(t, p, 40) {
			_, err := f.Wait(t.Context())
			require.Equal(t, client.Unknown, client.OutcomeOf(err), err)
		}
		require.Equal(t, []int{40, 40, 16}, server.sizes())
	})
}

func TestWideProducersWithRealFrontends(t *testing.T) {
	for name, opts := range map[string][]client.Option{"HTTP": nil, "TCP": {client.WithTCP()}} {
		t.Run(name, func(t *testing.T) {
			c := newClient(t, startFrontends(t), opts...)
			_, err := c.CreateQueue(t.Context(), "q", client.Settings{DedupWindow: new(time.Minute)})
			require.NoError(t, err)
			_, err = c.Queue("q").BatchSend(t.Context(), numbered(client.MaxBatch+1), 0)
			require.NoError(t, err)
			p := c.Queue("q").NewProducer(client.ProducerOptions{Batch: client.MaxWide, InFlight: 1, Linger: time.Hour})
			var futures []client.Future
			for i, body := range numbered(client.MaxWide) {
				f, err := p.SendWithAsync(t.Context(), body, client.SendOptions{DedupID: fmt.Sprint(i % 200)})
				require.NoError(t, err)
				futures = append(futures, f)
			}
			ids := requireStored(t, p, futures[:200])
			for i, f := range futures {
				id, err := f.Wait(t.Context())
				require.NoError(t, err)
				require.Equal(t, ids[i%200], id)
				require.Equal(t, i >= 200, f.Duplicate())
			}
		})
	}
}
