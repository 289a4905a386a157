package drift

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestReplacementOfNodeOneByNodeTwo(t *testing.T) {
	for name, c := range map[string]struct {
		values  []string // of push.allow on the nodes 1, 2 and so on
		refused bool
	}{
		"only the old node lacks the value": {[]string{"", "a", "a"}, false},
		"only the old node has the value":   {[]string{"a", "", ""}, true},
		"the old node has another value":    {[]string{"b", "a", "a"}, true},
		"only the new node has the value":   {[]string{"", "a", ""}, true},
		"no other node stays":               {[]string{"", "a"}, true},
	} {
		var site Site
		for i, value := range c.values {
			setting := Setting{Name: "push.allow", Value: value, Digest: "of " + value, Impact: adminapi.ImpactMessages}
			site.Nodes = append(site.Nodes, Node{ID: api.NodeID(i + 1), Settings: []Setting{setting}})
		}
		require.Equal(t, c.refused, len(AgainstNode(site, 2, 1)) > 0, name)
	}
}
