package globalmeta_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/globalmeta"
	"github.com/opencmq/cmq/test/support/property"
)

// site is the metadata of one site of a pair.
type site struct {
	*meta.State
	t       require.TestingT
	viewer  globalmeta.Viewer
	now     int64
	deleted []api.QueueID // ids that commands have deleted
}

func newSite(t require.TestingT, number, other api.SiteID, before ...meta.Command) *site {
	s := &site{State: meta.New(), t: t}
	one := []api.NodeID{1}
	plan := &meta.Bootstrap{
		Cluster: uint64(number), Nodes: []api.Node{{ID: 1}}, Sets: []api.Set{{Replicas: one}, {ID: 1, Replicas: one}, {ID: 2, Replicas: one}},
		Key: api.AccessKey{ID: fmt.Sprint("first-", number), Secret: "s", Owner: "1", Enabled: true}, MaxQueues: 100_000,
	}
	s.must(plan.AtSite(number), &meta.RaiseLevel{Level: api.NewestLevel})
	s.must(before...)
	s.must(&meta.PutSites{Sites: api.Sites{Other: api.Site{Number: other, Cluster: uint64(other), Name: fmt.Sprint("site-", other)}, MetadataOwner: 1}})
	return s
}

func newPair(t require.TestingT, before ...meta.Command) (a, b *site) {
	return newSite(t, 1, 2, before...), newSite(t, 2, 1)
}

// do applies a command as if it came from the log.
func (s *site) do(c meta.Command) meta.Result {
	c, err := meta.Decode(meta.Encode(c))
	require.NoError(s.t, err)
	s.now++
	r := s.Apply(c, s.now)
	switch c.(type) {
	case *meta.DeleteQueue, *meta.DeleteTopic, *meta.Unsubscribe:
		if r.Err == nil {
			s.deleted = append(s.deleted, idOf(&r))
		}
	}
	return r
}

func idOf(r *meta.Result) api.QueueID {
	switch {
	case r.Subscription != nil:
		return api.QueueID(r.Subscription.ID)
	case r.Topic != nil:
		return api.QueueID(r.Topic.ID)
	}
	return r.Queue.ID
}

func (s *site) must(list ...meta.Command) {
	for _, c := range list {
		require.Nil(s.t, s.do(c).Err, "%+v", c)
	}
}

// restart reloads the state from a snapshot, which decodes only if the state is consistent.
func (s *site) restart() {
	state, err := meta.DecodeState(s.Encode())
	require.NoError(s.t, err)
	require.Equal(s.t, s.Digest(), state.Digest())
	s.State = state
}

func unencrypted(x meta.GlobalRecord) (meta.GlobalRecord, error) { return x, nil }

func (s *site) view() globalmeta.View {
	v, err := s.viewer.View(s.Table(), unencrypted)
	require.NoError(s.t, err)
	return v
}

// learn fetches the view of another site, and returns how many bytes were transferred.
func (s *site) learn(from *site) (other globalmeta.View, bytes int) {
	other = s.view()
	for more := true; more; {
		sums := other.Sums()
		d := from.view().Differences(sums)
		var err error
		other, err = other.Apply(d)
		require.NoError(s.t, err)
		more, bytes = d.More, bytes+8*len(sums)+len(d.Records)
	}
	return other, bytes
}

// follow catches up with the owner as a node does, one record at a time. It stops after limit records, unless limit is negative.
func (s *site) follow(owner *site, limit int) {
	sites := owner.Table().Sites()
	s.must(&meta.SetMetadataOwner{Owner: sites.MetadataOwner, OwnerSince: sites.OwnerSince})
	other, _ := s.learn(owner)
	for _, x := range globalmeta.Offers(s.view(), other, s.Site()) {
		limit--
		if limit == -1 {
			return
		}
		owner.must(&meta.ImportRecords{Records: []meta.GlobalRecord{x}})
		owner.restart()
	}
	other, _ = s.learn(owner)
	require.Empty(s.t, globalmeta.Offers(s.view(), other, s.Site()), "all that was offered fits")
	for _, x := range globalmeta.Steps(s.view(), other) {
		limit--
		if limit == -1 {
			return
		}
		s.must(&meta.AdoptRecords{OwnerSince: sites.OwnerSince, After: s.Table().Adoptions(), Records: []meta.GlobalRecord{x}})
		s.restart()
		for _, x := range owner.Table().GlobalRecords() {
			if x.ID() != 0 && s.Table().Deleted(x.ID().Shard(0)) {
				require.True(s.t, s.anyDeleted(owner, x), "%v has not arrived yet, and counts as deleted", x.ID())
			}
		}
	}
	s.must(&meta.AdoptRecords{OwnerSince: sites.OwnerSince, After: s.Table().Adoptions(), Sync: new(owner.Table().GlobalSync())})
	require.Equal(s.t, owner.contents(), s.contents())
	fresh, err := new(globalmeta.Viewer).View(s.Table(), unencrypted)
	require.NoError(s.t, err)
	require.Equal(s.t, fresh.Sums(), s.view().Sums(), "the view does not depend on earlier views")
}

