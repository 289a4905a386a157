package meta

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
	"github.com/opencmq/cmq/test/golden"
)

func exampleDeliveryPolicy() api.DeliveryPolicy {
	return api.DeliveryPolicy{Rate: 5, ContentType: "text/csv", Retry: api.RetryPolicy{
		Retries: 9, NoDelayRetries: 1, MinDelayRetries: 2, MaxDelayRetries: 3, MinDelay: time.Second, MaxDelay: time.Minute, Curve: api.GeometricBackoff,
	}}
}

func setEntry(key, value string) *api.MapChange {
	return &api.MapChange{Set: api.NewTextMap(map[string]string{key: value})}
}

func fullSNSTopicSettings() api.TopicSettings {
	on := new(true)
	return api.TopicSettings{
		Groups: api.TopicGroupSettings{FIFO: on, DedupByContent: on, DedupPerGroup: on},
		SNS: api.SNSTopicSettings{
			Tags: setEntry("a", "b"), Stored: setEntry("c", "d"), RequireTLS: on, SignWithSHA256: on,
			Delivery: &api.TopicDeliveryPolicy{Default: exampleDeliveryPolicy(), DisableOverrides: true},
		},
	}
}

// bySNS adds the identity that an SNS front end gives a new subscription.
func bySNS(s api.SubscriptionSettings) api.SubscriptionSettings {
	s.SNS.Identity = &api.SNSIdentity{UUID: "secret-uuid", TopicARN: "arn:news", BaseURL: "http://base", Principal: "arn:user"}
	return s
}

func withState(s api.SubscriptionSettings, state api.ConfirmationState) api.SubscriptionSettings {
	s.SNS.Confirmation = &api.Confirmation{State: state, Token: "secret-token", Authenticated: true}
	return s
}

func fullSNSSubscriptionSettings() api.SubscriptionSettings {
	s := withState(bySNS(toQueue("orders")), api.PendingConfirmation)
	s.Format, s.FilterPolicy, s.FilterOnBody = ptr(api.FormatSNSRaw), new(`{"a":[1]}`), new(true)
	s.SNS.Delivery, s.SNS.Stored = new(exampleDeliveryPolicy()), setEntry("e", "f")
	return s
}

// snsCommands returns commands that need featureSNS, with a non-zero value in every new field. They succeed in this order.
func snsCommands() []Command {
	return []Command{
		&CreateTopic{owner, "1.fifo", fullSNSTopicSettings()},
		&Subscribe{owner, "1.fifo", "s", fullSNSSubscriptionSettings()},
		&CreateSigningKey{api.SigningKey{PrivateKey: "secret-old", Certificate: "old"}},
		&DiscardSigningKey{"secret-old"},
		&CreateSigningKey{api.SigningKey{PrivateKey: "secret-new", Certificate: "new"}},
	}
}

func TestSNSFieldsAreStored(t *testing.T) {
	s, _ := clusterWithTopic(t)
	for _, c := range snsCommands() {
		require.Nil(t, s.Apply(c, start).Err, "%T", c)
	}
	topic := s.Table().Topic(owner, "1.fifo")
	sub := s.Table().Subscription(topic.ID, "s")
	require.Equal(t, api.TopicGroups{FIFO: true, DedupByContent: true, DedupPerGroup: true}, topic.Groups)
	require.Equal(t, api.SNSTopic{
		Tags: setEntry("a", "b").Set, Stored: setEntry("c", "d").Set, RequireTLS: true, SignWithSHA256: true, Delivery: *fullSNSTopicSettings().SNS.Delivery,
	}, topic.SNS)
	require.Equal(t, api.FilterPolicy{Text: `{"a":[1]}`, OnBody: true}, sub.Policy)
	require.Equal(t, api.SNSSubscription{
		SNSIdentity: *bySNS(toURL()).SNS.Identity, Delivery: exampleDeliveryPolicy(), Stored: setEntry("e", "f").Set,
		Confirmation: api.Confirmation{State: api.PendingConfirmation, Token: "secret-token", Authenticated: true, Since: start},
	}, sub.SNS)

	gotTopic, gotSub, err := DecodeTopic(EncodeTopic(topic, sub))
	require.NoError(t, err)
	require.Equal(t, topic, gotTopic)
	require.Equal(t, sub, gotSub)
	restored, err := DecodeState(s.Encode())
	require.NoError(t, err)
	require.Equal(t, s.Table().GlobalRecords(), restored.Table().GlobalRecords())
	require.Equal(t, []string{"new", "old"}, restored.SigningCertificates())
	require.Equal(t, sortedmap.Values(s.filterPolicies), sortedmap.Values(restored.filterPolicies))
	golden.Bytes(t, "settings of an SNS topic", topicVersion, EncodeTopic(topic, sub))
	golden.Bytes(t, "signing key for the other site", featureSNS, EncodeGlobalRecords([]GlobalRecord{{Value: s.signingKey}}))
}

