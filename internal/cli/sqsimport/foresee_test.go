package sqsimport

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRefusalsAreForeseenBeforeAnyReceive(t *testing.T) {
	for _, row := range []struct {
		want     string
		atSource map[string]string
		prepare  func(r *rig)
	}{
		{"requires TLS", map[string]string{"Policy": tlsPolicy}, func(*rig) {}},
		{"remove the Policy in cmq", nil, func(r *rig) { r.to.create("q", map[string]string{"Policy": tlsPolicy}) }},
		{"may have only 1 queues", nil, func(r *rig) { r.config.Limits.MaxQueues = 1 }},
		{"differs only in case", nil, func(r *rig) { r.to.create("Q", nil) }},
		{"DeleteMessageBatch at the source: AccessDenied", nil, func(r *rig) { r.from.before = refuse("EmptyDeleteMessageBatch", "AccessDenied") }},
		{"SendMessageBatch at cmq: AccessDenied", nil, func(r *rig) {
			r.to.create("q", nil)
			r.to.before = refuse("EmptySendMessageBatch", "AccessDenied")
		}},
		{"has room for 2", nil, func(r *rig) {
			r.to.create("q", nil)
			r.config.Room = func(context.Context, string) (int64, bool) { return 2, true }
		}},
		{"quota of 10 messages in cmq leaves room for 2", nil, func(r *rig) {
			r.fill("dead", nil, 4)
			r.config.Limits = Limits{MaxMessages: 10, StoredMessages: 4}
		}},
		{"accepts 1024", map[string]string{sizeAttribute: "2048"}, func(r *rig) {
			r.to.create("q", map[string]string{sizeAttribute: "1024"})
		}},
	} {
		withRig(t, func(r *rig) {
			r.fill("dead", nil, 0)
			q := r.fill("q", row.atSource, 3)
			q.attributes[redriveAttribute], q.attributes[createdAttribute] = r.deadLetterTo("dead")[redriveAttribute], "1"
			r.config.Names, r.config.Skip = []string{"dead", "q"}, []string{sizeAttribute, redriveAttribute}
			row.prepare(r)
			p, err := NewPlan(r.Context(), r.config)
			require.NoError(r, err)
			require.Contains(r, p.Report().Queues[1].Error, row.want, "a dry run shows it")
			require.Contains(r, r.run()["q"].Error, row.want)
			require.Zero(r, q.messages[0].receives, row.want)
		})
	}
}

func TestDeadLettersThatMayBeTooLargeAreAnnounced(t *testing.T) {
	withRig(t, func(r *rig) {
		r.fill("dead", map[string]string{sizeAttribute: "1024"}, 1)
		r.fill("work", r.deadLetterTo("dead"), 0).attributes[sizeAttribute] = "2048"
		require.EqualValues(r, 1, r.run()["dead"].Moved)
		require.Contains(r, r.leftBehind()["dead"], "may have 2048 bytes, and the queue in cmq accepts 1024")
	})
}

func TestPermissionToSendIsCheckedForANewQueue(t *testing.T) {
	withRig(t, func(r *rig) {
		r.fill("q", nil, 1)
		r.to.before = refuse("EmptySendMessageBatch", "AccessDenied")
		require.Contains(r, r.run()["q"].Error, "AccessDenied")
		require.NotContains(r, r.from.actions, "ReceiveMessage")
	})
}

func TestQueueThatRequiresTLSIsDrainedOverTLS(t *testing.T) {
	withRig(t, func(r *rig) {
		r.fill("q", map[string]string{"Policy": tlsPolicy}, 1)
		r.config.Destination = r.to.client("cmq", "https://to.test")
		require.EqualValues(r, 1, r.run()["q"].Moved)
		require.Equal(r, tlsPolicy, r.to.queues["q"].attributes["Policy"])
	})
}

func TestLimitsOnTopicsAreForeseen(t *testing.T) {
	withRig(t, func(r *rig) {
		r.from.topics = map[string]*fakeTopic{"a": {}, "b": {}}
		r.from.subscribe("a", "sms", "1", nil)
		r.from.subscribe("a", "sms", "2", nil)
		r.from.subscribe("b", "sms", "3", nil)
		r.config.Limits = Limits{MaxTopics: 1, MaxSubscriptions: 1}
		r.run()
		problems := r.report.Problems()
		require.Len(r, problems, 3)
		for i, want := range []string{"topic b: the account in cmq may have only 1 topics", "a -> 2: a topic in cmq may have only 1", "b -> 3: its topic cannot"} {
			require.Contains(r, problems[i], want)
		}
	})
}

func TestAttributesWithoutEffectSkipNoQueue(t *testing.T) {
	withRig(t, func(r *rig) {
		const policy = `{"Effect":"Allow","Principal":{"Service":"s3.amazonaws.com","AWS":["arn:aws:iam::111122223333:root","arn:aws:iam::999999999999:root"]}}`
		attributes := map[string]string{"SqsManagedSseEnabled": "true", "Policy": policy, "RedriveAllowPolicy": defaults["RedriveAllowPolicy"], createdAttribute: "1"}
		r.fill("exists", attributes, 1).tags = map[string]string{"team": "shop"}
		r.to.create("exists", nil)
		r.fill("key", map[string]string{"KmsMasterKeyId": "refused", "DelaySeconds": "5"}, 1).tags = map[string]string{"aws:stack": "s", "team": "shop"}
		r.fill("tag", nil, 1).tags = map[string]string{"refused": "yes"}
		for name, report := range r.run() {
			require.Equal(r, []any{"", int64(1)}, []any{report.Error, report.Moved}, name)
		}
		require.Equal(r, []any{"5", map[string]string{"team": "shop"}}, []any{r.to.queues["key"].attributes["DelaySeconds"], r.to.queues["key"].tags})
		left := r.leftBehind()
		require.Regexp(r, `(?s)names s3.amazonaws.com, arn:aws:iam::999999999999:root, whose.*no Policy.*no SqsManagedSseEnabled.*tag "team"`, left["exists"])
		require.Regexp(r, `(?s)begin with aws:.*without KmsMasterKeyId, because`, left["key"])
		require.Contains(r, left["tag"], "without Tags")
	})
}

func TestRefusedKMSKeyIsTheOnlyAttributeLeftBehind(t *testing.T) {
	withRig(t, func(r *rig) {
		const policy = `{"Effect":"Allow"}`
		r.fill("q", map[string]string{
			"KmsMasterKeyId": "refused", "KmsDataKeyReusePeriodSeconds": "60", "Policy": policy,
		}, 1)
		require.Empty(r, r.run()["q"].Error)
		require.Equal(r, policy, r.to.queues["q"].attributes["Policy"])
		require.NotContains(r, r.to.queues["q"].attributes, "KmsDataKeyReusePeriodSeconds")
		require.Contains(r, r.leftBehind()["q"], "created without KmsMasterKeyId, because")

		require.Empty(r, r.run()["q"].Error)
		require.Contains(r, r.leftBehind()["q"], "in cmq, it has no KmsMasterKeyId")
		require.NotContains(r, r.leftBehind()["q"], "keeps its own")
	})
}