func (s *site) contents() (list []string) {
	for _, x := range s.Table().GlobalRecords() {
		list = append(list, string(x.CanonicalBytes()))
	}
	return list
}

func (s *site) ids() (list []api.QueueID) {
	for _, x := range s.Table().GlobalRecords() {
		if x.ID() != 0 {
			list = append(list, x.ID())
		}
	}
	return list
}

func (s *site) finishTasks() {
	for _, task := range s.Table().Tasks() {
		s.must(&meta.CompleteTask{Shard: task.Shard, Version: task.Version})
	}
}

func create(name string) *meta.CreateQueue {
	return &meta.CreateQueue{Owner: "1", Name: name, Shards: 1}
}

func subscribe(owner, topic, name string) *meta.Subscribe {
	return &meta.Subscribe{Owner: owner, Topic: topic, Name: name, Settings: api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("a")}}
}

// anyChange draws a command. It uses few names, so that they collide.
func anyChange(t *rapid.T) meta.Command {
	of := func(list ...string) string { return rapid.SampledFrom(list).Draw(t, "word") }
	owner, name, other, user := of("1", "1", "70", "80"), of("a", "b", "B", "a-site1"), of("a", "b"), of("71", "81")
	mode := new(api.SiteMode(rapid.IntRange(0, 2).Draw(t, "mode")))
	dead := api.QueueSettings{DeadLetter: &api.DeadLetterSettings{Queue: other, MaxReceiveCount: 3}}
	topic := *mode == 0
	return rapid.SampledFrom([]meta.Command{
		&meta.CreateQueue{Owner: owner, Name: name, Shards: 1 + int(*mode)},
		&meta.CreateQueue{Owner: owner, Name: name, Shards: 1, Settings: dead},
		&meta.CreateTopic{Owner: owner, Name: name},
		subscribe(owner, name, other),
		&meta.CreateAccount{Account: api.Account{Number: owner, Name: other, Enabled: true}},
		&meta.DeleteQueue{Owner: owner, Name: name},
		&meta.SetQueue{Owner: owner, Name: name, Settings: dead},
		&meta.SetQueue{Owner: owner, Name: name, Settings: api.QueueSettings{SiteMode: mode}},
		&meta.UnbindDeadLetter{Owner: owner, Name: name},
		&meta.SetTopic{Owner: owner, Name: name, Settings: api.TopicSettings{SiteMode: mode}},
		&meta.DeleteTopic{Owner: owner, Name: name},
		&meta.SetSubscription{Owner: owner, Topic: name, Name: other, Settings: api.SubscriptionSettings{DeadLetter: new(of("a", "b", ""))}},
		&meta.Unsubscribe{Owner: owner, Topic: name, Name: other},
		&meta.EnableAccount{Number: owner, Enabled: topic},
		&meta.DeleteAccount{Number: owner},
		&meta.CreateUser{User: api.User{Number: user, Account: owner, Name: other}},
		&meta.DeleteUser{Number: user},
		&meta.AddKey{Key: api.AccessKey{ID: name, Secret: other, Owner: owner, User: of("", user), Expires: 5}},
		&meta.DeleteKey{ID: name},
		&meta.PutPolicy{Policy: api.Policy{Account: owner, Name: name, Document: other, Version: 1}},
		&meta.DeletePolicy{Account: owner, Name: name},
		&meta.SetGrant{User: user, Grant: api.Grant{Policy: name}, Given: !topic},
		&meta.PutShare{Share: api.Sharing{With: of("1", "70"), As: other, Topic: topic, Owner: owner, Name: name, Preset: "all"}},
	}).Draw(t, "change")
}

