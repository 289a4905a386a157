package sqsimport

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/sqsclient"
)

func TestRestartKeepsTheChangesInCmq(t *testing.T) {
	for _, messagesOnly := range []bool{false, true} {
		withRig(t, func(r *rig) {
			r.fill("dead", nil, 0)
			q := r.fill("q", r.deadLetterTo("dead"), 0)
			q.attributes[sizeAttribute] = "2048"
			r.from.topics["t"] = &fakeTopic{}
			r.from.subscribe("t", "sqs", r.from.arn("q"), nil)
			r.run()
			r.to.create("q", map[string]string{"VisibilityTimeout": "120", sizeAttribute: "1024"})
			r.to.topics["t"].subscriptions = nil
			r.from.add(q, "m", nil)
			r.fill("new", nil, 0)
			r.from.subscribe("t", "sqs", r.from.arn("new"), nil)

			r.config.Follow, r.config.MessagesOnly = true, messagesOnly
			reports := r.runDuring(func() { <-time.After(time.Minute) })
			require.Equal(r, []string{"m"}, r.to.queues["q"].bodies())
			require.Equal(r, "120", r.to.queues["q"].attributes["VisibilityTimeout"])
			if messagesOnly {
				require.Empty(r, r.to.topics["t"].subscriptions)
				require.NotContains(r, r.to.queues, "new")
				require.Contains(r, reports["new"].Error, "cmq does not have it")
				return
			}
			require.Len(r, r.to.topics["t"].subscriptions, 1)
			require.Equal(r, r.to.arn("new"), r.to.topics["t"].subscriptions[0]["Endpoint"])
			require.Contains(r, r.leftBehind()["t -> q"], "may have been deleted")
		})
	}
}

func TestNoPassingErrorStopsARelay(t *testing.T) {
	for name, begin := range map[string]func(r *rig, q *fakeQueue) (end func()){
		"the queue is deleted in cmq": func(r *rig, _ *fakeQueue) func() {
			delete(r.to.queues, "q.fifo")
			return func() { r.to.create("q.fifo", fifoDefinition) }
		},
		"the source does not find the queue": func(r *rig, q *fakeQueue) func() {
			delete(r.from.queues, "q.fifo")
			return func() { r.from.queues["q.fifo"] = q }
		},
		"cmq refuses each message": func(r *rig, _ *fakeQueue) func() {
			r.to.refusesEntries = "SendMessageBatch"
			return func() { r.to.refusesEntries = "" }
		},
		"the source refuses each delete": func(r *rig, _ *fakeQueue) func() {
			r.from.refusesEntries = "DeleteMessageBatch"
			return func() { r.from.refusesEntries = "" }
		},
		"a message arrives damaged": func(_ *rig, q *fakeQueue) func() {
			m := q.messages[4]
			m.Body = "damaged"
			return func() { m.Body = "m" }
		},
		"the timeouts end during an outage": func(r *rig, q *fakeQueue) func() {
			r.from.before = refuse("ChangeMessageVisibilityBatch", "AccessDenied")
			r.to.before = func(string) string {
				if len(r.to.queues["q.fifo"].messages) < 15 {
					return ""
				}
				return "ServiceUnavailable"
			}
			return func() { r.to.before = nil }
		},
	} {
		withRig(t, func(r *rig) {
			q := r.fill("q.fifo", fifoDefinition, 0)
			r.config.Follow = true
			var want map[string][]string
			reports := r.runDuring(func() {
				var end func()
				r.after(time.Second/2, func() {
					for i := range 40 {
						r.addToGroup(q, fmt.Sprint(i/20), "m", fmt.Sprint(i))
					}
					want = q.groups()
					end = begin(r, q)
				})
				r.after(2*time.Minute, end)
				<-time.After(3 * recheckInterval)
			})
			require.Equal(r, want, r.to.queues["q.fifo"].groups(), name)
			report := reports["q.fifo"]
			require.Equal(r, []any{int64(40), int64(0), ""}, []any{report.Moved, report.Duplicated, report.Error}, name)
		})
	}
}

func TestRelayPausesWhileManyMessagesFail(t *testing.T) {
	withRig(t, func(r *rig) {
		q := r.fill("q", nil, maxUnsent+100)
		first, last := q.messages[0], q.messages[maxUnsent+99]
		r.config.Follow, r.to.refusesEntries = true, "SendMessageBatch"
		r.runDuring(func() {
			r.after(time.Minute, func() {
				require.Zero(r, last.receives)
				r.to.refusesEntries = ""
			})
			<-time.After(time.Minute)
		})
		require.Len(r, r.to.queues["q"].messages, maxUnsent+100)
		require.Equal(r, 1, first.receives)
	})
}

