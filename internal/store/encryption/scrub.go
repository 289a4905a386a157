package encryption

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/cryptfs"
)

// defaultScrubPause equals the default pause between two scrubs of a replica.
const defaultScrubPause = 10 * time.Minute

// headerDamage counts the damaged headers that were found since the node started.
type headerDamage struct {
	mu         sync.Mutex
	count      int
	unrepaired map[string]bool // by file; these are found again whenever the file is opened
}

// add records an attempt to repair a header, and reports whether its result has not been logged yet.
func (d *headerDamage) add(name string, repaired bool) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	known := d.unrepaired[name]
	if !known {
		d.count++
	}
	if repaired {
		delete(d.unrepaired, name)
		return true
	}
	d.unrepaired[name] = true
	return !known
}

func (d *headerDamage) total() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.count
}

// reportDamage is cryptfs.Config.OnDamage.
func (m *Manager) reportDamage(name string, err error) {
	isNews := m.damage.add(name, err == nil)
	switch {
	case !isNews:
	case err == nil:
		m.cfg.Logger.Warn("the encryption header of a file was damaged, and has been repaired", "file", name)
	case errors.Is(err, cryptfs.ErrHeaderLost):
		m.cfg.Logger.Error("a file is damaged", "file", name, "why", err)
	default:
		m.cfg.Logger.Error("the damaged encryption header of a file cannot be repaired yet", "file", name, "error", err)
	}
}

// Scrub checks and repairs the headers of all files after each pause, until ctx ends. It also reaches the files that
// no replica scrubs, such as the history. The first survey of Run checks the headers when the node starts.
func (m *Manager) Scrub(ctx context.Context, pause time.Duration) {
	include := holdsData(m.cfg.Disk, m.cfg.Dir)
	for clock.Sleep(ctx, m.cfg.Clock, cmp.Or(pause, defaultScrubPause)) == nil {
		entries, err := m.fs.ReadDir(m.cfg.Dir)
		if err != nil {
			m.cfg.Logger.Warn("the encryption headers cannot be checked; retrying later", "error", err)
		}
		for _, entry := range entries {
			if ctx.Err() == nil && include(entry) {
				cryptfs.CheckHeaders(m.fs, filepath.Join(m.cfg.Dir, entry)) // reportDamage gets the results
			}
		}
	}
}