func TestSNSCommandsAreEncodedAndNeedTheirLevelAtBothSites(t *testing.T) {
	deletions := []Command{&DeleteTopic{Owner: "o", Name: "t", Force: true}, &Unsubscribe{Owner: "o", Topic: "t", Name: "s", IfExpired: true}}
	condition := &api.SubscriptionCondition{ID: 7, Confirmation: withState(toURL(), api.Unsubscribed).SNS.Confirmation}
	conditional := []Command{
		&Unsubscribe{Owner: "o", Topic: "t", Name: "s", If: condition}, &Unsubscribe{Owner: "o", Topic: "t", Name: "s", If: &api.SubscriptionCondition{ID: 8}},
		&SetSubscription{"o", "t", "s", api.SubscriptionSettings{If: condition}},
	}
	for i, c := range slices.Concat(snsCommands(), deletions, conditional) {
		b := Encode(c)
		golden.Bytes(t, fmt.Sprintf("SNS command %s of the controller, example %d", typeName(c), i+1), commandVersion, b)
		got, err := Decode(b)
		require.NoError(t, err)
		require.Equal(t, c, got)
		for cut := range b {
			_, err := Decode(b[:cut])
			require.ErrorIs(t, err, ErrFormat, "%T truncated to %d bytes", c, cut)
		}
		action, resource := describeForAudit(c)
		require.NotContains(t, Summary(c)+action+resource, "secret")
	}
	s, _ := clusterWithTopic(t)
	require.Nil(t, s.Apply(&PutSites{Sites: api.Sites{Other: api.Site{Number: 2}, MetadataOwner: 1}}, start).Err)
	require.Equal(t, api.ErrTopicName, s.Apply(&CreateTopic{Owner: owner, Name: "1"}, start).Err)
	for _, c := range []Command{
		&CreateTopic{owner, "t", fullSNSTopicSettings()}, &SetTopic{owner, "news", api.TopicSettings{SNS: fullSNSTopicSettings().SNS}},
		&Subscribe{owner, "news", "s", fullSNSSubscriptionSettings()}, snsCommands()[2],
	} {
		require.Equal(t, api.ErrUpgradePending, s.Apply(c, start).Err, "%T", c)
	}
}

