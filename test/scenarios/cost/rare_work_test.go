//go:build integration

package cost

import (
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/route"
	"github.com/opencmq/cmq/internal/store/snapshotfile"
	"github.com/opencmq/cmq/test/support/goal"
)

// maxRareWork limits the bytes per resource of the rare work in up to three minutes.
const maxRareWork = 64 << 10

// rareWork counts the only two kinds of idle work that may grow with the resources: snapshots, and renewals of the
// subscriptions' watches.
type rareWork struct{ events atomic.Int64 }

// observe is a nodetest.Option. It must follow the option that chooses the disk.
func (w *rareWork) observe(o *node.Options) {
	o.FS = snapshotCounter{o.FS, &w.events}
	o.TestServer.InterceptSets = func(sets route.Local) route.Local { return watchCounter{sets, &w.events} }
}

type snapshotCounter struct {
	vfs.FS
	count *atomic.Int64
}

func (c snapshotCounter) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	if flag&os.O_CREATE != 0 && strings.Contains(name, snapshotfile.Suffix) {
		c.count.Add(1)
	}
	return c.FS.OpenFile(name, flag, perm)
}

type watchCounter struct {
	route.Local
	count *atomic.Int64
}

func (c watchCounter) Start(set api.SetID, req api.Request, done func(*api.Reply, error)) api.Pending {
	if req.Call.Kind() == api.KindWatch {
		c.count.Add(1)
	}
	return c.Local.Start(set, req, done)
}

// recurringWork returns the mean work of a period, each second of which begins with a change. A second with rare work
// counts as the same second of the other periods, and maxRareWork limits the difference. So every byte is accounted for.
func (w *rareWork) recurringWork(t *testing.T, resources, periods, seconds int, change func(i int)) uint64 {
	ordinary := make([]struct{ work, samples int }, seconds)
	var total, recurring, rareSeconds int
	for i := range periods * seconds {
		before := w.events.Load()
		work := int(allocatedBy(func() {
			change(i)
			synctest.Sleep(time.Second)
		}))
		total += work
		if w.events.Load() != before {
			rareSeconds++
			continue
		}
		ordinary[i%seconds].work += work
		ordinary[i%seconds].samples++
	}
	require.Less(t, rareSeconds, periods*seconds/2, "snapshots and renewals must be rare")
	for _, second := range ordinary {
		recurring += second.work / max(second.samples, 1)
	}
	rare := (total - periods*recurring) / resources
	t.Logf("rare work in %d seconds: %d bytes for each of %d resources", rareSeconds, rare, resources)
	goal.AtMost(t, "bytes of rare work for each resource", rare, maxRareWork)
	return uint64(recurring)
}
