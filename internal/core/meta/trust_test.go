package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestTrustRulesAreStoredAndCopiedLikeKeys(t *testing.T) {
	s := withUserKey(t)
	do := func(c Command) *api.Error { return s.Apply(c, s.Time()).Err }
	rule := api.AccessKey{ID: "RULE0123456789abcdef", Secret: "s", Owner: "7", User: "8", Enabled: true, Trust: api.Trust{
		Issuer: "i", Audience: "a", Claims: api.NewTextMap(map[string]string{"sub": "x"}), FromAccount: "1", FromUser: "2", ExternalID: "e",
	}}
	require.Nil(t, do(&RaiseLevel{api.Level3}))
	require.Equal(t, api.ErrUpgradePending, do(&AddTrustRule{Rule: rule}))
	require.Nil(t, do(&RaiseLevel{api.Level4}))
	ofRoot := rule
	ofRoot.User = ""
	require.Equal(t, api.ErrUserNotExist, do(&AddTrustRule{Rule: ofRoot}))
	require.Nil(t, do(&AddTrustRule{Rule: rule}))
	require.Nil(t, do(&AddTrustRule{Rule: rule}), "it may be repeated")
	require.Nil(t, do(&AddKey{api.AccessKey{ID: "second", Secret: "s", Owner: "7", User: "8", Enabled: true}}), "a rule is not one of the two keys")

	restored, err := DecodeState(s.Encode())
	require.NoError(t, err)
	require.Equal(t, []*api.AccessKey{&rule}, restored.Table().TrustRules())
	records, err := DecodeGlobalRecords(EncodeGlobalRecords([]GlobalRecord{{Value: &rule}}))
	require.NoError(t, err)
	require.Equal(t, &rule, records[0].Value)

	equal := rule
	equal.ID = "RULEfedcba9876543210"
	require.Equal(t, api.ErrKeyExists, do(&AddTrustRule{Rule: equal}))
	require.Nil(t, do(&AddTrustRule{Rule: equal, Replaces: rule.ID}))

	require.Nil(t, do(&DeleteUser{"8"}))
	require.Empty(t, s.Table().TrustRules())
}

func TestRuleKeepsItsEndedSessionsUntilTheyExpire(t *testing.T) {
	s := withUserKey(t)
	do := func(c Command) { require.Nil(t, s.Apply(c, s.Time()).Err) }
	rule := api.AccessKey{ID: "RULE0123456789abcdef", Secret: "s", Owner: "7", User: "8", Enabled: true, Trust: api.Trust{FromAccount: "7"}}
	do(&RaiseLevel{api.Level3})
	do(&RaiseLevel{api.Level4})
	do(&AddTrustRule{Rule: rule})
	var ended []api.ConsoleSession
	for id := range uint64(MaxSignedOutOfRule) {
		ended = append(ended, api.ConsoleSession{ID: id, Expires: 1 << 40})
		do(&EndSession{rule.ID, ended[id]})
	}
	require.Equal(t, api.EndedSessions{SignedOut: ended}, s.KeyHistory(rule.ID).Sessions)
	do(&EndSession{rule.ID, api.ConsoleSession{ID: MaxSignedOutOfRule, Expires: 1 << 40}})
	do(&EnableKey{ID: rule.ID})
	do(&EnableKey{ID: rule.ID, Enabled: true})
	require.Equal(t, api.EndedSessions{Epoch: 2, SignedOut: ended}, s.KeyHistory(rule.ID).Sessions)
}