func TestSNSRefusals(t *testing.T) {
	s, _ := clusterWithTopic(t)
	fifo := api.TopicSettings{Groups: api.TopicGroupSettings{FIFO: new(true)}}
	createTopic(t, s, "t.fifo", fifo)
	createTopic(t, s, strings.Repeat("9", api.MaxTopicNameLength), api.TopicSettings{})
	create(t, s, "q.fifo", api.QueueSettings{Groups: api.GroupSettings{FIFO: new(true)}})
	create(t, s, "standard", api.QueueSettings{})
	subscribe(t, s, "t.fifo", "ordered", bySNS(toQueue("q.fifo")))
	subscribe(t, s, "news", "sns", withState(bySNS(toURL()), api.PendingConfirmation))
	subscribe(t, s, "news", "cmq", toURL())
	set := func(name string, change api.SubscriptionSettings) Command {
		return &SetSubscription{owner, "news", name, change}
	}
	for want, c := range map[string]Command{
		"topic name format":            &CreateTopic{Owner: owner, Name: "standard.fifo"},
		"whether a topic is FIFO":      &SetTopic{owner, "news", fifo},
		"only a FIFO topic":            &SetTopic{owner, "news", api.TopicSettings{Groups: api.TopicGroupSettings{DedupByContent: new(true)}}},
		"delivers only to queues":      &Subscribe{owner, "t.fifo", "s", toURL()},
		"FIFO queue to a standard":     &Subscribe{owner, "news", "s", bySNS(toQueue("q.fifo"))},
		"as its dead-letter queue":     &SetSubscription{owner, "t.fifo", "ordered", api.SubscriptionSettings{DeadLetter: new("standard")}},
		"the endpoint of":              set("sns", api.SubscriptionSettings{Endpoint: new("http://other")}),
		"must have the format":         set("sns", api.SubscriptionSettings{Format: ptr(api.FormatJSON)}),
		"an agent cannot":              set("sns", api.SubscriptionSettings{Agent: new("plant")}),
		"the ARN of":                   set("sns", api.SubscriptionSettings{SNS: api.SNSSubscriptionSettings{Identity: &api.SNSIdentity{UUID: "u"}}}),
		"DeliveryPolicy":               set("sns", api.SubscriptionSettings{SNS: api.SNSSubscriptionSettings{Delivery: &api.DeliveryPolicy{Rate: -1}}}),
		"can have SNS attributes":      set("cmq", bySNS(api.SubscriptionSettings{})),
		api.ErrFormat.Text:             set("cmq", api.SubscriptionSettings{Format: ptr(api.FormatSNS)}),
		"the filter policy is not val": set("cmq", api.SubscriptionSettings{FilterPolicy: new(`{"a":1}`)}),
	} {
		before := s.Digest()
		err := s.Apply(c, start).Err
		require.NotNil(t, err, want)
		require.Contains(t, err.Text, want)
		require.Equal(t, before, s.Digest(), want)
	}
	edited := s.Apply(&SetSubscription{owner, "t.fifo", "ordered", api.SubscriptionSettings{Format: ptr(api.FormatJSON), Paused: new(true)}}, start)
	require.Nil(t, edited.Err)
	require.Equal(t, api.FormatSNS, edited.Subscription.Format, "the official clients send JSON with every protocol")
	require.Equal(t, "secret-uuid", edited.Subscription.SNS.UUID)
}

func TestChangesOfSNSSettingsReachTheShard(t *testing.T) {
	s, _ := clusterWithTopic(t)
	create(t, s, "dead", api.QueueSettings{})
	settings := withState(bySNS(toURL()), api.PendingConfirmation)
	settings.DeadLetter = new("dead")
	shard := subscribe(t, s, "news", "s", settings).ID.Shard()
	taskAfter := func(c Command) Task {
		for _, task := range s.Table().Tasks() {
			require.Nil(t, s.Apply(&CompleteTask{task.Shard, task.Version}, start).Err)
		}
		require.Nil(t, s.Apply(c, start).Err)
		tasks := s.Table().Tasks()
		require.Equal(t, shard, tasks[len(tasks)-1].Shard)
		return tasks[len(tasks)-1]
	}
	delivery := api.SNSTopicSettings{Delivery: &api.TopicDeliveryPolicy{Default: exampleDeliveryPolicy()}}
	task := taskAfter(&SetTopic{owner, "news", api.TopicSettings{SNS: delivery}})
	require.Equal(t, 10, specOf(s.Table(), task).Attributes.DeadLetter.MaxReceiveCount)
	require.True(t, specOf(s.Table(), task).Subscriber.Inactive)
	task = taskAfter(&SetSubscription{owner, "news", "s", withState(api.SubscriptionSettings{}, api.Confirmed)})
	require.False(t, specOf(s.Table(), task).Subscriber.Inactive)
	task = taskAfter(&DeleteQueue{Owner: owner, Name: "dead", Force: true})
	require.Zero(t, specOf(s.Table(), task).Attributes.DeadLetter)
	require.Equal(t, DropShard, taskAfter(&DeleteTopic{Owner: owner, Name: "news", Force: true}).Kind)
}

