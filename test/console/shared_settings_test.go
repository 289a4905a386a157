//go:build integration

package console_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/node"
)

func TestPageForANewNodeHasTheSettingsAndFiles(t *testing.T) {
	s := open(t, func(o *node.Options) {
		o.SharedSettings = func() []drift.Setting {
			return []drift.Setting{{Name: "push.allow", Value: "10.0.0.0/8"}, {Name: "tls.client_ca_file", Value: "/ca.pem", Step: "copy /ca.pem"}}
		}
	}).signInWithBothKeys()
	page := s.page("cluster/add?node=2&peer=10.0.0.2:7672")
	require.Contains(t, page, "10.0.0.0/8")
	require.Contains(t, page, "tls.client_ca_file: copy /ca.pem")
}

func TestClusterPageShowsSettingsThatDiffer(t *testing.T) {
	allow := func(value string) func() []drift.Setting {
		return func() []drift.Setting {
			return []drift.Setting{{Name: "push.allow", Value: value, Digest: "of " + value, Impact: adminapi.ImpactMessages}}
		}
	}
	s := open(t, func(o *node.Options) { o.SharedSettings = allow("10.0.0.0/8") }).signInWithBothKeys()
	s.cluster.StartNode(2, []api.NodeID{1, 2}, func(o *node.Options) { o.Join, o.SharedSettings = true, allow("") })
	s.awaitText("cluster", `10.0.0.0/8&#34; on node 1; not set on node 2`)
}

func TestClusterPageShowsWhatDoctorFindsByComparingNodes(t *testing.T) {
	s := open(t).signInWithBothKeys()
	s.cluster.StartNode(2, []api.NodeID{1, 2}, func(o *node.Options) { o.Join, o.Version = true, "other" })
	s.awaitText("cluster", "nodes run different versions: other on node 2; test on node 1")
}

func TestPagesWarnOfEncryptionThatANodeLacks(t *testing.T) {
	t.Parallel()
	for value, warns := range map[string]bool{"off": true, "on": false} {
		s := open(t, func(o *node.Options) {
			o.SharedSettings = func() []drift.Setting {
				return []drift.Setting{{Name: drift.StorageEncryption, Value: value, Public: true}}
			}
		}).signInWithBothKeys()
		s.postAccepted("new-queue", "name", "plain")
		require.NotContains(t, s.page("cluster")+s.page("queue/plain"), "ask for encryption")
		s.postAccepted("new-queue", "name", "cards", "awsAttributes", "SqsManagedSseEnabled=true")
		s.postAccepted("topics", "name", "news")
		s.confirm("", "topic/news/settings", "awsAttributes", "KmsMasterKeyId=alias/a")
		for page, text := range map[string]string{
			"cluster":     "the files of node 1 are not encrypted, but queues or topics ask for encryption: cards, news",
			"queue/cards": "do not report one: node 1", "topic/news": "do not report one: node 1",
		} {
			require.Equal(t, warns, strings.Contains(s.page(page), text), "%s with encryption %s", page, value)
		}
	}
}
