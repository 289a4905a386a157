package sqsimport

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// runDuring runs the import, and interrupts it when scenario returns.
func (r *rig) runDuring(scenario func()) map[string]QueueReport {
	ctx, cancel := context.WithCancel(r.Context())
	var reports map[string]QueueReport
	ended := make(chan error, 1)
	go func() {
		var err error
		reports, err = r.try(ctx)
		ended <- err
	}()
	func() {
		defer cancel()
		scenario()
	}()
	require.ErrorIs(r, <-ended, context.Canceled)
	return reports
}

// after lets virtual time pass, and then calls look while the fakes serve no request.
func (r *rig) after(d time.Duration, look func()) {
	<-time.After(d)
	r.from.mu.Lock()
	defer r.from.mu.Unlock()
	r.to.mu.Lock()
	defer r.to.mu.Unlock()
	look()
}

func TestBusyQueueDelaysNoOtherQueue(t *testing.T) {
	withRig(t, func(r *rig) {
		busy, quiet := r.fill("busy", nil, 1), r.fill("quiet", nil, 0)
		r.config.Wait = 5 * time.Second
		r.runDuring(func() {
			for range 20 { // long after the quiet queue has settled
				r.after(time.Second, func() { r.from.add(busy, "click", nil) })
			}
			r.after(0, func() { r.from.add(quiet, "late", nil) })
			r.after(2*time.Second, func() { require.Equal(r, []string{"late"}, r.to.queues["quiet"].bodies()) })
		})
	})
}

func TestCountersMustStayZero(t *testing.T) {
	withRig(t, func(r *rig) {
		start, q := time.Now(), r.fill("q", nil, 1)
		q.messages[0].visible = start.Add(time.Hour)
		q.counted = func(actual int) int {
			if time.Since(start) < 50*time.Second {
				return 0
			}
			return actual
		}
		r.config.Wait = time.Minute
		require.Contains(r, r.run()["q"].Error, "1 delayed")
	})
	withRig(t, func(r *rig) {
		start, q := time.Now(), r.fill("q", nil, 1)
		q.counted = func(actual int) int { return max(actual, int(30-time.Since(start).Seconds())) }
		r.config.Wait = time.Minute
		require.Empty(r, r.run()["q"].Error)
		require.InDelta(r, 90, time.Since(start).Seconds(), 2)
	})
}

func TestDeadLettersKeepTheirSource(t *testing.T) {
	withRig(t, func(r *rig) {
		dead := r.fill("dead", nil, 2)
		r.fill("work", r.deadLetterTo("dead"), 0)
		dead.messages[0].SystemAttributes = map[string]string{"DeadLetterQueueSourceArn": r.from.arn("work")}
		dead.messages[1].SystemAttributes = map[string]string{"DeadLetterQueueSourceArn": r.from.arn("deleted")}
		require.EqualValues(r, 2, r.run()["dead"].Moved)
		require.Equal(r, r.to.arn("work"), r.to.queues["dead"].messages[0].SystemAttributes["DeadLetterQueueSourceArn"])
		require.Contains(r, r.leftBehind()["dead"], "1 dead letter(s) do not know their source queue")
	})
}

func TestRelayOutlastsOutagesWithoutReceivingAMessageTwice(t *testing.T) {
	for _, row := range []struct{ action, code string }{
		{"SendMessageBatch", "ServiceUnavailable"}, {"SendMessageBatch", "OverLimit"}, {"DeleteMessageBatch", "ServiceUnavailable"}, {"ReceiveMessage", "AccessDenied"},
	} {
		withRig(t, func(r *rig) {
			var progress []string
			r.config.Follow, r.config.Progress = true, func(text string) { progress = append(progress, text) }
			q, fifo := r.fill("q", nil, 0), r.fill("q.fifo", fifoDefinition, 0)
			var sent []*fakeMessage
			var groups map[string][]string
			reports := r.runDuring(func() {
				r.after(time.Second/2, func() {
					r.from.before, r.to.before = refuse(row.action, row.code), refuse(row.action, row.code)
					for i := range 25 {
						sent = append(sent, r.from.add(q, "m", nil), r.addToGroup(fifo, fmt.Sprint(i%2), "m", fmt.Sprint(i)))
					}
					groups = fifo.groups()
				})
				r.after(visibilityTimeout+2*time.Minute, func() { r.from.before, r.to.before = nil, nil })
				r.after(20*time.Second, func() {})
			})
			require.Equal(r, QueueReport{Name: "q", Definition: Created, Drain: true, Moved: 25}, reports["q"], row)
			require.Len(r, r.to.queues["q"].messages, 25)
			require.Equal(r, groups, r.to.queues["q.fifo"].groups())
			for _, m := range sent {
				require.Equal(r, 1, m.receives, row)
			}
			require.Regexp(r, `(?s)q: retrying until this passes: `+row.action+`.*not moving: q, q.fifo.*q: moving again.*50 message\(s\) moved`, strings.Join(progress, "\n"))
		})
	}
}

func TestRelayKeepsARefusedMessageInFlight(t *testing.T) {
	withRig(t, func(r *rig) {
		q := r.fill("q.fifo", fifoDefinition, 0)
		bad, behind := r.addToGroup(q, "g", "bad", "1"), r.addToGroup(q, "g", "good", "2")
		r.config.Follow = true
		r.runDuring(func() { r.after(visibilityTimeout+time.Minute, func() {}) })
		require.Equal(r, []int{1, 0}, []int{bad.receives, behind.receives})
		require.False(r, bad.visible.After(time.Now()), "it is released at the end")
	})
}

func TestMessageThatArrivesBetweenAPollAndTheCountIsMoved(t *testing.T) {
	for _, backlog := range []int{0, 1} {
		withRig(t, func(r *rig) {
			q, polledEmpty := r.fill("q", nil, backlog), false
			r.from.before = func(action string) string {
				polledEmpty = polledEmpty || action == "ReceiveMessage" && len(q.messages) == 0
				if polledEmpty && action == "GetQueueAttributes" {
					r.from.add(q, "late", nil)
					r.from.before = nil
				}
				return ""
			}
			require.Empty(r, r.run()["q"].Error)
			require.Equal(r, []string{"late"}, r.to.queues["q"].bodies()[backlog:])
		})
	}
}
