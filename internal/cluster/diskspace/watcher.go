// Package diskspace watches the free space of a node's data directory. A Watcher compares it with the watermarks, and forecasts when
// the disk will be full. Package node runs the Watcher and passes its level to the replicas, which reject sends on a full disk.
package diskspace

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// CheckInterval is how often the free space is checked. A fast disk can use up a small reserve sooner, so replicas also
// call Check as they write.
const CheckInterval = time.Second

// Config is what a Watcher needs.
type Config struct {
	FS         vfs.FS
	DataDir    string
	Watermarks datadir.Thresholds
	// MonitorInterval is the time between two samples of the node's metrics. The forecast's samples are a multiple of it apart.
	MonitorInterval time.Duration
	Clock           clock.Clock
	Logger          *slog.Logger
}

// Watcher tracks how full the disk of the data directory is. It is safe for concurrent use.
type Watcher struct {
	cfg      Config
	free     atomic.Uint64        // bytes, at the last check
	level    atomic.Int32         // a set.Space, at the last check
	room     atomic.Pointer[Room] // at the last check
	forecast diskForecast
}

// Room is the free space of a disk, divided at the soft watermark.
type Room struct {
	Usable uint64 // see UsableBytes
	Soft   uint64
}

// New returns a Watcher. It reports a disk with room until Run has checked the disk.
func New(cfg Config) *Watcher {
	return &Watcher{cfg: cfg, forecast: diskForecast{every: forecastSampleIntervals * cfg.MonitorInterval}}
}

// Level returns how full the disk was at the last check.
func (w *Watcher) Level() set.Space { return set.Space(w.level.Load()) }

// HasRoom reports whether the free space was above the soft watermark at the last check.
func (w *Watcher) HasRoom() bool { return w.Level() == set.SpaceOK }

// FreeBytes returns the free space at the last check.
func (w *Watcher) FreeBytes() uint64 { return w.free.Load() }

// LastRoom returns the room at the last check. It is unlimited until a check has succeeded.
func (w *Watcher) LastRoom() Room {
	if room := w.room.Load(); room != nil {
		return *room
	}
	return Room{Usable: math.MaxInt64, Soft: math.MaxInt32}
}

// HasForecast reports whether there are enough samples to forecast when the disk will be full.
func (w *Watcher) HasForecast() bool { return w.forecast.known() }

// Run checks the disk until ctx ends, and calls report with the result of every check. usable is what a new file can take.
func (w *Watcher) Run(ctx context.Context, report func(level set.Space, usable uint64)) {
	ticker := clock.NewAlignedTicker(w.cfg.Clock, CheckInterval)
	defer ticker.Stop()
	last := set.SpaceOK
	for {
		space, err := w.cfg.FS.Space(w.cfg.DataDir)
		level := spaceLevel(w.cfg.Watermarks, space)
		switch {
		case err != nil:
			w.cfg.Logger.Error("the free space of the data directory cannot be determined", "error", err)
			level = last
		case level > last:
			w.cfg.Logger.Warn("the disk is full: each replica set continues without this node while most of its nodes have free space; otherwise "+
				"sends are refused", "free", space.Free, "free_inodes", space.FreeInodes, "hard", level == set.SpaceHard)
		case level == set.SpaceOK && last != set.SpaceOK:
			w.cfg.Logger.Info("the disk has enough free space again", "free", space.Free)
		}
		last = level
		w.free.Store(space.Free)
		if err == nil {
			w.forecast.record(w.cfg.Clock.Now(), space.Free)
			w.room.Store(new(w.roomOf(space)))
		}
		w.level.Store(int32(level))
		report(level, usableBytes(space))
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// Check returns what Run would report now. If the free space cannot be read, it returns the level of the last check.
func (w *Watcher) Check() (level set.Space, usable uint64) {
	space, err := w.cfg.FS.Space(w.cfg.DataDir)
	if err != nil {
		return w.Level(), 0
	}
	return spaceLevel(w.cfg.Watermarks, space), usableBytes(space)
}

// minInodes is the number of free inodes below which a new log segment could leave none for a snapshot.
const minInodes = 8

func usableBytes(s vfs.Space) uint64 {
	if s.Inodes > 0 && s.FreeInodes < minInodes {
		return 0
	}
	return s.Free
}

// spaceLevel compares the free space with the soft and hard watermarks.
func spaceLevel(watermarks datadir.Thresholds, s vfs.Space) set.Space {
	switch watermarks.Fullness(s) {
	case datadir.HardFull:
		return set.SpaceHard
	case datadir.SoftFull:
		return set.SpaceSoft
	}
	return set.SpaceOK
}

// State describes the disk for operators. It reads the current free space.
func (w *Watcher) State() adminapi.Disk {
	d := adminapi.Disk{Dir: w.cfg.DataDir, SoftInodes: datadir.SoftInodes, HardInodes: datadir.HardInodes}
	space, err := w.cfg.FS.Space(w.cfg.DataDir)
	if err != nil {
		d.Error = err.Error()
		return d
	}
	d.FileSystem = space.FileSystem
	watermarks := w.cfg.Watermarks.For(space.Total)
	d.Total, d.Free, d.Soft, d.Hard = space.Total, space.Free, watermarks.Soft, watermarks.Hard
	d.Inodes, d.FreeInodes, d.FullIn = space.Inodes, space.FreeInodes, w.forecast.fullIn(watermarks.Soft)
	return d
}

// UsableBytes returns how many more bytes the disk can take before it counts as full.
func (w *Watcher) UsableBytes() uint64 {
	space, err := w.cfg.FS.Space(w.cfg.DataDir)
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		return math.MaxInt64
	case err != nil:
		return 0
	}
	return w.roomOf(space).Usable
}

func (w *Watcher) roomOf(space vfs.Space) Room {
	room := Room{Soft: w.cfg.Watermarks.For(space.Total).Soft}
	if w.cfg.Watermarks.Fullness(space) == datadir.NotFull {
		room.Usable = space.Free - room.Soft
	}
	return room
}
