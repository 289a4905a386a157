package server

import (
	"context"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
)

func (h *placementHandlers) listRelocations(ctx context.Context, _ url.Values) (adminapi.Relocations, error) {
	table := h.Meta.Table()
	var shards []api.Shard
	for _, relocation := range table.Relocations() {
		shards = slices.Concat(shards, relocation.From, relocation.To)
	}
	now, past := h.fetchInventory(ctx, table, setsOf(shards)), &inventory{table: table}
	list := adminapi.Relocations{UnderWay: []adminapi.Relocation{}, Over: []adminapi.Relocation{}}
	for _, relocation := range table.Relocations() {
		shown := now.relocation(relocation)
		h.addCopied(ctx, &shown)
		list.UnderWay = append(list.UnderWay, shown)
	}
	for _, relocation := range slices.Backward(table.EndedRelocations()) {
		list.Over = append(list.Over, past.relocation(relocation))
	}
	return list, nil
}

// relocationPollTimeout is how long one request waits for a relocation to end before it returns the progress.
const relocationPollTimeout = time.Second

func (h *placementHandlers) awaitRelocation(ctx context.Context, query url.Values) (adminapi.Relocation, error) {
	id, _ := strconv.ParseUint(query.Get("id"), 10, 64) // a parse error gives 0, which matches no relocation
	epoch, _ := strconv.ParseUint(query.Get("epoch"), 10, 64)
	waiting, cancel := clock.WithTimeout(ctx, h.Clock, relocationPollTimeout)
	defer cancel()
	for {
		changed, table := h.Meta.Changed(), h.Meta.Table()
		r := findRelocation(table, api.QueueID(id), epoch)
		switch {
		case r == nil:
			return adminapi.Relocation{}, adminapi.Errorf(adminapi.CodeNotFound, "no such relocation (move, split or merge) is in progress or has ended recently")
		case r.Stage >= api.Finished:
			return (&inventory{table: table}).relocation(r), nil
		case waiting.Err() != nil:
			shown := h.fetchInventory(ctx, table, setsOf(r.From, r.To)).relocation(r)
			h.addCopied(ctx, &shown)
			return shown, nil
		}
		clock.Wait(waiting, h.Clock, relocationPollTimeout, changed)
	}
}

// findRelocation finds a relocation that is in progress or in the recent history, or returns nil.
func findRelocation(table *meta.Table, id api.QueueID, epoch uint64) *api.Relocation {
	for _, r := range slices.Concat(table.Relocations(), table.EndedRelocations()) {
		if r.QueueID == id && r.Epoch == epoch {
			return r
		}
	}
	return nil
}

// slowRelocations lists the relocations that have been in progress for more than a minute, with what they are waiting for. Most
// relocations take milliseconds.
func (h *placementHandlers) slowRelocations(ctx context.Context, now time.Time) (list []adminapi.Relocation) {
	table := h.Meta.Table()
	var slow []*api.Relocation
	var shards []api.Shard
	for _, r := range table.Relocations() {
		if now.Sub(time.UnixMilli(r.Began)) > time.Minute {
			slow, shards = append(slow, r), slices.Concat(shards, r.From, r.To)
		}
	}
	sets := h.fetchInventory(ctx, table, setsOf(shards))
	for _, r := range slow {
		list = append(list, sets.relocation(r))
	}
	return list
}

// copyProgressTimeout limits the wait for another node's copy progress.
const copyProgressTimeout = time.Second

// addCopied fills in the progress of a relocation by copying, from the node that executes it. If that node does not respond, r is unchanged.
func (h *placementHandlers) addCopied(ctx context.Context, r *adminapi.Relocation) {
	if r == nil || !r.Copies() || r.From[0].Leader == 0 {
		return
	}
	executor := r.From[0].Leader
	if executor == h.ID {
		r.Copied = h.CopiedBytes()[r.ID]
		return
	}
	ctx, cancel := clock.WithTimeout(ctx, h.Clock, copyProgressTimeout)
	defer cancel()
	if bytes, err := adminapi.GetCopyProgress.Call(ctx, h.peerClient(executor), nil); err == nil {
		r.Copied = bytes[r.ID]
	}
}

func (h *placementHandlers) copyProgress(context.Context, url.Values) (map[api.QueueID]uint64, error) {
	return h.CopiedBytes(), nil
}
