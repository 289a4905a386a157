package pairing

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/local"
)

// replayingMetadata is the metadata of a starting node. Sync applies the rest of its log.
type replayingMetadata struct {
	local.Cache
	local.Client
	t         *testing.T
	state     *meta.State
	unapplied []meta.Command
}

func (m *replayingMetadata) apply(commands ...meta.Command) {
	for _, c := range commands {
		require.Nil(m.t, m.state.Apply(c, 1).Err)
	}
}

func (m *replayingMetadata) Table() *meta.Table { return m.state.Table() }

func (m *replayingMetadata) Sync(context.Context) error {
	m.apply(m.unapplied...)
	m.unapplied = nil
	return nil
}

func (m *replayingMetadata) Change(_ context.Context, c meta.Command) error {
	m.apply(c)
	return nil
}

func TestNodeWithoutSiteAddrRemovesItsAddressOnlyIfNotLinked(t *testing.T) {
	for _, linked := range []bool{false, true} {
		m, one := &replayingMetadata{t: t, state: meta.New()}, []api.NodeID{1}
		m.apply(&meta.Bootstrap{
			Cluster: 1, Nodes: []api.Node{{ID: 1}}, Sets: []api.Set{{Replicas: one}, {ID: 1, Replicas: one}},
			Key: api.AccessKey{ID: "first", Secret: "s", Owner: "1", Enabled: true}, MaxQueues: 1,
		}, &meta.RaiseLevel{Level: api.NewestLevel})
		m.apply(&meta.PutSites{Sites: api.Sites{Addrs: map[api.NodeID]string{1: "north:7674"}}})
		if linked {
			sites := *m.Table().Sites()
			sites.Other, sites.MetadataOwner = api.Site{Number: 2, Cluster: 2, Name: "south"}, 1
			m.unapplied = []meta.Command{&meta.PutSites{Sites: sites}}
		}
		node := &local.Node{ID: 1}
		metadata := local.NewMetadata(node, m, func() uint64 { return 1 }, nil)
		metadata.Client = m

		require.NoError(t, NewPair(Config{}, node, metadata, local.Secrets{}, nil).recordLinkAddr(t.Context()))
		_, kept := m.Table().Sites().Addrs[1]
		require.Equal(t, linked, kept)
	}
}
