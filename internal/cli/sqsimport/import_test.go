package sqsimport

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/sqsclient"
)

// rig is an import of all queues between two fakes.
type rig struct {
	*testing.T
	from, to *fakeSQS
	config   Config
	report   Report // of the last run
}

func withRig(t *testing.T, test func(r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{T: t, from: newFakeSQS("111122223333"), to: newFakeSQS("000000000001")}
		r.config = Config{
			Source: r.from.client("the source", "http://from.test"), Destination: r.to.client("cmq", "http://to.test"),
			Region: "r", Concurrency: 3, Progress: func(string) {}, SourceTopics: r.from.client("the source", "http://from.test"),
			Room: func(context.Context, string) (int64, bool) { return 0, false }, CheckQueuePolicy: checkPolicy, CheckTopicPolicy: checkPolicy,
		}
		test(r)
	})
}

const tlsPolicy, denyPolicy = `{"Effect":"Deny","aws:SecureTransport":"false"}`, `{"Effect": "Deny"}`

func checkPolicy(text string) (requiresTLS bool, err error) {
	if text != tlsPolicy {
		return false, errors.New("not enforced")
	}
	return true, nil
}

// leftBehind returns the reasons of the last run, by name.
func (r *rig) leftBehind() map[string]string {
	reasons := make(map[string]string)
	for _, left := range r.report.LeftBehind {
		reasons[left.Name] += left.Reason + "\n"
	}
	return reasons
}

func (r *rig) try(ctx context.Context) (map[string]QueueReport, error) {
	p, err := NewPlan(ctx, r.config)
	if err != nil {
		return nil, err
	}
	err = p.Create(ctx)
	if err == nil {
		err = p.Move(ctx)
	}
	r.report = p.Report()
	reports := make(map[string]QueueReport)
	for _, q := range r.report.Queues {
		reports[q.Name] = q
	}
	return reports, err
}

func (r *rig) run() map[string]QueueReport {
	r.Helper()
	reports, err := r.try(r.Context())
	require.NoError(r, err)
	return reports
}

// fill creates a queue at the source, with n messages.
func (r *rig) fill(name string, attributes map[string]string, n int) *fakeQueue {
	q := r.from.create(name, attributes)
	for i := range n {
		r.from.add(q, fmt.Sprint(name, i), nil)
	}
	return q
}

func (r *rig) deadLetterTo(name string) map[string]string {
	return map[string]string{"RedrivePolicy": `{"maxReceiveCount": "2", "deadLetterTargetArn": "` + r.from.arn(name) + `"}`}
}

func refuse(action, code string) func(string) string {
	return func(requested string) string { return map[string]string{action: code}[requested] }
}

func TestDefinitionsAreCopiedWithTheARNsOfTheDestination(t *testing.T) {
	withRig(t, func(r *rig) {
		attributes := func(f *fakeSQS) map[string]string {
			return map[string]string{
				"DelaySeconds": "5", "KmsMasterKeyId": "alias/k", "KmsDataKeyReusePeriodSeconds": "60", "VisibilityTimeout": "0",
				"MaximumMessageSize": "2048", "MessageRetentionPeriod": "600", "ReceiveMessageWaitTimeSeconds": "7",
				"Policy":             `{"Statement":[{"Resource":"` + f.arn("b") + `","Principal":{"AWS":"arn:aws:iam::111122223333:root"}}]}`,
				"RedriveAllowPolicy": `{"redrivePermission":"byQueue","sourceQueueArns":["` + f.arn("a") + `"]}`,
				"RedrivePolicy":      `{"deadLetterTargetArn":"` + f.arn("c") + `","maxReceiveCount":3}`,
			}
		}
		r.fill("a", r.deadLetterTo("b"), 1)
		b := r.fill("b", attributes(r.from), 1)
		b.tags, b.attributes["SqsManagedSseEnabled"] = map[string]string{"team": "shop"}, "false"
		r.fill("c", map[string]string{"SqsManagedSseEnabled": "true"}, 1)
		r.config.DefinitionsOnly = true

		for _, want := range []string{Created, Exists} {
			reports := r.run()
			for _, name := range []string{"a", "b", "c"} {
				require.Equal(r, QueueReport{Name: name, Definition: want, Remaining: Counts{Ready: 1}}, reports[name])
			}
		}
		require.Subset(r, r.to.queues["b"].attributes, attributes(r.to))
		require.NotContains(r, r.to.queues["b"].attributes, "SqsManagedSseEnabled")
		require.Equal(r, b.tags, r.to.queues["b"].tags)
		require.Equal(r, "true", r.to.queues["c"].attributes["SqsManagedSseEnabled"])
		require.NotContains(r, r.from.actions, "ReceiveMessage")
	})
}

