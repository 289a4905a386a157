package datadir

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/test/golden"
)

func TestBytes(t *testing.T) {
	for level := api.Level(api.FirstLevel); level <= api.NewestLevel; level++ {
		fsys := memory()
		c := claim(t, fsys)
		require.NoError(t, c.Write(Identity{
			Cluster: "cmq", Node: 3, Level: level, Release: level.Release(), ID: 1, Stamp: 2, Directory: 4, Promised: 5, Sets: []HeldReplica{{Set: 6, Replicas: []api.NodeID{7, 8}}},
			Former: []FormerCluster{{ID: 9, Ends: []LogEnd{{Set: 10, Index: 11, Term: 12}}}}, Recovering: true,
		}))
		require.NoError(t, c.Close())
		p, err := vfs.ReadFile(fsys, "/data/"+IdentityName)
		require.NoError(t, err)
		golden.Bytes(t, "identity of a directory", level, p)
	}
	golden.JSON(t, "fields of the identity of a directory", api.Level3, new(Identity))
}
