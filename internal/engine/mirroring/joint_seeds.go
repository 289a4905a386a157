package mirroring

import (
	"math"
	"slices"

	"github.com/opencmq/cmq/internal/engine/seed"
)

// The seeds of queues that may share messages are read together, in the order of the log, so that the mirrors share
// these messages too. Only the reading and the requests are joint: each seed begins, fails and ends by itself.

// maxBacklogRatio is the largest ratio between the backlogs of seeds that are read together. A seed waits for the older
// messages of the others, so a lower ratio shortens the wait of a small queue. But each class of sizes has its own copy
// of a shared message.
const maxBacklogRatio = 16

// jointPart is a part that several seeds have read together.
type jointPart struct {
	*seed.JointPart
	members []seedRead // the seeds that have something in it
}

// holds reports whether a member's share of the part is still unsent.
func (p *jointPart) holds(w seedRead) bool { return w.stream.seeding == w.seeding && w.joint == p }

// isQueued reports whether some of the part waits for a request. p may be nil.
func (p *jointPart) isQueued() bool {
	return p != nil && slices.ContainsFunc(p.members, func(w seedRead) bool { return p.holds(w) && w.stream.queued })
}

// takeClassOfFirst removes the first of the queued seeds, together with all others that are read jointly and have
// backlogs of the same class. The largest backlog defines the first class, and the largest of the rest the next one.
func (sd *Sender) takeClassOfFirst(l *modeQueue) (class []seedRead) {
	l.seedReads = slices.DeleteFunc(l.seedReads, func(w seedRead) bool { return !sd.isCurrentSeed(w) })
	var lo, hi uint64 = math.MaxUint64, 0 // the class has the backlogs [lo, hi]
	for first := l.seedReads[0].seed.Unread(); first < lo; lo = hi / maxBacklogRatio {
		hi = 0
		for _, w := range l.seedReads {
			if w.seed.ReadsJointly() && w.seed.Unread() < lo {
				hi = max(hi, w.seed.Unread())
			}
		}
	}
	l.seedReads = slices.DeleteFunc(l.seedReads, func(w seedRead) bool {
		belongs := w.seed.ReadsJointly() && lo <= w.seed.Unread() && w.seed.Unread() <= hi
		if belongs {
			class = append(class, w)
		}
		return belongs
	})
	return class
}

// readJointPart is readSeeds for a first seed that is read jointly. It waits until the previous joint part is sent,
// because the seeds of that part are not queued until then, and the others would get ahead of them.
func (sd *Sender) readJointPart(l *modeQueue) {
	if l.joint.isQueued() {
		return
	}
	class := sd.takeClassOfFirst(l)
	seeds := make([]*seed.Seed, len(class))
	for i, w := range class {
		seeds[i] = w.seed
	}
	l.readingSeeds = true
	leadership, limit, part := sd.leadership, l.seedPartLimit(), new(jointPart)
	sd.cfg.Go(func() { part.JointPart = sd.cfg.Seeds.ReadJointPart(seeds, limit) }, func() {
		if sd.leadership != leadership {
			return
		}
		l.readingSeeds = false
		l.joint = part
		for i, w := range class {
			switch {
			case !sd.isCurrentSeed(w):
			case part.Parts[i] == nil:
				sd.queueSeedRead(w.stream)
			default:
				w.ready = part.Parts[i]
				w.joint = part
				part.members = append(part.members, w)
				sd.checkStream(w.stream)
			}
		}
		sd.sendAllDue()
	})
}

// packJointPart adds the joint part of a stream's seed to a request, with the shares of the other seeds that can be
// sent now. It reports whether there was room.
func (sd *Sender) packJointPart(s *stream, h *replicationRequest) bool {
	part := s.seeding.joint
	if !h.tryReserve(part.Cost, part.Slots) {
		return false
	}
	for _, w := range part.members {
		if part.holds(w) && (w.stream == s || sd.mayJoin(w.stream, h)) {
			sd.packSeed(w.stream, h)
		}
	}
	if l := &sd.leadership.queues[h.mode]; l.joint == part {
		l.joint = nil
	}
	return true
}
