package frontend

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestCheckBatch(t *testing.T) {
	limits := &api.Limits{BatchBytes: 6, MaxMsgSize: api.Range{Max: 4}}
	for name, row := range map[string]struct {
		sizes []int
		total int
		err   error
	}{
		"at every limit":                    {[]int{4, 1, 1}, 6, nil},
		"no body":                           {nil, 0, api.ErrParameterBatch("msgBody")},
		"the count comes before the bodies": {[]int{0, 1, 1, 1}, 0, api.ErrParameterBatch("msgBody")},
		"the first invalid body is empty":   {[]int{1, 0, 5}, 0, api.ErrBodyEmpty},
		"a body comes before the total":     {[]int{4, 4, 5}, 0, &api.SizeError{Size: 5, Limit: 4}},
		"too many bytes":                    {[]int{4, 3}, 0, api.ErrBatchSize},
	} {
		var bodies [][]byte
		for _, size := range row.sizes {
			bodies = append(bodies, make([]byte, size))
		}
		total, err := CheckBatch(limits, bodies, 3)
		require.Equal(t, row.err, err, name)
		require.Equal(t, row.total, total, name)
	}
}

func TestReadDelay(t *testing.T) {
	limits := &api.Limits{DelaySeconds: api.Range{Max: 60}}
	delay, refusal := ReadDelay(limits, 60)
	require.Nil(t, refusal)
	require.Equal(t, time.Minute, delay)
	for _, seconds := range []int64{-1, 61, math.MaxInt64} {
		_, refusal := ReadDelay(limits, seconds)
		require.Equal(t, api.ErrDelayRange, refusal, seconds)
	}
}

func TestValidMessageIsCheckedWithoutAllocation(t *testing.T) {
	limits, bodies := api.DefaultLimits(), [][]byte{[]byte("a"), []byte("b")}
	require.Zero(t, testing.AllocsPerRun(100, func() {
		_, err := CheckBatch(&limits, bodies, limits.BatchEntries)
		_, badDelay := ReadDelay(&limits, 1)
		_, badHeaders := new(Backend).ReadAttributes(&limits, new(FieldLists), bodies)
		if err != nil || badDelay != nil || badHeaders != nil {
			t.Fail()
		}
	}))
}
