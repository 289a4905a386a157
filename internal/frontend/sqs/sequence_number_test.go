package sqs

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestFormsOfSequenceNumbersNeverChange(t *testing.T) {
	a := arrival{id: api.NewMsgID(1, 9, 2), shard: 3, order: api.OrderOf(1798700000000, 7)}
	require.Equal(t, "4674071472537600003854397910", a.shortNumber(4))
	require.Equal(t, "239167671791413343907947633472394268674", a.longNumber())
}

func TestShortNumbersOfOneOrderDifferAndStayBelowTheNext(t *testing.T) {
	for _, shards := range []uint8{1, 3, api.MaxShards} {
		for _, order := range []uint64{1, math.MaxUint64 - 1} {
			next, seen := arrival{order: order + 1}.shortNumber(shards), map[string]bool{}
			for i := range 1800 {
				id := api.NewMsgID(api.MaxSetID, uint64(i/2), uint16(i%2))
				for shard := shards - min(shards, 2); shard < shards; shard++ {
					number := arrival{id: id, shard: shard, order: order}.shortNumber(shards)
					require.Len(t, number, 28)
					require.Less(t, number, next)
					require.False(t, seen[number])
					seen[number] = true
				}
			}
		}
	}
}