// change applies some random commands, many of which are refused.
func (s *site) change(t *rapid.T) {
	for range rapid.IntRange(0, 40).Draw(t, "changes") {
		s.do(anyChange(t))
	}
	if rapid.Bool().Draw(t, "tasks are done") {
		s.finishTasks()
	}
}

func TestFollowerConvergesToOwner(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		owner, follower := newPair(t)
		order := api.SwitchID(0)
		for range 4 {
			owner.change(t)
			if rapid.Bool().Draw(t, "forced switch") {
				order = order.Next(follower.Site())
				owner, follower = follower, owner
				owner.must(&meta.SetMetadataOwner{Owner: owner.Site(), OwnerSince: order, Forced: true})
				owner.change(t)
			}
			had := follower.Table().GlobalRecords()
			follower.follow(owner, rapid.SampledFrom([]int{-1, -1, 1, 2, 5}).Draw(t, "stop after"))
			for _, x := range had {
				if id := x.ID(); id != 0 && !slices.Contains(follower.ids(), id) {
					require.True(t, follower.anyDeleted(owner, x), "%v is gone, and nobody has deleted it", id)
				}
			}
		}
	})
}

// anyDeleted reports whether either site has deleted the record, or the topic to which it subscribes.
func (s *site) anyDeleted(other *site, x meta.GlobalRecord) bool {
	all := slices.Concat(s.deleted, other.deleted)
	sub, _ := x.Value.(*api.Subscription)
	return slices.Contains(all, x.ID()) || sub != nil && slices.Contains(all, api.QueueID(sub.Topic))
}

func TestFollowerPlacesOnItsOwnSetsAndLeavesTasks(t *testing.T) {
	a, b := newPair(t, &meta.CreateQueue{Owner: "1", Name: "q", Shards: 2}, &meta.CreateTopic{Owner: "1", Name: "t"}, subscribe("1", "t", "s"))
	tasks := func() (list []string) {
		b.follow(a, -1)
		for _, task := range b.Table().Tasks() {
			var policy api.SitePolicy
			if spec, _ := b.Table().WantedShards(task.Shard.Queue()); spec != nil {
				policy = spec.Attributes.Site
			}
			list = append(list, fmt.Sprintf("%v %d on %d, %v", task.Kind, task.Shard, task.Set, policy))
		}
		b.finishTasks()
		return list
	}
	require.Equal(t, []string{"open 128 on 1024, {0 1}", "open 129 on 1025, {0 1}", "open 384 on 1024, {0 1}"}, tasks())
	require.Equal(t, api.ErrOtherSite, b.do(create("mine")).Err)

	a.must(&meta.SetTopic{Owner: "1", Name: "t", Settings: api.TopicSettings{SiteMode: new(api.SiteWait)}}, &meta.DeleteQueue{Owner: "1", Name: "q"})
	require.Equal(t, []string{"drop 128 on 1024, {0 0}", "drop 129 on 1025, {0 0}", "set 384 on 1024, {2 1}"}, tasks())

	a.must(&meta.Unsubscribe{Owner: "1", Topic: "t", Name: "s"}, &meta.DeleteTopic{Owner: "1", Name: "t"})
	require.Equal(t, []string{"drop 256 on 1024, {0 0}", "drop 384 on 1024, {0 0}"}, tasks())
}

func TestKeysOfTheJoiningSiteStayLocal(t *testing.T) {
	a, b := newPair(t)
	b.follow(a, -1)
	require.NotNil(t, b.Table().Key("first-1"))
	require.NotNil(t, b.Table().Key("first-2"))
	require.Equal(t, api.ErrOtherSite, b.do(&meta.DeleteKey{ID: "first-1"}).Err)

	b.must(&meta.SetMetadataOwner{Owner: 2, OwnerSince: 18, Forced: true})
	a.follow(b, -1)
	require.Nil(t, a.Table().Key("first-2"))
	b.must(&meta.DeleteKey{ID: "first-2"})
}

