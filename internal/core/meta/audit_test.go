package meta

import (
	"crypto/sha256"
	"encoding/hex"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// TestEveryChangeIsAudited also checks that there is no record for a refused command, a command without effect, or internal
// bookkeeping.
func TestEveryChangeIsAudited(t *testing.T) {
	s := cluster(t)
	require.Nil(t, s.Apply(&RaiseLevel{api.NewestLevel}, start).Err)
	require.Nil(t, s.Apply(&SetQuotas{1, Quotas{Queues: 1, Topics: 1, Subscriptions: 1, Audit: time.Hour}}, start).Err)
	by := api.Actor{Account: owner, User: "7", Key: "id", Address: "10.0.0.1:5", Request: "9"}
	again := roundTrip(t, &WithActor{by, &CreateQueue{Owner: owner, Name: "a", Shards: 1}})
	require.Nil(t, s.Apply(again, start+1).Err)
	require.NotNil(t, s.Apply(again, start+2).Err, "it is there")
	require.Nil(t, s.Apply(&CompleteTask{Shard: s.Table().Queue(owner, "a").Shards[0].ID, Version: 1}, start+3).Err)
	require.Nil(t, s.Apply(&SetZone{1, "z"}, start+4).Err)
	require.Nil(t, s.Apply(&SetZone{1, "z"}, start+5).Err, "it is in that")

	restored, err := DecodeState(s.Encode())
	require.NoError(t, err)
	require.Nil(t, restored.Apply(&WithActor{by, &DeleteQueue{Owner: owner, Name: "a"}}, start+6).Err)
	_, list := restored.Records(api.AuditLedger, 99)
	var actions []string
	last := ""
	for i := range list {
		r, err := api.ReadPayload[api.Audited](list[i].Body)
		require.NoError(t, err)
		require.EqualValues(t, i, r.Number)
		require.Equal(t, last, r.Previous)
		sum := sha256.Sum256(list[i].Body)
		last = hex.EncodeToString(sum[:])
		actions = append(actions, r.Action)
		if r.Action == "DeleteQueue" || r.Action == "CreateQueue" {
			require.Equal(t, by, r.Actor)
			require.Equal(t, "queue "+owner+"/a", r.On)
		} else {
			require.Zero(t, r.Actor)
		}
	}
	require.Equal(t, []string{"SetLimits", "CreateQueue", "SetZone", "DeleteQueue"}, actions)
	restored.Apply(&RecordRequests{List: []api.AuditCount{{Actor: by, Action: "SendMessage", On: "queue b", Refusal: "no", Times: 1000}}}, start+7)
	_, list = restored.Records(api.AuditLedger, 99)
	refused, err := api.ReadPayload[api.Audited](list[4].Body)
	require.NoError(t, err)
	require.Equal(t, last, refused.Previous)
	require.Equal(t, api.Audited{Number: 4, Previous: last, Time: refused.Time, Actor: by, Action: "SendMessage", On: "queue b", Refused: "no", Times: 1000, Owner: owner}, refused)
	restored.Apply(&TrimOutbox{api.AuditLedger, 4}, start+7)
	number, list := restored.Records(api.AuditLedger, 99)
	require.EqualValues(t, 4, number)
	require.Len(t, list, 1)
}

func roundTrip(t *testing.T, c Command) Command {
	again, err := Decode(Encode(c))
	require.NoError(t, err)
	require.Equal(t, c, again)
	return again
}

// Every row of commandTable was created by define, so every command is classified as audited or as not audited.
func TestEveryCommandHasAuditClassification(t *testing.T) {
	require.Panics(t, func() { define(commandRow[UnbindDeadLetter]{tag: 6}) })
}

func TestActorsDoNotNest(t *testing.T) {
	_, err := Decode(Encode(&WithActor{Command: &WithActor{Command: &UnbindDeadLetter{}}}))
	require.ErrorIs(t, err, ErrFormat)
}
