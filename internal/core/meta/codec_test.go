package meta

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// commands returns example commands with a non-zero value in every field.
func commands() []Command {
	full := api.QueueSettings{
		MaxMsgHeapNum: new(int64(1)), PollingWaitSeconds: new(int64(2)), VisibilityTimeout: new(int64(3)),
		MaxMsgSize: new(int64(4)), MsgRetentionSeconds: new(int64(5)), RewindSeconds: new(int64(6)), Trace: new(true),
		Transaction: new(true), FirstQueryInterval: new(int64(9)), MaxQueryCount: new(int64(10)), MaxInFlight: new(int64(11)),
		DeadLetter: &api.DeadLetterSettings{Queue: "d", Policy: 1, MaxReceiveCount: 7, MaxTimeToLive: 8},
	}
	key := api.AccessKey{ID: "i", Secret: "s", Owner: "o", Enabled: true}
	node := api.Node{ID: 5, HTTP: "h", TCP: "t", Peer: "p", Admin: "a"}
	return append([]Command{
		&Bootstrap{
			Cluster: 1, MaxQueues: 2, MaxSources: 3, Nodes: []api.Node{node},
			Sets: []api.Set{{ID: 4, Replicas: []api.NodeID{5, 6}}}, Key: key, MaxTopics: 7, MaxSubscriptions: 8,
		},
		&PutNode{node},
		&CreateQueue{"o", "n", full, 9},
		&SetQueue{"o", "n", api.QueueSettings{RewindSeconds: new(int64(0))}},
		&SetQueue{"o", "n", full},
		&DeleteQueue{Owner: "o", Name: "n"},
		&DeleteQueue{Owner: "o", Name: "n", Force: true},
		&SetQueue{"o", "n", sqsQueueSettings()},
		&UnbindDeadLetter{"o", "n"},
		&CompleteTask{1 << 60, 2},
		&PutKey{key},
		&DeleteKey{"i"},
		&CreateTopic{"o", "t", fullTopicSettings()},
		&SetTopic{"o", "t", api.TopicSettings{Trace: new(false)}},
		&SetTopic{"o", "t", api.TopicSettings{MsgRetentionSeconds: new(int64(60))}},
		&Subscribe{"o", "t", "s", fullSubscriptionSettings()},
		&SetSubscription{"o", "t", "s", fullSubscriptionSettings()},
		&SetSubscription{"o", "t", "s", api.SubscriptionSettings{Tags: new([]string(nil))}},
		&SetSubscription{"o", "t", "s", api.SubscriptionSettings{Headers: new([]string{"a=b"})}},
		&Unsubscribe{Owner: "o", Topic: "t", Name: "s"},
		&DeleteTopic{Owner: "o", Name: "t"},
		&RaiseLevel{api.Level2},
		&SetQuotas{5, Quotas{6, 7, 8, 9, 10}},
		&EnableKey{"i", true},
		&RecordKeyUse{[]string{"i", "j"}},
		&EndSession{"i", api.ConsoleSession{ID: 1 << 63, Expires: 7}},
		&SetEncryptionKeys{5, []string{"a", "b"}},
		&ReencryptSecret{"i", 7, "c", "old", "new"},
		&SetClock{-5},
		&SetReplicas{4, []api.NodeID{5, 6}, []api.NodeID{5, 7}},
		&ReportVoters{4, 9, []api.NodeID{5, 7}, true},
		&DrainNode{5, true, 6, true},
		&RemoveNode{5},
		&RecordBackup{7, 1500, true},
		&SetReplicationFactor{5},
		&SetZone{5, "z"},
		&SetNodeStorage{5, api.NodeStorage{Mode: api.EncryptionOn, Keys: "a, b"}},
		&CreateSet{[]NodeIncarnation{{5, 50}, {6, 60}}},
		&ReportReplicaCreated{7, NodeIncarnation{5, 50}},
		&AbortSetCreation{7},
		&ReserveNodeID{5},
		&Relocate{Subject{"o", "n", true}, 2, api.Retiring, 4, []api.SetID{5, 6}, "w"},
		&ReportRelocation{1, 2, api.Switched, 4, "w", nil},
		&CancelRelocation{Subject{"o", "n", true}},
		&Pin{Subject{"o", "n", true}, true},
		&SetNearlyFullSets{[]api.SetID{2, 3}},
		&SetLostSets{[]api.LostSet{{Set: 3, Nodes: []api.NodeID{4, 5}, AddsSpares: true}}},
		&AddSpare{Subject{"o", "n", true}, 321, 2},
		&AssignShards{Subject{"o", "n", true}, 321, "\x00", "\x00\x28", 2},
		&DeferPurge{Subject{"o", "n", true}, 7},
		&CreateAccount{api.Account{Number: "12", Name: "a", Enabled: true, Quotas: api.AccountQuotas{Queues: 1, Topics: 2, Connections: 3, Requests: 4, QueueRequests: 7, Bytes: 5, Backlog: 6}}},
		&EnableAccount{"12", true},
		&SetAccountQuotas{"12", api.AccountQuotas{Queues: 1, Topics: 2, Connections: 3, Requests: 4, QueueRequests: 7, Bytes: 5, Backlog: 6}},
		&DeleteAccount{"12"},
		&CreateUser{api.User{Number: "13", Account: "12", Name: "u", HomeAccount: "1", Enabled: true, Grants: []api.Grant{{Policy: "p", Preset: true, Queue: "q", Topic: "t"}}}},
		&EnableUser{"13", true},
		&DeleteUser{"13"},
		&AddKey{api.AccessKey{ID: "k", Secret: "s", Owner: "12", User: "13", Enabled: true, Expires: 5}},
		&AddTrustRule{api.AccessKey{ID: "RULE0123456789abcdef", Secret: "s", Owner: "12", User: "13", Enabled: true, Trust: api.Trust{
			Issuer: "i", Audience: "a", Claims: api.NewTextMap(map[string]string{"sub": "x"}), FromAccount: "14", FromUser: "15", ExternalID: "e",
		}}, "r"},
		&AddTrustRule{Rule: api.AccessKey{ID: "r", Trust: api.Trust{Issuer: "i"}, MaxDuration: 7}},
		&SetTrustRule{"r", api.Trust{Issuer: "i"}, api.Trust{Audience: "a"}, 7},
		&BlockSubject{api.SubjectBlock{Account: "12", Issuer: "i", Subject: "s"}},
		&UnblockSubject{api.SubjectBlock{Account: "12", Issuer: "i", Subject: "s"}},
		&SetGrant{"13", api.Grant{Policy: "p", Preset: true, Queue: "q", Topic: "t"}, true},
		&PutPolicy{api.Policy{Account: "12", Name: "p", Document: "{}", Lenient: true, Version: 1}},
		&DeletePolicy{"12", "p"},
		&PutShare{api.Sharing{With: "12", As: "a", Topic: true, Owner: "1", Name: "b", Preset: "consumer"}},
		&DropShare{With: "12", As: "a", Topic: true},
		&TrimOutbox{api.UsageLedger, 5},
		&AdvanceVersion{128, 7},
		&SetMessageAudit{"12", true},
		&RecordRequests{List: []api.AuditCount{
			{Account: "12", User: "13", Key: "k", Address: "a", Request: "r", Action: "b", On: "o", Refusal: "w", Times: 3},
		}},
		&RecordRequests{[]api.AuditCount{{Action: "b", MsgID: "7", Subscription: "s"}}, true, false},
		&RecordRequests{[]api.AuditCount{{Action: "b", ReplayFrom: "t"}}, true, true},
		&WithActor{api.Actor{Account: "12", User: "13", Key: "k", Address: "a", Request: "r"}, &UnbindDeadLetter{"o", "n"}},
	}, alarmCommands()...)
}

