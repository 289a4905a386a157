package meta

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func deletionBy(account, key string, at int64) Revocation {
	return Revocation{Credential: Credential{recordKey, key}, Cluster: 1, Count: 1, Deleted: true, Time: at, By: account}
}

func TestOtherAccountsDoNotDisplaceTheRevocationsOfAnAccount(t *testing.T) {
	s := audited(t, api.NewestLevel)
	list := Revocations{deletionBy("quiet", "", 1)}
	for i := range maxAllAccountRevocationsAtLevel3 {
		list = append(list, deletionBy(fmt.Sprint(i/maxAccountRevocations), fmt.Sprintf("%05d", i), 2))
	}
	s.putRevocations(list)
	require.Len(t, s.Revocations().of(list[0].Credential), 1)

	s.sites.Other.Number, s.sites.PeerLevel = 2, api.Level3
	s.putRevocations(nil)
	require.Empty(t, s.Revocations().of(list[0].Credential), "a cluster discards the same records as a linked site at level 3")
}

// Random lists exceed a small total. An account keeps its newest records up to an equal share, and the order of merges does not matter.
func TestAccountsShareTheTotalOfRevocationsFairly(t *testing.T) {
	const total, accounts = 20, 5
	union := func(a, b Revocations) Revocations {
		return slices.Compact(slices.SortedFunc(slices.Values(slices.Concat(a, b)), compareRevocations))
	}
	trim := func(list Revocations) Revocations { return trimRevocations(slices.Clone(list), total) }
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		var sites [2]Revocations
		for i := range 40 {
			at := &sites[random.IntN(2)]
			*at = append(*at, deletionBy(fmt.Sprint(random.IntN(1+random.IntN(accounts))), fmt.Sprintf("%02d", i), random.Int64N(10)))
		}
		all := union(sites[0], sites[1])
		kept := trim(all)
		require.Len(t, kept, total)
		require.Equal(t, kept, trim(union(trim(sites[0]), trim(sites[1]))), "seed %d", seed)
		require.Equal(t, kept, trim(union(kept, trim(sites[1]))), "seed %d", seed)
		rank := map[string]int{}
		for _, r := range slices.SortedFunc(slices.Values(all), newestFirst) {
			rank[r.By]++
			require.True(t, rank[r.By] > total/accounts || slices.Contains(kept, r), "seed %d: %v is discarded", seed, r)
		}
	}
}
