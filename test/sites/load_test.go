//go:build linux && faults

package sites

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/cluster"
)

// The name of a queue begins with its policy.
const (
	asyncQueues = "async-"
	syncQueues  = "sync-"  // they wait while the link is down
	goOnQueues  = "go-on-" // they are synchronous while it is up
)

// names makes so many for each policy.
func names(each int, policies ...string) (queues []string) {
	for i := range each {
		for _, policy := range policies {
			queues = append(queues, fmt.Sprint(policy, i))
		}
	}
	return queues
}

// clientOf makes one that repeats nothing and keeps to one site: over TCP alone it learns of no other addresses.
func clientOf(t *testing.T, s *site) *client.Client {
	opts := []client.Option{client.WithRetries(0), client.WithTimeout(10 * time.Second)}
	for _, n := range s.Nodes[1:] {
		opts = append(opts, client.WithEndpoints("tcp://"+n.TCP))
	}
	c, err := client.New("tcp://"+s.Nodes[0].TCP, cluster.SecretID, cluster.SecretKey, opts...)
	require.NoError(t, err)
	return c
}

// load is clients that go on until they are stopped, or the test ends.
type load struct {
	clients []*client.Client
	ending  context.Context // nothing new is begun when it has ended
	end     context.CancelFunc
	work    sync.WaitGroup
}

func newLoad(t *testing.T, at []*site) *load {
	l := &load{}
	l.ending, l.end = context.WithCancel(t.Context())
	for _, s := range at {
		l.clients = append(l.clients, clientOf(t, s))
	}
	t.Cleanup(l.abort)
	return l
}

// stop waits for the last answers.
func (l *load) stop() {
	l.end()
	l.work.Wait()
	l.abort()
}

// abort does not, which is for clients of a site that may not answer.
func (l *load) abort() {
	l.end()
	for _, c := range l.clients {
		c.Close()
	}
	l.work.Wait()
}

// produce sends so many messages a second, to the queues and at the sites in turns, whether or not earlier ones are answered.
func (j *journal) produce(t *testing.T, rate, size int, queues []string, at ...*site) *load {
	l, began := newLoad(t, at), time.Now()
	l.work.Go(func() {
		for n := 0; l.ending.Err() == nil; n++ {
			due := began.Add(time.Duration(n) * time.Second / time.Duration(rate))
			cluster.Elapse(time.Until(due))
			m := j.begin(queues[n%len(queues)], size, due)
			l.work.Add(1)
			l.clients[n/len(queues)%len(at)].Queue(m.queue).StartSend(t.Context(), body(m.key, size), func(id string, err error) {
				j.answer(m, id, err)
				l.work.Done()
			})
		}
	})
	return l
}

// fill sends so many messages to the queues as fast as they are confirmed.
func (j *journal) fill(t *testing.T, count, size int, queues []string, at *site) {
	l, window := newLoad(t, []*site{at}), make(chan struct{}, 128)
	for n := range count {
		window <- struct{}{}
		m := j.begin(queues[n%len(queues)], size, time.Now())
		l.work.Add(1)
		l.clients[0].Queue(m.queue).StartSend(t.Context(), body(m.key, size), func(id string, err error) {
			j.answer(m, id, err)
			<-window
			l.work.Done()
		})
	}
	l.stop()
}

// consume receives from each queue at each site, and deletes what comes. With a pause behind each receive messages wait, and are worked on for that long.
func (j *journal) consume(t *testing.T, pause time.Duration, queues []string, at ...*site) *load {
	l := newLoad(t, at)
	for _, c := range l.clients {
		for _, name := range queues {
			l.work.Go(func() {
				for l.ending.Err() == nil {
					j.receive(t.Context(), l, c.Queue(name), pause)
				}
			})
		}
	}
	return l
}

func (j *journal) receive(ctx context.Context, l *load, q *client.Queue, pause time.Duration) {
	asked := time.Now()
	got, err := q.BatchReceive(ctx, client.MaxBatch, time.Second)
	if err != nil {
		cluster.Pause(l.ending)
		return
	}
	notes := map[string]func(func(*delivery)){} // by handle
	for i := range got {
		notes[got[i].Handle] = j.deliver(&got[i], asked)
	}
	cluster.Elapse(pause)
	l.work.Go(func() { remove(ctx, l, q, notes) })
}

// remove deletes messages, and tries again as long as that may help.
func remove(ctx context.Context, l *load, q *client.Queue, notes map[string]func(func(*delivery))) {
	var handles []string
	for handle, note := range notes {
		handles = append(handles, handle)
		note(func(d *delivery) { d.deleting = time.Now() })
	}
	err := q.BatchDelete(ctx, handles)
	for client.Temporary(err) && l.ending.Err() == nil {
		cluster.Elapse(100 * time.Millisecond)
		err = q.BatchDelete(ctx, handles)
	}
	if some := (*client.BatchError)(nil); errors.As(err, &some) {
		for _, f := range some.Failed {
			delete(notes, f.Handle)
		}
	} else if err != nil {
		return
	}
	for _, note := range notes {
		note(func(d *delivery) { d.deleted = time.Now() })
	}
}

// none fails the test for messages that should not be there, and shows some.
func none(t *testing.T, what string, found messages) {
	t.Helper()
	for _, m := range found[:min(len(found), 5)] {
		t.Errorf("%s, one of %d: %v", what, len(found), m)
	}
}

// exactlyOnce wants all that was confirmed to have come, and nothing twice.
func (j *journal) exactlyOnce(t *testing.T) {
	t.Helper()
	all := j.since(time.Time{})
	t.Logf("%d messages confirmed; failures of sends: %v", len(all.that((*message).confirmed)), all.failures())
	lost, doubled := all.that((*message).lost), all.that((*message).doubled)
	atMost(t, "lost", len(lost), 0)
	atMost(t, "doubled", len(doubled), 0)
	none(t, "lost", lost)
	none(t, "doubled", doubled)
	j.genuine(t)
}

// genuine wants all that came to be what was sent.
func (j *journal) genuine(t *testing.T) {
	t.Helper()
	none(t, "not what its sender was told", j.since(time.Time{}).that((*message).unreal))
	j.mu.Lock()
	defer j.mu.Unlock()
	require.Empty(t, j.damaged, "nobody has sent these")
}