func fullTopicSettings() api.TopicSettings {
	return api.TopicSettings{MaxMsgSize: new(int64(1)), MsgRetentionSeconds: new(int64(2)), Filter: ptr(api.FilterKeys), Trace: new(true)}
}

func fullSubscriptionSettings() api.SubscriptionSettings {
	return api.SubscriptionSettings{
		Protocol: ptr(api.ProtocolHTTP), Endpoint: new("http://e"), Strategy: ptr(api.BackoffRetry), Format: ptr(api.FormatCloudEvents),
		Tags: new([]string{"a", "b"}), Keys: new([]string{"k.*", "#"}), Secret: new("x"), Rate: new(int64(2)), Concurrency: new(int64(3)),
		Ordered: new(true), Paused: new(true), DeadLetter: new("d"), CA: new(strings.Repeat("c", maxString+1)), Agent: new("g"),
	}
}

func TestCommandsRoundTrip(t *testing.T) {
	var encoded [][]byte
	for _, c := range commands() {
		b := Encode(c)
		got, err := Decode(b)
		require.NoError(t, err)
		require.Equal(t, c, got)
		for cut := range b {
			_, err := Decode(b[:cut])
			require.ErrorIs(t, err, ErrFormat, "%T truncated to %d bytes", c, cut)
		}
		_, err = Decode(append(b, 0))
		require.ErrorIs(t, err, ErrFormat)
		encoded = append(encoded, b)
	}
	batch, err := ParseBatch(EncodeBatch(api.Level2, 11, 12, 13, encoded))
	require.NoError(t, err)
	require.Equal(t, &Batch{Level: api.Level2, Proposer: 11, Number: 12, Time: 13, Commands: commands()}, batch)
}

