package meta

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestKeyChangesRequireFeatureLevel(t *testing.T) {
	s := cluster(t) // with the key AKID
	second := api.AccessKey{ID: "second", Secret: "s", Owner: owner, Enabled: true}
	do := func(c Command) *api.Error { return s.Apply(c, start+1000).Err }
	require.Equal(t, api.ErrParameters, do(&EnableKey{"AKID", false}))
	require.Equal(t, api.ErrParameters, do(&RecordKeyUse{[]string{"AKID"}}))
	require.Nil(t, do(&RaiseLevel{featureKeyManagement}))

	require.Equal(t, api.ErrLastKey, do(&EnableKey{"AKID", false}))
	require.Equal(t, api.ErrLastKey, do(&DeleteKey{"AKID"}))
	require.Nil(t, do(&PutKey{api.AccessKey{ID: "o", Secret: "s", Owner: api.Operators, Enabled: true}}))
	require.Nil(t, do(&PutKey{api.AccessKey{ID: "else", Secret: "s", Owner: "else", Enabled: true}}))
	require.Equal(t, api.ErrLastKey, do(&DeleteKey{"AKID"}), "the others are not of this account")
	require.Nil(t, do(&PutKey{second}))
	require.Nil(t, do(&PutKey{second}), "it may be repeated")
	require.Equal(t, api.ErrKeyExists, do(&PutKey{api.AccessKey{ID: "second", Secret: "x", Owner: owner, Enabled: true}}))
	require.Nil(t, do(&EnableKey{"AKID", false}))
	require.Nil(t, do(&EnableKey{"AKID", false}))
	require.Equal(t, api.ErrLastKey, do(&DeleteKey{"second"}))
	require.Nil(t, do(&RecordKeyUse{[]string{"second", "unknown"}}))
	restored, err := DecodeState(s.Encode())
	require.NoError(t, err)
	for _, table := range []*Table{s.Table(), restored.Table()} {
		at := time.UnixMilli(start + 1000).UTC()
		require.Equal(t, KeyHistory{Created: at, Used: at}, table.KeyHistory("second"))
		require.Equal(t, KeyHistory{Created: at}, table.KeyHistory("o"))
		require.Equal(t, KeyHistory{}, table.KeyHistory("AKID"))
		require.False(t, table.Key("AKID").Enabled)
		require.Equal(t, 4, len(table.Keys()))
	}
	require.Nil(t, do(&DeleteKey{"AKID"}), "it is off already")
	require.Nil(t, do(&DeleteKey{"o"}), "operators have another way in")
	require.Equal(t, api.ErrKeyUnknown, do(&EnableKey{"AKID", true}))
	require.Equal(t, KeyHistory{}, s.Table().KeyHistory("o"))
}
