package sim

// In some seeds, several queues of one set have no consumers until the final drain. Their messages fill the segments
// together, so the replicas sort those segments while the faults strike.

// backlogQueues is the number of such queues. They need most of the set's bytes, or compaction rewrites the segments
// first.
const backlogQueues = 6

// forBacklogs chooses the knobs with which live messages fill most of each segment.
func (k *knobs) forBacklogs() {
	k.backlogs = true
	k.deletesMost = false
	k.maxBody = 3000
	k.segmentSize = 64 << 10
	k.snapshotBytes = min(k.snapshotBytes, 16<<10)
}

func (w *world) makeBacklogs() {
	if !w.knobs.backlogs {
		return
	}
	for i := range backlogQueues {
		q := w.addQueue(sprint("backlog ", i), 1)
		q.noConsumers = true
		q.backlog = true
	}
}

// bodySize draws the size of the actor's next message. Beside backlogs, the messages of other queues are small.
func (a *actor) bodySize() int {
	limit := a.w.knobs.maxBody
	size := a.rng.IntN(limit)
	switch {
	case !a.w.knobs.backlogs:
		return size
	case a.q != nil && a.q.backlog:
		return limit - size/4
	}
	return size / 30
}

// noticeSorting counts the jobs that have sorted segments.
func (p *replica) noticeSorting() {
	if sorted := p.r.Status(p.node.now()).Sort.Sorted; sorted > p.sorted {
		p.sorted = sorted
		p.node.w.stats.hit("backlogs sorted")
		p.node.hitIfCrowded("backlogs sorted")
	}
}