func TestRelayChecksASkippedQueueAgain(t *testing.T) {
	withRig(t, func(r *rig) {
		r.fill("other", nil, 0)
		r.to.create("other", nil)
		r.fill("q", nil, 3)
		r.config.Follow, r.to.before = true, refuse("CreateQueue", "AccessDenied")
		reports := r.runDuring(func() {
			r.after(time.Minute, func() { r.to.before = nil })
			<-time.After(time.Minute)
		})
		require.Equal(r, QueueReport{Name: "q", Definition: Created, Drain: true, Moved: 3}, reports["q"])
	})
}

// lossyLink loses the requests or the responses of sends until a time.
type lossyLink struct {
	*fakeSQS
	until    time.Time
	delivers bool
}

func (l lossyLink) RoundTrip(r *http.Request) (*http.Response, error) {
	if !strings.HasSuffix(r.Header.Get("X-Amz-Target"), "SendMessageBatch") || time.Now().After(l.until) {
		return l.fakeSQS.RoundTrip(r)
	}
	if l.delivers {
		_, _ = l.fakeSQS.RoundTrip(r)
	}
	return nil, io.ErrUnexpectedEOF
}

func TestRepeatedSendNeitherDuplicatesNorDrops(t *testing.T) {
	for _, outage := range []time.Duration{10 * time.Second, 2 * time.Minute} {
		for _, delivers := range []bool{false, true} {
			for _, id := range []string{"new", "taken"} {
				withRig(t, func(r *rig) {
					q := r.fill("q.fifo", fifoDefinition, 0)
					r.addToGroup(q, "g", "a", "taken")
					r.run()
					r.addToGroup(q, "g", "b", id)
					r.addToGroup(q, "g", "c", id)
					link := lossyLink{r.to, time.Now().Add(outage), delivers}
					r.config.Destination = sqsclient.New(sqsclient.Config{Endpoints: []string{"http://to.test"}, Transport: link})
					r.config.Follow = true
					r.runDuring(func() { <-time.After(outage + 20*time.Second) })
					require.Equal(r, []string{"a", "b", "c"}, r.to.queues["q.fifo"].bodies(), "%v %v %s", outage, delivers, id)
				})
			}
		}
	}
}

func TestIDThatAnotherSenderTakesDuringASendDropsNothing(t *testing.T) {
	withRig(t, func(r *rig) {
		r.addToGroup(r.fill("q.fifo", fifoDefinition, 0), "g", "mine", "taken")
		link := lossyLink{r.to, time.Now().Add(20 * time.Second), false}
		r.config.Destination = sqsclient.New(sqsclient.Config{Endpoints: []string{"http://to.test"}, Transport: link})
		r.config.Follow = true
		r.runDuring(func() {
			r.after(10*time.Second, func() {
				r.to.send(r.to.queues["q.fifo"], []fakeEntry{{MessageBody: "other", GroupID: "g", DedupID: "taken"}})
			})
			<-time.After(time.Minute)
		})
		require.Equal(r, []string{"other", "mine"}, r.to.queues["q.fifo"].bodies())
	})
}

func TestCrashWouldBlockAGroupOnlyBriefly(t *testing.T) {
	withRig(t, func(r *rig) {
		m := r.addToGroup(r.fill("q.fifo", fifoDefinition, 0), "g", "m", "1")
		r.config.Follow, r.to.before = true, refuse("SendMessageBatch", "ServiceUnavailable")
		r.runDuring(func() {
			for range 100 {
				r.after(time.Second, func() { require.WithinRange(r, m.visible, time.Now(), time.Now().Add(30*time.Second)) })
			}
			r.after(0, func() { r.to.before = nil })
			<-time.After(time.Minute)
		})
	})
}

func TestPlanWarnsOfALowMaxReceiveCount(t *testing.T) {
	for count, warnings := range map[string]int{"1": 1, "2": 1, "3": 0} {
		withRig(t, func(r *rig) {
			r.fill("q", map[string]string{redriveAttribute: `{"maxReceiveCount":` + count + `}`}, 0)
			r.config.Skip = []string{redriveAttribute}
			r.run()
			require.Len(r, r.report.Warnings, warnings)
		})
	}
}