func TestMessagesKeepTheirAttributes(t *testing.T) {
	withRig(t, func(r *rig) {
		attributes := sqsclient.Attributes{"n": {DataType: "Number.int", StringValue: "007"}, "b": {DataType: "Binary.gz", BinaryValue: []byte{0, 255}}}
		m := r.from.add(r.fill("q", nil, 0), "<ü>\r\n", attributes)
		m.SystemAttributes = map[string]string{"AWSTraceHeader": "Root=1", "MessageGroupId": "g"}
		require.Equal(r, QueueReport{Name: "q", Definition: Created, Drain: true, Moved: 1}, r.run()["q"])
		got := r.to.queues["q"].messages[0]
		require.Equal(r, []any{m.Body, attributes, m.SystemAttributes}, []any{got.Body, got.Attributes, got.SystemAttributes})
		require.Zero(r, got.visible, "the message has no delay")
	})
}

func TestBatchesAreSplitBySize(t *testing.T) {
	withRig(t, func(r *rig) {
		q := r.fill("q", nil, 0)
		for range 3 { // two bodies fit into a batch, but not with their attributes
			r.from.add(q, strings.Repeat("x", 1<<19), sqsclient.Attributes{"a": {DataType: "String", StringValue: "v"}})
		}
		require.EqualValues(r, 3, r.run()["q"].Moved)
	})
}

func TestMessagesThatTheImportDeadLettersAreMovedToo(t *testing.T) {
	withRig(t, func(r *rig) {
		r.fill("dead", nil, 0)
		r.fill("work", r.deadLetterTo("dead"), 2).messages[0].receives = 2
		reports := r.run()
		require.Empty(r, reports["dead"].Error+reports["work"].Error)
		require.Equal(r, []string{"work0"}, r.to.queues["dead"].bodies())
		require.Equal(r, []string{"work1"}, r.to.queues["work"].bodies())
	})
}

func TestDeadLetterQueueIsNotDrainedUnlessSelected(t *testing.T) {
	withRig(t, func(r *rig) {
		r.fill("dead", nil, 1)
		r.fill("work", r.deadLetterTo("dead"), 1).messages[0].receives = 2
		r.config.Names = []string{"work"}
		require.Equal(r, QueueReport{Name: "dead", Definition: Created, Remaining: Counts{Ready: 2}}, r.run()["dead"])
	})
}