func TestFormerOwnerReportsTheOutcomeOfItsChanges(t *testing.T) {
	a, b := newPair(t, create("filler"), create("doomed"), create("changed"))
	a.must(create("in-time"))
	b.follow(a, -1)
	was := a.Table().Queue("1", "doomed").Shards
	a.must(create("only"), create("both"), &meta.DeleteQueue{Owner: "1", Name: "doomed"},
		&meta.SetQueue{Owner: "1", Name: "changed", Settings: api.QueueSettings{Trace: new(true)}},
		&meta.CreateAccount{Account: api.Account{Number: "70", Name: "late"}}, &meta.CreateTopic{Owner: "70", Name: "news"},
		create("brief"), &meta.DeleteQueue{Owner: "1", Name: "brief"}, create("last"))
	a.finishTasks()
	only := a.Table().Queue("1", "only")
	b.must(&meta.SetMetadataOwner{Owner: 2, OwnerSince: 18, Forced: true}, create("both"))
	require.False(t, b.Table().Deleted(only.ID.Shard(0)), "it is unknown")

	a.follow(b, -1)
	require.Equal(t, []string{
		"CreateQueue of queue 1/only: kept",
		"CreateQueue of queue 1/both: kept, under the name both-site1",
		"DeleteQueue of queue 1/doomed: undone, it lives on as site-2 has it",
		"SetQueueAttributes of queue 1/changed: undone, it is as site-2 has it",
		"CreateAccount of account 70: kept",
		"CreateTopic of topic 70/news: kept",
		"CreateQueue of queue 1/brief: it is deleted at both sites",
		"DeleteQueue of queue 1/brief: it is deleted at both sites",
		"CreateQueue of queue 1/last: kept",
	}, a.Table().ConflictNotes())
	require.Equal(t, was, a.Table().Queue("1", "doomed").Shards, "no other set would wait for a seed")
	require.Equal(t, only.Shards, a.Table().Queue("1", "only").Shards)
	require.EqualValues(t, 1, b.Table().Queue("1", "only").Attributes.Site.Home)

	b.must(&meta.DeleteQueue{Owner: "1", Name: "only"})
	a.follow(b, -1)
	require.True(t, a.Table().Deleted(only.ID.Shard(0)))
}

func TestKeptSubscriptionFollowsItsRenamedQueue(t *testing.T) {
	for stopAfter := range 4 {
		a, b := newPair(t)
		b.follow(a, -1)
		a.must(&meta.CreateTopic{Owner: "1", Name: "t"}, subscribe("1", "t", "s"), create("a"))
		b.must(&meta.SetMetadataOwner{Owner: 2, OwnerSince: 18, Forced: true}, create("a"))
		a.follow(b, stopAfter)
		a.follow(b, -1)
		var endpoints []string
		for _, x := range b.Table().GlobalRecords() {
			if sub, ok := x.Value.(*api.Subscription); ok {
				endpoints = append(endpoints, sub.Endpoint)
			}
		}
		require.Equal(t, []string{"a-site1"}, endpoints)
	}
}

func TestSitesThatBothForceOwnershipAssignDistinctIDs(t *testing.T) {
	a, b := newPair(t, &meta.CreateAccount{Account: api.Account{Number: "70", Name: "new"}})
	b.follow(a, -1)
	for _, s := range []*site{a, b} {
		s.must(&meta.SetMetadataOwner{Owner: s.Site(), OwnerSince: api.SwitchID(0).Next(s.Site()), Forced: true}, create("q"), &meta.CreateTopic{Owner: "70", Name: "t"})
	}
	a.follow(b, -1)
	require.Len(t, b.ids(), 4)
}

