package meta

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

func TestBytesOfRevocations(t *testing.T) {
	records := Revocations{{Credential{recordKey, "k"}, 5, 3, true, 7, "20"}}
	for name, c := range map[string]Command{
		"MergeRevocations":  &MergeRevocations{From: 9, Records: records},
		"Keep with Restore": &ImportRecords{Records: []GlobalRecord{{Value: &api.Account{Number: "70", Name: "a", Enabled: true}}}, Restore: true},
	} {
		golden.Bytes(t, "command "+name+" of the controller, example 1", commandVersion, Encode(roundTrip(t, c)))
	}
	f := newWriteForm(nil)
	(&revocationState{records: records, shared: true}).fields(f)
	golden.Bytes(t, "revocations in the image of the controller", featureRevocationRecords, f.Out)
}

func TestBothSitesForgetTheSameRevocations(t *testing.T) {
	siteA, siteB := audited(t, api.NewestLevel), audited(t, api.NewestLevel)
	a, b := &siteA.revocations, &siteB.revocations
	var many Revocations
	for i := range maxOperatorRevocations {
		many = append(many, Revocation{Credential{recordKey, fmt.Sprintf("a%05d", i)}, 1, 1, true, int64(10 + i/2), ""})
	}
	siteA.putRevocations(many)
	siteB.putRevocations(Revocations{{Credential{recordKey, "old"}, 2, 1, true, 1, ""}, {Credential{recordKey, "new"}, 2, 1, true, 1 << 40, ""}})
	forA, forB := a.records.Missing(b.records), b.records.Missing(a.records)
	siteA.putRevocations(forA)
	siteB.putRevocations(forB)
	require.Equal(t, a.sum, b.sum)
	require.Len(t, a.records, maxOperatorRevocations)
	require.Empty(t, a.records.of(Credential{recordKey, "old"}))
	require.Len(t, a.records.of(Credential{recordKey, "new"}), 1)
}

func TestAnAccountDisplacesOnlyItsOwnRevocations(t *testing.T) {
	s := audited(t, api.NewestLevel)
	revoke := func(account, id string, now int64) {
		require.Nil(t, s.Apply(&PutKey{api.AccessKey{ID: id, Secret: "s", Owner: api.Operators}}, now).Err)
		require.Nil(t, s.Apply(&WithActor{api.Actor{Account: account}, &DeleteKey{id}}, now).Err)
	}
	revoke(api.Operators, "of operators", start)
	revoke("1", "of another account", start)
	revoke("20", "oldest", start)
	var many Revocations
	for i := range maxOperatorRevocations {
		many = append(many, Revocation{Credential{recordKey, fmt.Sprintf("z%05d", i)}, 1, 1, true, start + 1000, "20"})
	}
	s.putRevocations(many)
	revoke("20", "newest", start+2000)
	for id, want := range map[string]int{"of operators": 1, "of another account": 1, "oldest": 0, "newest": 1} {
		require.Len(t, s.Revocations().of(Credential{recordKey, id}), want, id)
	}
	require.Len(t, s.Revocations(), maxAccountRevocations+2)
	require.Empty(t, s.Revocations().of(Credential{recordKey, "of operators"})[0].By)
}

func TestLevel3DiscardsTheOldestRevocationOfAnyAccount(t *testing.T) {
	list := Revocations{{Credential: Credential{recordKey, "of operators"}}}
	for i := range maxAllAccountRevocationsAtLevel3 + 1 {
		list = append(list, Revocation{Credential{recordKey, fmt.Sprint(i)}, 1, 1, true, int64(1 + i), fmt.Sprint(i % 100)})
	}
	list = trimRevocationsAtLevel3(list)
	require.Len(t, list, maxAllAccountRevocationsAtLevel3+1)
	require.Len(t, list.of(Credential{recordKey, "of operators"}), 1)
	require.Empty(t, list.of(Credential{recordKey, "0"}))
}

func TestLevel2RecordsNoRevocations(t *testing.T) {
	s := cluster(t)
	for _, c := range []Command{&RaiseLevel{api.Level2}, &PutKey{api.AccessKey{ID: "k", Secret: "s", Owner: api.Operators}}, &DeleteKey{"k"}} {
		require.Nil(t, s.Apply(c, start).Err)
	}
	require.Empty(t, s.Revocations())
	require.Equal(t, api.ErrUpgradePending, s.Apply(new(MergeRevocations), start).Err)
}