func TestBatchDetectsEveryFlippedByte(t *testing.T) {
	b := EncodeBatch(api.FirstLevel, 1, 2, 3, [][]byte{Encode(&DeleteKey{"i"})})
	for i := range b {
		damaged := append([]byte(nil), b...)
		damaged[i] ^= 0x40
		_, err := ParseBatch(damaged)
		require.ErrorIs(t, err, ErrFormat, "byte %d", i)
	}
	_, err := ParseBatch(b[:len(b)-1])
	require.ErrorIs(t, err, ErrFormat)
	empty, err := ParseBatch(EncodeBatch(api.FirstLevel, 1, 2, 3, nil))
	require.NoError(t, err)
	require.Empty(t, empty.Commands)
	_, err = ParseBatch(EncodeBatch(api.FirstLevel, 1, 2, 3, [][]byte{{commandVersion, 99}}))
	require.ErrorIs(t, err, ErrFormat)
}

func TestCommandTooLarge(t *testing.T) {
	_, err := Decode(make([]byte, MaxCommand+1))
	require.ErrorIs(t, err, ErrFormat)
}

func TestQueueRoundTrip(t *testing.T) {
	q := &api.Queue{
		ID: 1, Name: "n", Owner: "o",
		Attributes: api.QueueAttributes{PollingWait: 3 * time.Second, MaxMsgSize: 5, Trace: true, ShardAttributes: api.ShardAttributes{
			MaxMsgHeapNum: 2, VisibilityTimeout: 4 * time.Second, MsgRetention: 6 * time.Second, Rewind: 7 * time.Second, MaxInFlight: 19,
			DeadLetter:  api.DeadLetterPolicy{Queue: 8, Policy: 1, MaxReceiveCount: 9, MaxTimeToLive: 10 * time.Second},
			Transaction: api.TransactionPolicy{On: true, FirstQueryInterval: 17 * time.Second, MaxQueryCount: 18},
		}},
		Version: 11, Created: time.UnixMilli(12).UTC(), Modified: time.UnixMilli(13).UTC(),
		Shards: []api.Shard{{ID: 14, Set: 15, Epoch: 16}},
	}
	b := EncodeQueue(q)
	got, err := DecodeQueue(b)
	require.NoError(t, err)
	require.Equal(t, q, got)
	for cut := range b {
		_, err := DecodeQueue(b[:cut])
		require.ErrorIs(t, err, ErrFormat)
	}
	b[0] = 9
	_, err = DecodeQueue(b)
	require.ErrorIs(t, err, ErrFormat)
}

