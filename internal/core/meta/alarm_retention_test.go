package meta

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestFlappingRulesDeleteOnlyTheEventsOfTheLargestAccount(t *testing.T) {
	s := cluster(t)
	require.Nil(t, s.Apply(&RaiseLevel{featureAccountAdminInMetadata}, start).Err)
	fire := func(owner string, n int) map[string]int {
		list := slices.Repeat([]api.Alarm{{Rule: api.OwnedName(owner, "r")}}, n)
		require.Nil(t, s.Apply(&UpdateAlarms{After: s.LastAlarmEvent(), Fire: list}, start).Err)
		kept := map[string]int{}
		for e := range s.AlarmEvents(0, s.LastAlarmEvent()) {
			kept[api.OwnerOfName(e.Alarm.Rule)]++
		}
		return kept
	}
	deleted := func(owner string) int { return s.DeletedAlarmEvents(owner, 0, s.LastAlarmEvent()) }
	const limit = api.MaxAlarmEvents
	fire("20", 100)
	fire("", 3)
	fire("30", 5)
	require.Equal(t, map[string]int{"": 3, "20": limit - 5, "30": 5}, fire("20", limit))
	require.Equal(t, []int{0, 105, 0, 0}, []int{deleted(""), deleted("20"), deleted("30"), deleted("40")})

	require.Equal(t, map[string]int{"": 3, "20": limit / 2, "30": limit / 2}, fire("30", limit))
	require.Equal(t, map[string]int{"": limit, "20": limit / 2, "30": limit / 2}, fire("", limit))
	require.Positive(t, deleted(""))
	require.EqualValues(t, 108+3*limit, s.LastAlarmEvent())

	restored, err := DecodeState(s.Encode())
	require.NoError(t, err)
	require.Equal(t, s.Digest(), restored.Digest())
}
