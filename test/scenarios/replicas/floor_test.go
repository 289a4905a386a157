package replicas

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestFloorIsRecordedOnADiskWithoutAFreeByte(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		var o node.Options
		c := nodetest.Start(t, 1, func(options *node.Options) { o = *options })
		c.Stop(1)
		dir, err := datadir.Claim(o.FS, o.DataDir, datadir.Identity{Cluster: o.Cluster, Node: o.ID})
		require.NoError(t, err)
		id := dir.Identity()
		id.Level = api.FloorLevel - 1
		require.NoError(t, dir.Write(id))
		require.NoError(t, dir.Close())

		c.Machine(1).FillDisk()
		c.Restart(1)
		c.AwaitReady()
		id, err = datadir.Read(o.FS, o.DataDir)
		require.NoError(t, err)
		require.GreaterOrEqual(t, id.Level, api.Level(api.FloorLevel))
	})
}