func TestOneChangeCostsFarLessThanAll(t *testing.T) {
	a, b := newPair(t)
	for i := range 10_000 {
		a.Apply(create(fmt.Sprint("q", i)), 0)
	}
	for i := range 200 {
		a.must(&meta.PutPolicy{Policy: api.Policy{Account: "1", Name: fmt.Sprint("p", i), Document: strings.Repeat("x", 20_000), Version: 1}})
	}
	other, all := b.learn(a)
	for _, chunk := range globalmeta.Chunks(globalmeta.Steps(b.view(), other)) {
		b.must(&meta.AdoptRecords{After: b.Table().Adoptions(), Records: chunk})
	}
	require.Equal(t, a.contents(), b.contents())

	a.must(create("one-more"))
	other, one := b.learn(a)
	require.Len(t, globalmeta.Steps(b.view(), other), 2, "the queue and its counter")
	require.Less(t, one, all/50)
	t.Logf("all: %d bytes, one change: %d", all, one)

	var before, after runtime.MemStats
	a.must(create("another"))
	runtime.ReadMemStats(&before)
	other, _ = b.learn(a)
	steps := globalmeta.Steps(b.view(), other)
	runtime.ReadMemStats(&after)
	require.Len(t, steps, 3)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(1<<20), "a change must not build the views again")
	t.Logf("one change allocates %d bytes", after.TotalAlloc-before.TotalAlloc)
}

func TestDifferencesWorkWithAnyNumberOfBuckets(t *testing.T) {
	a, b := newPair(t)
	for i := range 300 {
		a.must(create(fmt.Sprint("q", i)))
	}
	for _, buckets := range []int{1, 64, 100, 4096} {
		sums := slices.Repeat([]uint64{1}, buckets) // every bucket differs
		other, err := b.view().Apply(a.view().Differences(sums))
		require.NoError(t, err)
		require.Equal(t, a.view().Sums(), other.Sums(), "%d buckets", buckets)
	}
}

func TestDisconnectedSitesMergeFIFOTopicsAndSigningKeys(t *testing.T) {
	a, b := newPair(t)
	for _, s := range []*site{a, b} {
		sites := *s.Table().Sites()
		sites.PeerLevel = api.FloorLevel
		s.must(&meta.PutSites{Sites: sites})
	}
	b.follow(a, -1)
	topic := &meta.CreateTopic{Owner: "1", Name: "t.fifo", Settings: api.TopicSettings{Groups: api.TopicGroupSettings{FIFO: new(true)}}}
	sub := subscribe("1", "t.fifo", "s")
	sub.Settings.SNS.Identity = &api.SNSIdentity{UUID: "u", TopicARN: "arn:t.fifo"}
	a.must(topic, sub, &meta.CreateSigningKey{Key: api.SigningKey{PrivateKey: "a", Certificate: "A"}})
	b.must(&meta.SetMetadataOwner{Owner: 2, OwnerSince: 18, Forced: true}, topic, &meta.CreateSigningKey{Key: api.SigningKey{PrivateKey: "b", Certificate: "B"}})
	a.follow(b, -1)

	require.NotNil(t, b.Table().Topic("1", "t-site1.fifo"))
	require.Equal(t, "arn:t-site1.fifo", b.Table().AllSubscriptions()[0].SNS.TopicARN)
	require.Equal(t, "b", a.Table().SigningKey().PrivateKey)
	require.Equal(t, []string{"B", "A"}, a.SigningCertificates(), "envelopes that the old key has signed can still be verified")
}

func TestSubscriptionsAreDuplicatesWhileTheyHaveOneRecipient(t *testing.T) {
	for _, changed := range []string{"s", "s-site1"} {
		a, b := newPair(t, &meta.CreateTopic{Owner: "1", Name: "t"})
		for _, s := range []*site{a, b} {
			sites := *s.Table().Sites()
			sites.PeerLevel = api.NewestLevel
			s.must(&meta.PutSites{Sites: sites})
		}
		b.follow(a, -1)
		sub := subscribe("1", "t", "s")
		sub.Settings = api.SubscriptionSettings{Protocol: new(api.ProtocolHTTP), Endpoint: new("http://shop.test/")}
		a.must(sub)
		b.must(&meta.SetMetadataOwner{Owner: 2, OwnerSince: 18, Forced: true}, sub)
		a.follow(b, -1)
		b.restart()

		named := func(name string) *api.Subscription { return b.Table().Subscription(b.Table().Topic("1", "t").ID, name) }
		require.Equal(t, named("s").ID, named("s-site1").DuplicateOf)
		b.must(&meta.SetSubscription{Owner: "1", Topic: "t", Name: changed, Settings: api.SubscriptionSettings{Agent: new("east")}})
		require.Zero(t, named("s-site1").DuplicateOf, changed)
	}
}