func TestTopicsAndSubscriptionsRoundTrip(t *testing.T) {
	topic := &api.Topic{
		ID: 1, Name: "n", Owner: "o", Set: 2, Filter: api.FilterKeys, MaxMsgSize: 3, MsgRetention: 4 * time.Second, Trace: true,
		Version: 5, Created: time.UnixMilli(6).UTC(), Modified: time.UnixMilli(7).UTC(),
	}
	sub := &api.Subscription{
		ID: 8, Topic: 1, Name: "s", Owner: "o", Protocol: api.ProtocolMail, Endpoint: "e", Strategy: api.BackoffRetry,
		Format: api.FormatSimplified, Tags: []string{"t", "u"}, Keys: []string{"k"},
		Push: api.PushAttributes{
			Secret: "x", Rate: 14, Concurrency: 9, Ordered: true, Paused: true, DeadLetter: 10,
			CA: strings.Repeat("c", maxCertificates), Agent: "a",
		},
		Version: 11, Created: time.UnixMilli(12).UTC(), Modified: time.UnixMilli(13).UTC(),
	}
	picky := *sub
	picky.Headers, picky.Push.Ordered = []string{"a=b", "c"}, false
	for _, s := range []*api.Subscription{nil, sub, &picky} {
		b := EncodeTopic(topic, s)
		gotTopic, gotSub, err := DecodeTopic(b)
		require.NoError(t, err)
		require.Equal(t, topic, gotTopic)
		require.Equal(t, s, gotSub)
		for cut := 0; cut < len(b); cut += 1 + cut/64 {
			_, _, err := DecodeTopic(b[:cut])
			require.ErrorIs(t, err, ErrFormat)
		}
		_, _, err = DecodeTopic(append(b, 0))
		require.ErrorIs(t, err, ErrFormat)
		b[0] = 9
		_, _, err = DecodeTopic(b)
		require.ErrorIs(t, err, ErrFormat)
	}
	sub.Push.CA += "c"
	_, _, err := DecodeTopic(EncodeTopic(topic, sub))
	require.ErrorIs(t, err, ErrFormat, "more certificates than there may be")
}

// populatedState returns a state with dead-letter bindings, all kinds of tasks, tombstones, topics and subscriptions.
func populatedState(t testing.TB) *State {
	s := cluster(t)
	create(t, s, "dead", api.QueueSettings{})
	create(t, s, "source", deadLetter("dead"))
	deleted := s.Apply(&CreateQueue{Owner: owner, Name: "gone", Shards: 3}, start+1).Queue
	require.Nil(t, s.Apply(&DeleteQueue{Owner: owner, Name: "gone"}, start+2).Err)
	require.Nil(t, s.Apply(&CompleteTask{deleted.Shards[1].ID, 2}, start+2).Err)
	settled := create(t, s, "settled", api.QueueSettings{})
	require.Nil(t, s.Apply(&CompleteTask{settled.Shards[0].ID, 1}, start+3).Err)
	require.Nil(t, s.Apply(&SetQueue{owner, "settled", api.QueueSettings{VisibilityTimeout: new(int64(9))}}, start+4).Err)
	createTopic(t, s, "news", fullTopicSettings())
	settings := fullSubscriptionSettings()
	settings.DeadLetter = new("dead")
	subscribe(t, s, "news", "reader", settings)
	require.Nil(t, s.Apply(&CompleteTask{subscribe(t, s, "news", "left", settings).ID.Shard(), 1}, start+5).Err)
	require.Nil(t, s.Apply(&Unsubscribe{Owner: owner, Topic: "news", Name: "left"}, start+6).Err)
	return s
}

func TestSnapshotRoundTrip(t *testing.T) {
	s := populatedState(t)
	snapshot := s.Encode()
	got, err := DecodeState(snapshot)
	require.NoError(t, err)
	require.Equal(t, snapshot, got.Encode())
	require.Equal(t, s.Digest(), got.Digest())
	require.Equal(t, s.Time(), got.Time())
	require.Equal(t, s.Version(), got.Version())
	require.Equal(t, s.Table().Tasks(), got.Table().Tasks())
	require.Equal(t, s.Table().Tombstones(), got.Table().Tombstones())
	require.Equal(t, s.Table().Queues(owner), got.Table().Queues(owner))
	dead := s.Table().Queue(owner, "dead").ID
	require.Equal(t, s.Table().Sources(dead), got.Table().Sources(dead))
	require.Equal(t, s.Table().Keys(), got.Table().Keys())
	require.Equal(t, s.Table().Topics(owner), got.Table().Topics(owner))
	news := s.Table().Topic(owner, "news").ID
	require.Equal(t, s.Table().Subscriptions(news), got.Table().Subscriptions(news))
	require.Equal(t, s.Table().Subscription(news, "READER"), got.Table().Subscription(news, "reader"))
	require.Equal(t, api.ErrDeadLetterInUse, got.Apply(&DeleteQueue{Owner: owner, Name: "dead"}, start+6).Err)
	require.Equal(t, s.Table().Nodes(), got.Table().Nodes())
	require.Equal(t, s.Table().Sets(), got.Table().Sets())
	for _, set := range got.Table().Sets() {
		want, _ := sortedmap.Get(s.load, set.ID)
		have, _ := sortedmap.Get(got.load, set.ID)
		require.Equal(t, want, have, "shards in set %d", set.ID)
	}
	// The original and the restored state react identically to further commands.
	for i, c := range commands() {
		require.Equal(t, s.Apply(c, start+10), got.Apply(c, start+10), "command %d", i)
	}
	require.Equal(t, s.Digest(), got.Digest())
}

