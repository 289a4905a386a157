package doctor

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestMissingProtectionsAreListed(t *testing.T) {
	zones := func(names ...string) func(*adminapi.State) {
		return func(s *adminapi.State) {
			for i, name := range names {
				s.Nodes = append(s.Nodes, adminapi.Node{ID: api.NodeID(i + 1), Zone: name})
			}
		}
	}
	upgrade := func(waits ...string) func(*adminapi.State) {
		return func(s *adminapi.State) {
			s.Upgrade = &adminapi.Upgrade{Level: api.FloorLevel, Newest: api.NewestLevel, Waits: waits}
		}
	}
	for name, row := range map[string]struct {
		change          func(*adminapi.State)
		what, means, do string // if what is empty, no notice is expected
	}{
		"upgrade": {upgrade(), "not finalized: the cluster uses feature level 9",
			"release 0.9.0. These features are not available until the upgrade is finalized: ", "cmq cluster version --finalize"},
		"an ignored filter": {func(s *adminapi.State) {
			s.Ineffective.Count = 1
			s.Ineffective.First = []adminapi.IneffectiveSetting{
				{Account: "1", Topic: "t", Name: "s", Flag: "key", Cause: "the topic filters by tags", Reset: "''"},
			}
		}, "--key has no effect, because the topic", "do not match this filter", "cmq subscription set t s --key=''"},
		"upgrade with a node down": {upgrade("node 3 cannot be reached: start it"), "not finalized", "",
			"Node 3 cannot be reached: start it. Then run: cmq cluster version --finalize"},

		"three zones":                  {change: zones("a", "b", "c")},
		"no zones":                     {change: zones("", "", "")},
		"one node has a zone":          {change: zones("a", "", "")},
		"the second node has no data":  {change: zones("a", "b", "c", "a")},
		"two zones":                    {zones("a", "b", "a"), "2 of 3 replicas are in zone a", "lose their majority", "at least three zones"},
		"one zone":                     {zones("a", "a", "a"), "3 of 3 replicas are in zone a", "lose their majority", "at least three zones"},
		"the third zone is not in use": {zones("a", "b", "b", "c"), "2 of 3 replicas are in zone b", "lose their majority", "cmq cluster plan"},
	} {
		t.Run(name, func(t *testing.T) {
			s := healthyState()
			row.change(s)
			require.Empty(t, Judge(Health{}, Health{}, s), "the exit code stays 0")
			list := unprotected([]*nodeStatus{{state: *s}, {state: *s}})
			if row.what == "" {
				require.Empty(t, list)
				return
			}
			requireOneFinding(t, list, Notice, row.what, row.means)
			require.Contains(t, list[0].Do, row.do)
		})
	}
}

func TestRefusedSecretFileIsAFinding(t *testing.T) {
	s := healthyState()
	s.Encryption = &adminapi.EncryptionStatus{RefusedReload: "Run cmq cluster reseal"}
	requireOneFinding(t, Judge(Health{}, Health{}, s), Warning, "Run cmq cluster reseal", "After a restart")
}

func TestEveryLevelNamesThePageWithItsFeatures(t *testing.T) {
	for level := api.ClusterLevel(api.FloorLevel + 1); level <= api.NewestLevel; level++ {
		page := regexp.MustCompile(`docs/\S+`).FindString(featuresOfLevel(level))
		require.FileExists(t, "../../../"+page, "level %d", level)
	}
}