func TestOnlyUnconfirmedSubscriptionsExpire(t *testing.T) {
	s, _ := clusterWithTopic(t)
	for name, state := range map[string]api.ConfirmationState{"confirmed": api.Confirmed, "late": api.PendingConfirmation, "left": api.Unsubscribed} {
		subscribe(t, s, "news", name, withState(bySNS(toURL()), state))
	}
	end := time.UnixMilli(start).Add(api.ConfirmationTimeout)
	require.Empty(t, s.Table().ExpiredSubscriptions(end.Add(-time.Millisecond)))
	expired := s.Table().ExpiredSubscriptions(end)
	require.Len(t, expired, 2)
	require.Nil(t, s.Apply(&SetSubscription{owner, "news", "late", withState(api.SubscriptionSettings{}, api.Confirmed)}, end.UnixMilli()).Err)
	results := map[string]*api.Error{}
	for _, c := range expired {
		results[c.Name] = s.Apply(c, end.UnixMilli()).Err
	}
	require.Equal(t, map[string]*api.Error{"late": api.ErrTopicChanged, "left": nil}, results)
	require.Equal(t, 2, s.Table().SubscriptionCount())
}

func TestLimitsOfFilterPolicies(t *testing.T) {
	small := `{"a":[1]}`
	largest := small + strings.Repeat(" ", api.MaxFilterPolicyBytes-len(small))
	for want, row := range map[string]struct {
		policy        string
		topics, count int // the number of policies that fit, and the number of topics over which they are spread
	}{
		"a topic can have at most 200":      {small, 1, api.MaxFilterPoliciesPerTopic},
		"an account can have at most 10000": {small, 100, api.MaxFilterPoliciesPerAccount},
		"policies of a topic":               {largest, 1, 8},
		"policies of an account":            {largest, 10, 64},
	} {
		s, _ := clusterWithTopic(t)
		s.maxTopics, s.maxSubscriptions = 1000, 1000
		for i := range row.topics {
			createTopic(t, s, fmt.Sprint("t", i), api.TopicSettings{})
		}
		settings := toURL()
		settings.FilterPolicy = &row.policy
		for i := range row.count {
			subscribe(t, s, fmt.Sprint("t", i%row.topics), fmt.Sprint("s", i), settings)
		}
		oneMore, err := Decode(Encode(&Subscribe{owner, "t0", "more", settings}))
		require.NoError(t, err)
		require.ErrorContains(t, s.Apply(oneMore, start).Err, want)
		require.Nil(t, s.Apply(&SetSubscription{owner, "t0", "s0", api.SubscriptionSettings{FilterPolicy: new("")}}, start).Err)
		require.Nil(t, s.Apply(oneMore, start).Err, want)
		require.Nil(t, s.Apply(&Unsubscribe{Owner: owner, Topic: "t0", Name: "more"}, start).Err)
		require.Nil(t, s.Apply(oneMore, start).Err, want)
	}
	tooLong := &SetSubscription{Settings: api.SubscriptionSettings{FilterPolicy: new(largest + " ")}}
	require.ErrorContains(t, CheckFilterPolicyCost(tooLong), "limit of 262144 bytes")
}

func TestFirstSigningKeyWinsAndCanBeReencrypted(t *testing.T) {
	s, _ := clusterWithTopic(t)
	for _, c := range []Command{
		&CreateSigningKey{api.SigningKey{PrivateKey: "a", Certificate: "A"}}, &CreateSigningKey{api.SigningKey{PrivateKey: "b", Certificate: "B"}},
		&ReencryptSecret{Key: "k", Old: "a", New: "x"}, &ReencryptSecret{Old: "a", New: "encrypted"}, &DiscardSigningKey{"a"},
	} {
		require.Nil(t, s.Apply(c, start).Err)
	}
	require.Equal(t, &api.SigningKey{PrivateKey: "encrypted", Certificate: "A"}, s.Table().SigningKey())
	require.Equal(t, []string{"A"}, s.SigningCertificates())
}