func TestSnapshotDetectsEveryFlippedByte(t *testing.T) {
	snapshot := populatedState(t).Encode()
	for i := range snapshot {
		damaged := append([]byte(nil), snapshot...)
		damaged[i] ^= 1
		_, err := DecodeState(damaged)
		require.ErrorIs(t, err, ErrFormat, "byte %d", i)
	}
	for cut := range snapshot {
		_, err := DecodeState(snapshot[:cut])
		require.ErrorIs(t, err, ErrFormat, "%d bytes", cut)
	}
}

// A snapshot with a correct checksum is still refused if its tables are inconsistent.
func TestSnapshotMustBeConsistent(t *testing.T) {
	rows := map[string]func(s *State){
		"queue id not given out": func(s *State) { s.nextQueue = 1 },
		"bound to nothing": func(s *State) {
			sortedmap.Delete(s.queues, s.find(owner, "dead").ID)
			sortedmap.Delete(s.tasks, api.QueueID(1).Shard(0))
		},
		"shard in unknown set":   func(s *State) { sortedmap.Delete(s.sets, 1) },
		"tombstone without task": func(s *State) { sortedmap.Delete(s.tasks, api.QueueID(3).Shard(0)) },
		"drop without tombstone": func(s *State) { sortedmap.Delete(s.tombstones, 3) },
		"task of unknown shard":  func(s *State) { sortedmap.Set(s.tasks, api.QueueID(1).Shard(5), task{OpenShard, 1, 1}) },
		"task of unknown queue":  func(s *State) { sortedmap.Set(s.tasks, api.QueueID(9).Shard(0), task{SetShard, 1, 1}) },
		"task of unknown kind":   func(s *State) { sortedmap.Set(s.tasks, api.QueueID(1).Shard(0), task{7, 1, 1}) },
		"drop of a living shard": func(s *State) { sortedmap.Set(s.tasks, api.QueueID(1).Shard(0), task{DropShard, 1, 1}) },
		"two queues of one name": func(s *State) { corruptQueue(s, func(q *api.Queue) { q.Name = "SOURCE" }) },
		"name that is none":      func(s *State) { corruptQueue(s, func(q *api.Queue) { q.Name = "" }) },
		"owner that is none":     func(s *State) { corruptQueue(s, func(q *api.Queue) { q.Owner = "a\x00" }) },
		"queue without shards":   func(s *State) { corruptQueue(s, func(q *api.Queue) { q.Shards = nil }) },
		"shard of another queue": func(s *State) { corruptQueue(s, func(q *api.Queue) { q.Shards = []api.Shard{{ID: 1, Set: 1}} }) },
		"topic id not given out": func(s *State) { corruptTopic(s, func(t *api.Topic) { t.ID = 99 }) },
		"topic id of a queue":    func(s *State) { corruptTopic(s, func(t *api.Topic) { t.ID = 1 }) },
		"name of a topic":        func(s *State) { corruptTopic(s, func(t *api.Topic) { t.Name = "" }) },
		"topic on unknown set":   func(s *State) { corruptTopic(s, func(t *api.Topic) { t.Set = 9 }) },
		"subscription, no id":    func(s *State) { corruptSubscription(s, func(t *api.Subscription) { t.ID = 0 }) },
		"id of a topic": func(s *State) {
			corruptSubscription(s, func(t *api.Subscription) { t.ID = api.SubscriptionID(t.Topic) })
		},
		"name of a subscription": func(s *State) { corruptSubscription(s, func(t *api.Subscription) { t.Name = "-" }) },
		"subscription, no topic": func(s *State) { corruptSubscription(s, func(t *api.Subscription) { t.Topic++ }) },
		"subscription, owner":    func(s *State) { corruptSubscription(s, func(t *api.Subscription) { t.Owner += "1" }) },
		"gives up to nothing":    func(s *State) { corruptSubscription(s, func(t *api.Subscription) { t.Push.DeadLetter = 99 }) },
		"task of another shard": func(s *State) {
			sortedmap.Set(s.tasks, api.QueueID(s.Table().Subscriptions(5)[0].ID).Shard(1), task{OpenShard, 1, 1})
		},
		"two subscriptions alike": func(s *State) {
			sub := *s.Table().Subscriptions(5)[0]
			sub.ID = api.SubscriptionID(s.nextQueue)
			s.nextQueue++
			sortedmap.Set(s.subscriptions, sub.ID, &sub)
		},
		"two topics alike": func(s *State) {
			topic := *s.Table().TopicByID(5)
			topic.ID = api.TopicID(s.nextQueue)
			s.nextQueue++
			sortedmap.Set(s.topics, topic.ID, &topic)
		},
		"text longer than it may": func(s *State) {
			sortedmap.Set(s.keys, "x", &api.AccessKey{ID: "x", Secret: string(make([]byte, maxString+1))})
		},
	}
	for name, change := range rows {
		t.Run(name, func(t *testing.T) {
			s := populatedState(t)
			change(s)
			_, err := DecodeState(s.Encode())
			require.ErrorIs(t, err, ErrFormat)
		})
	}
}