func TestSkippedQueuesAreNotTouched(t *testing.T) {
	withRig(t, func(r *rig) {
		r.fill("good", nil, 1)
		r.fill("q.fifo", map[string]string{"FifoQueue": "true"}, 1)
		r.to.create("q.fifo", nil)
		r.fill("denies", map[string]string{"Policy": denyPolicy}, 1)
		r.fill("invalid", map[string]string{"DelaySeconds": "refused"}, 1)
		r.fill("needs-invalid", r.deadLetterTo("invalid"), 1)
		r.fill("needs-missing", r.deadLetterTo("missing"), 1)
		r.fill("cycle1", r.deadLetterTo("cycle2"), 1)
		r.fill("cycle2", r.deadLetterTo("cycle1"), 1)
		r.fill("differs", map[string]string{"DelaySeconds": "9"}, 1).tags = map[string]string{"k": ""}
		r.to.create("differs", nil)
		reports := r.run()
		for name, want := range map[string]string{
			"q.fifo":        "only one of the two queues is a FIFO queue",
			"denies":        "cmq would refuse its Policy: not enforced",
			"invalid":       "CreateQueue at cmq: InvalidAttributeValue: refused (" + skipAdvice,
			"needs-invalid": "its dead-letter queue invalid cannot be imported",
			"needs-missing": "its dead-letter queue missing: GetQueueUrl at the source: QueueDoesNotExist",
			"cycle1":        "cycle2 cannot be imported",
			"cycle2":        "cycle1 leads back to it",
			"differs":       "DelaySeconds is not set instead of 9;",
		} {
			require.Contains(r, reports[name].Error, want)
			require.Equal(r, Skipped, reports[name].Definition, name)
			require.Zero(r, r.from.queues[name].messages[0].receives, name)
		}
		require.ElementsMatch(r, []string{"good", "differs", "q.fifo"}, slices.Collect(maps.Keys(r.to.queues)))
		require.EqualValues(r, 1, reports["good"].Moved)

		r.config.Skip = []string{"Policy", "RedrivePolicy", "DelaySeconds", "Tags"}
		for name, report := range r.run() {
			require.Equal(r, name == "q.fifo", report.Error != "" || len(r.from.queues[name].messages) > 0, name)
		}
	})
}

func TestFailedMessagesStayAtTheSource(t *testing.T) {
	withRig(t, func(r *rig) {
		q := r.fill("q", nil, 25)
		bad := r.from.add(q, "bad", nil)
		r.from.add(q, "corrupt", nil).MD5OfBody = digest("other")
		report := r.run()["q"]
		require.Contains(r, report.Error, "2 message(s) could not be moved")
		require.Equal(r, QueueReport{Name: "q", Definition: Created, Drain: true, Moved: 25, Failed: 2, Remaining: Counts{Ready: 2}, Error: report.Error}, report)
		require.Len(r, r.to.queues["q"].messages, 25)
		require.Equal(r, 1, bad.receives)
	})
}

func TestFailedMessageIsNotSentAgainWhenItReturns(t *testing.T) {
	withRig(t, func(r *rig) {
		q := r.fill("q", nil, 1)
		q.messages[0].visible = time.Now().Add(visibilityTimeout + time.Minute)
		bad := r.from.add(q, "bad", nil)
		r.config.Wait, r.from.before = visibilityTimeout+2*time.Minute, refuse("ChangeMessageVisibilityBatch", "AccessDenied")
		report := r.run()["q"]
		require.Greater(r, bad.receives, 1)
		require.Equal(r, []int64{1, 1}, []int64{report.Moved, report.Failed})
	})
}

func TestDrainStopsAfterManyFailures(t *testing.T) {
	withRig(t, func(r *rig) {
		q := r.fill("bad", nil, maxUnsent+100)
		require.Contains(r, r.run()["bad"].Error, "stopped after 1000 messages")
		require.Zero(r, q.messages[len(q.messages)-1].receives)
	})
}

func TestNothingIsDeletedWithoutAnAcknowledgement(t *testing.T) {
	for code, stopsAll := range map[string]bool{"AccessDenied": false, "ServiceUnavailable": true} {
		withRig(t, func(r *rig) {
			r.fill("q", nil, 100)
			r.to.before = refuse("SendMessageBatch", code)
			reports, err := r.try(r.Context())
			require.Equal(r, stopsAll, err != nil)
			require.Contains(r, reports["q"].Error, code)
			require.LessOrEqual(r, reports["q"].Failed, int64(10*r.config.Concurrency))
			require.Equal(r, Counts{Ready: 100}, reports["q"].Remaining)
		})
	}
}