func TestAuditNamesTheChangeOfAConfirmation(t *testing.T) {
	for state, want := range map[api.ConfirmationState]string{
		api.Confirmed: "ConfirmSubscription", api.PendingConfirmation: "RequestConfirmation", api.Unsubscribed: "Unsubscribe",
	} {
		action, resource := describeForAudit(&SetSubscription{"o", "t", "s", withState(api.SubscriptionSettings{}, state)})
		require.Equal(t, want+" subscription o/t/s", action+" "+resource)
	}
}

func TestDecodedConditionsAreIndependent(t *testing.T) {
	first := &Unsubscribe{If: &api.SubscriptionCondition{ID: 1}}
	got, err := Decode(Encode(first))
	require.NoError(t, err)
	_, err = Decode(Encode(&Unsubscribe{If: &api.SubscriptionCondition{ID: 2}}))
	require.NoError(t, err)
	require.Equal(t, first, got)
}

func TestConditionalChangesOfASubscription(t *testing.T) {
	s, _ := clusterWithTopic(t)
	sub := s.Apply(&Subscribe{owner, "news", "s", withState(bySNS(toURL()), api.PendingConfirmation)}, start).Subscription
	commands := func(id api.SubscriptionID, c api.Confirmation) []Command {
		condition := &api.SubscriptionCondition{ID: id, Confirmation: &c}
		return []Command{
			&SetSubscription{owner, "news", "s", api.SubscriptionSettings{Paused: new(true), If: condition}},
			&Unsubscribe{Owner: owner, Topic: "news", Name: "s", If: condition},
		}
	}
	requireResult := func(want *api.Error, list []Command) {
		t.Helper()
		for _, c := range list {
			require.Equal(t, want, s.Apply(c, start).Err, "%T", c)
		}
	}
	current := api.Confirmation{State: api.PendingConfirmation, Token: "secret-token", Authenticated: true}
	requireResult(api.ErrSubscriptionNotExist, commands(sub.ID+1, current))
	for _, other := range []api.Confirmation{
		{State: api.Confirmed, Token: current.Token, Authenticated: true}, {State: current.State, Token: "other", Authenticated: true},
		{State: current.State, Token: current.Token},
	} {
		requireResult(api.ErrTopicChanged, commands(sub.ID, other))
	}
	require.Equal(t, sub, s.Table().Subscription(sub.Topic, "s"))
	requireResult(nil, commands(sub.ID, current))
	require.Nil(t, s.Table().Subscription(sub.Topic, "s"))
}

func TestOnlyTheBaseURLOfAnIdentityCanChange(t *testing.T) {
	s, _ := clusterWithTopic(t)
	subscribe(t, s, "news", "sns", bySNS(toURL()))
	moved := *bySNS(toURL()).SNS.Identity
	moved.BaseURL = "http://other"
	set := func(identity api.SNSIdentity) *api.Error {
		return s.Apply(&SetSubscription{owner, "news", "sns", api.SubscriptionSettings{SNS: api.SNSSubscriptionSettings{Identity: &identity}}}, start).Err
	}
	s.level = featureMovableLinks - 1
	require.ErrorContains(t, set(moved), "cannot be changed")
	s.level = featureMovableLinks
	require.Nil(t, set(moved))
	require.Equal(t, moved, s.Table().AllSubscriptions()[0].SNS.SNSIdentity)
	moved.TopicARN = "arn:other"
	require.ErrorContains(t, set(moved), "cannot be changed")
}

func TestLinksMoveAlthoughTheQueueWasCreatedLaterAsFIFO(t *testing.T) {
	s, _ := clusterWithTopic(t)
	s.level = featureMovableLinks
	settings := bySNS(api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("later")})
	subscribe(t, s, "news", "sns", settings)
	require.Nil(t, s.Apply(&CreateQueue{Owner: owner, Name: "later", Shards: 1}, start).Err)
	s.find(owner, "later").Attributes.Groups.FIFO = true
	moved := *settings.SNS.Identity
	moved.BaseURL = "http://other"
	change := api.SubscriptionSettings{SNS: api.SNSSubscriptionSettings{Identity: &moved}}
	require.Nil(t, s.Apply(&SetSubscription{owner, "news", "sns", change}, start).Err)
}