// corruptQueue changes the most recently created queue.
func corruptQueue(s *State, change func(*api.Queue)) {
	id := sortedmap.MaxKey(s.queues)
	q, _ := sortedmap.Get(s.queues, id)
	c := *q
	change(&c)
	sortedmap.Set(s.queues, id, &c)
}

// corruptTopic changes the most recently created topic.
func corruptTopic(s *State, change func(*api.Topic)) {
	id := sortedmap.MaxKey(s.topics)
	topic, _ := sortedmap.Get(s.topics, id)
	c := *topic
	change(&c)
	sortedmap.Set(s.topics, id, &c)
}

// corruptSubscription changes the most recently created subscription.
func corruptSubscription(s *State, change func(*api.Subscription)) {
	id := sortedmap.MaxKey(s.subscriptions)
	sub, _ := sortedmap.Get(s.subscriptions, id)
	c := *sub
	change(&c)
	sortedmap.Set(s.subscriptions, id, &c)
}

func FuzzDecode(f *testing.F) {
	for _, c := range commands() {
		f.Add(Encode(c))
	}
	f.Add(Encode(&ReportRelocation{Of: 1, Epoch: 6, Stage: api.Finished}))
	f.Add(Encode(&ReportRelocation{Of: 2, Epoch: 2, Stage: api.Finished}))
	moving := relocated(f).Encode()
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := Decode(data)
		if err != nil {
			require.ErrorIs(t, err, ErrFormat)
			return
		}
		again, err := Decode(Encode(c))
		require.NoError(t, err)
		require.Equal(t, c, again)
		s := cluster(t)
		s.Apply(c, start)
		New().Apply(c, start)
		_, err = DecodeState(s.Encode())
		require.NoError(t, err, "whatever a command does, the state can be stored")
		s, err = DecodeState(moving)
		require.NoError(t, err)
		s.Apply(c, start)
		_, err = DecodeState(s.Encode())
		require.NoError(t, err, "also amid relocations")
	})
}

func FuzzParseBatch(f *testing.F) {
	for _, c := range commands() {
		f.Add(EncodeBatch(api.FirstLevel, 1, 2, 3, [][]byte{Encode(c)}), uint32(1))
	}
	f.Fuzz(func(t *testing.T, data []byte, count uint32) {
		if _, err := ParseBatch(data); err != nil {
			require.ErrorIs(t, err, ErrFormat)
		}
		// Also call the parser directly, because random input never passes the checksum.
		if err := new(Batch).parseCommands(data, count); err != nil {
			require.ErrorIs(t, err, ErrFormat)
		}
	})
}

func FuzzDecodeState(f *testing.F) {
	f.Add(populatedState(f).Encode())
	f.Add(relocated(f).Encode())
	f.Add(New().Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		_, err := DecodeState(data)
		if err != nil {
			require.ErrorIs(t, err, ErrFormat)
		}
		// Also call the parser directly, because random input never passes the checksum.
		if len(data) < 9 {
			return
		}
		s, r := New(), newReadForm(data[5:len(data)-4])
		if data[4] == snapshotVersion {
			level(r, &s.level)
			signed(r, &s.clockOffset)
		}
		s.fields(r)
		if r.end() == nil {
			_, err := DecodeState(s.Encode())
			require.NoError(t, err)
			s.Table().Tasks()
			s.Table().Queues(owner)
			for _, topic := range s.Table().Topics(owner) {
				s.Table().Subscriptions(topic.ID)
			}
		}
	})
}
