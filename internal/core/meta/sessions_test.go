package meta

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
	"github.com/opencmq/cmq/test/support/property"
)

// withUserKey is a cluster at level 2 with the key "k" of user 8 in account 7.
func withUserKey(t *testing.T) *State {
	s := cluster(t)
	for _, c := range []Command{
		&RaiseLevel{api.Level2}, &CreateAccount{api.Account{Number: "7", Name: "shop", Enabled: true}},
		&CreateUser{api.User{Number: "8", Account: "7", Name: "anna", Enabled: true}},
		&AddKey{api.AccessKey{ID: "k", Secret: "s", Owner: "7", User: "8", Enabled: true}},
	} {
		require.Nil(t, s.Apply(c, start).Err)
	}
	return s
}

// TestSessionsAgainstModel checks that the session epoch counts how often the key became usable again at level 3, and that the state
// survives a snapshot.
func TestSessionsAgainstModel(t *testing.T) {
	snapshot := withUserKey(t).Encode()
	property.Check(t, func(t *rapid.T) {
		s, err := DecodeState(snapshot)
		require.NoError(t, err)
		var want api.EndedSessions
		enabled, finalized := [3]bool{true, true, true}, false
		t.Repeat(map[string]func(*rapid.T){
			"enable or disable": func(t *rapid.T) {
				i, on, before := rapid.IntRange(0, 2).Draw(t, "what"), rapid.Bool().Draw(t, "on"), enabled
				require.Nil(t, s.Apply([]Command{&EnableKey{"k", on}, &EnableUser{"8", on}, &EnableAccount{"7", on}}[i], start).Err)
				enabled[i] = on
				if finalized && enabled != before && enabled == [3]bool{true, true, true} {
					want = api.EndedSessions{Epoch: want.Epoch + 1}
				}
			},
			"sign out": func(t *rapid.T) {
				session := api.ConsoleSession{ID: uint64(len(want.SignedOut)), Expires: start/1000 + 60}
				require.Equal(t, finalized, s.Apply(&EndSession{"k", session}, start).Err == nil)
				if finalized {
					want.SignedOut = append(want.SignedOut, session)
				}
			},
			"finalize": func(*rapid.T) {
				s.Apply(&RaiseLevel{featureSessionRevocation}, start)
				finalized = true
			},
			"restart": func(t *rapid.T) {
				s, err = DecodeState(s.Encode())
				require.NoError(t, err)
			},
			"": func(t *rapid.T) {
				got := s.KeyHistory("k").Sessions
				require.Equal(t, want.Epoch, got.Epoch)
				require.ElementsMatch(t, want.SignedOut, got.SignedOut)
			},
		})
	})
}

func TestSignedOutSessionsAreBounded(t *testing.T) {
	s := withUserKey(t)
	s.Apply(&RaiseLevel{featureSessionRevocation}, start)
	signOut := func(id int, now int64) {
		require.Nil(t, s.Apply(&EndSession{"k", api.ConsoleSession{ID: uint64(id), Expires: now/1000 + 60}}, now).Err)
	}
	signOut(0, start)
	for id := range maxSignedOut {
		signOut(1+id, start+60_000)
	}
	require.Len(t, s.KeyHistory("k").Sessions.SignedOut, maxSignedOut, "the first one has expired")
	signOut(0, start+60_000)
	require.Equal(t, api.EndedSessions{Epoch: 1}, s.KeyHistory("k").Sessions)

	signOut(3, start+60_000)
	golden.Bytes(t, "image of the controller with ended sessions", featureSessionRevocation, s.Encode())
}

func TestSessionsEndAtTheFollowerSite(t *testing.T) {
	s := withUserKey(t)
	s.Apply(&RaiseLevel{featureSessionRevocation}, start)
	s.sites = api.Sites{Other: api.Site{Number: 1}, MetadataOwner: 1}
	for _, enabled := range []bool{false, true} {
		key := *s.Table().Key("k")
		key.Enabled = enabled
		require.Nil(t, s.Apply(&AdoptRecords{After: s.adoptions, Records: []GlobalRecord{{Value: &key}}}, start).Err)
	}
	require.EqualValues(t, 1, s.KeyHistory("k").Sessions.Epoch)
}

func TestEndpointEncryptionRequiresFeatureLevel(t *testing.T) {
	s := cluster(t)
	createTopic(t, s, "news", fullTopicSettings())
	settings := fullSubscriptionSettings()
	settings.DeadLetter, settings.Secret = nil, settings.Endpoint
	sub := subscribe(t, s, "news", "reader", settings)
	reseal := func(level api.ClusterLevel, to string) []string {
		s.Apply(&RaiseLevel{level}, start)
		require.Nil(t, s.Apply(&ReencryptSecret{Subscription: sub.ID, Old: sub.Endpoint, New: to}, start).Err)
		now := s.Table().Subscription(sub.Topic, "reader")
		return []string{now.Push.Secret, now.Endpoint}
	}
	require.Equal(t, []string{"first", sub.Endpoint}, reseal(api.Level2, "first"))
	require.Equal(t, []string{"first", sub.Endpoint}, reseal(api.Level2, "second"))
	require.Equal(t, []string{"first", "second"}, reseal(featureEndpointEncryption, "second"))
}