func TestBatchesInProgressDoubleUnlessTheyAreSlow(t *testing.T) {
	for roundTrip, want := range map[time.Duration]int{20 * time.Millisecond: 10, quickBatch: 100} {
		withRig(t, func(r *rig) {
			r.fill("q", nil, 1001) // the first message comes alone
			r.config.Concurrency = 16
			r.to.sendTakes = roundTrip
			rounds := make(map[time.Time]bool)
			r.to.before = func(action string) string {
				if action == "SendMessageBatch" {
					rounds[time.Now()] = true
				}
				return ""
			}
			require.EqualValues(r, 1001, r.run()["q"].Moved)
			require.InDelta(r, want, len(rounds), 2, "sends that have waited for an earlier one")
		})
	}
}

func TestFailedDeleteStopsTheQueue(t *testing.T) {
	withRig(t, func(r *rig) {
		r.fill("q", nil, 100)
		r.config.Concurrency, r.from.before = 1, refuse("DeleteMessageBatch", "AccessDenied")
		report := r.run()["q"]
		require.Contains(r, report.Error, "1 message(s) are stored in cmq but were not deleted")
		require.Equal(r, []int64{0, 1}, []int64{report.Moved, report.Duplicated})
	})
}

func TestInterruptedImportContinuesWithoutDuplicates(t *testing.T) {
	for _, action := range []string{"ReceiveMessage", "DeleteMessageBatch"} {
		withRig(t, func(r *rig) {
			want := r.fill("q", nil, 100).bodies()
			ctx, cancel := context.WithCancel(r.Context())
			defer cancel()
			r.from.before = func(requested string) string {
				if requested == action {
					cancel()
				}
				return ""
			}
			reports, err := r.try(ctx)
			require.ErrorIs(r, err, context.Canceled)
			require.Positive(r, reports["q"].Moved)
			require.Equal(r, Counts{Ready: 100 - reports["q"].Moved}, reports["q"].Remaining)
			require.Empty(r, r.run()["q"].Error)
			require.ElementsMatch(r, want, r.to.queues["q"].bodies())
		})
	}
}

func TestInterruptionEndsRetries(t *testing.T) {
	withRig(t, func(r *rig) {
		r.fill("q", nil, 1)
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		r.to.before = func(action string) string {
			if action != "SendMessageBatch" {
				return ""
			}
			cancel()
			return "ServiceUnavailable"
		}
		start := time.Now()
		_, err := r.try(ctx)
		require.ErrorIs(r, err, context.Canceled)
		require.Equal(r, shutdownGrace, time.Since(start))
		require.Len(r, r.from.queues["q"].messages, 1)
	})
}

func TestInvisibleMessagesAreAwaitedAndReported(t *testing.T) {
	withRig(t, func(r *rig) {
		m := r.fill("q", nil, 3).messages
		m[0].visible = time.Now().Add(30 * time.Second)
		m[1].visible = time.Now().Add(time.Hour)
		m[2].visible, m[2].receives = time.Now().Add(time.Hour), 1
		r.config.Wait = time.Minute
		report := r.run()["q"]
		require.EqualValues(r, 1, report.Moved)
		require.Equal(r, "the source still has 0 ready, 1 in-flight and 1 delayed message(s)", report.Error)
	})
}

func TestQueueIsNotImportedIntoItself(t *testing.T) {
	withRig(t, func(r *rig) {
		r.fill("q", nil, 1)
		r.config.Destination = r.from.client("cmq", "http://from.test")
		_, err := NewPlan(r.Context(), r.config)
		require.ErrorContains(r, err, "the same queue q")

		r.config.Destination = r.from.client("cmq", "http://alias.test")
		_, err = r.try(r.Context())
		require.ErrorContains(r, err, "the same queue q")

		r.from.before = refuse("SetQueueAttributes", "AccessDenied")
		require.Contains(r, r.run()["q"].Error, "may be the same queue")
		require.NotContains(r, r.from.actions, "ReceiveMessage")
	})
}

func TestQueuesWithTheSameARNAndCreationTimeMayDiffer(t *testing.T) {
	withRig(t, func(r *rig) {
		r.to.account = r.from.account
		r.fill("q", nil, 1)
		r.to.create("q", nil)
		require.Equal(r, QueueReport{Name: "q", Definition: Exists, Drain: true, Moved: 1}, r.run()["q"])
	})
}
