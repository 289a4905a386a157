package doctor

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestLostSetSaysWhatWorksAndWhatWaits(t *testing.T) {
	found := judgeLostSets(&adminapi.State{LostSets: []adminapi.LostSet{
		{Set: 3, Nodes: []api.NodeID{4, 5}, AddsSpares: true},
		{Set: 4},
	}})
	require.Len(t, found, 2)
	require.Regexp(t, `set 3.*nodes 4, 5 do not answer.*standard queues accept`, fmt.Sprint(found[0]))
	require.Regexp(t, `set 4.*has no leader.*cmq queue move`, fmt.Sprint(found[1]))
}

func TestQueuesThatContinueElsewhereAreNotCalledUnavailable(t *testing.T) {
	s := &adminapi.State{LostSets: []adminapi.LostSet{{Set: 3, AddsSpares: true}}}
	require.Empty(t, judgeSet("", s, &adminapi.Set{Set: 3}, false), "judgeLostSets reports it")
	require.Contains(t, fmt.Sprint(judgeSet("", s, &adminapi.Set{Set: 4}, false)), "The queues and topics")
}

func TestOperatorIsNotToldToWaitForTheRepairOfALostSet(t *testing.T) {
	s, empty := &adminapi.State{LostSets: []adminapi.LostSet{{Set: 3}}}, &adminapi.Repair{Vote: true, End: true}
	require.NotContains(t, fmt.Sprint(judgeSet("", s, &adminapi.Set{Set: 3, Repair: empty}, false)), "Wait")
	require.Contains(t, fmt.Sprint(judgeSet("", s, &adminapi.Set{Set: 4, Repair: empty}, false)), "Wait")
}
