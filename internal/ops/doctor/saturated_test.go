package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestSaturatedLinkIsAFindingOnlyIfRequestsAreRefused(t *testing.T) {
	for _, refusing := range []bool{false, true} {
		s := &adminapi.State{
			Node: 3, Nodes: []adminapi.Node{{ID: 1, Saturated: true, Refusing: refusing}, {ID: 2}},
			Site: &adminapi.SiteHealth{Link: adminapi.LinkHealth{To: "south", Up: true, Saturated: true, Refusing: refusing}},
		}
		named, other := noticeSaturatedLinks([]*adminapi.State{s}), append(judgeNodes("node 3", s), judgeSite("node 3", s.Site)...)
		if refusing {
			named, other = other, named
		}
		require.Empty(t, other)
		require.Len(t, named, 2)
		require.Equal(t, "the link between nodes 1 and 3 is saturated", named[0].What)
		require.Contains(t, named[1].What, "the link to south is saturated")
	}
}
