package set

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// Now is one reading of the driver's clocks.
type Now = clock.Reading

// maxSlew is the maximum rate, in parts per million, at which cluster time deviates from the leader's monotonic clock while it
// converges to the median wall clock. At 500 ppm a lock of 30 s ends at most 15 ms early. A leader that corrected faster, or started
// ahead of its predecessor, would deliver messages that are still locked.
const maxSlew = 500

// clusterTime is one replica's estimate of cluster time.
//
// The leader advances cluster time with its monotonic clock, slewed towards the median of the replicas' wall clocks. A follower
// stores the last value that it received, with its own monotonic clock at that moment. Messages take time to arrive, so a follower's
// estimate can be late but never early.
//
// A replica is warm once it has received the time from a leader, or has been leader, in this process. It becomes cold again when it
// gets entries from a leader whose time it never received. A cold replica that becomes leader uses the time of a warm peer that has
// all its entries. Otherwise it uses the wall clocks of a quorum minus wallOffset, or an earlier time that it or a peer remembers.
// Either way it never starts ahead of the leader that wrote the last entry, unless the wall clocks have jumped since or disagree.
type clusterTime struct {
	warm  bool
	base  time.Duration // cluster time since the Unix epoch, at mono
	mono  time.Duration
	slew  int64  // parts per million
	term  uint64 // term of the leader that base came from, which may be this replica
	peers map[api.NodeID]peerClock

	wallOffset int64 // the wall clocks minus cluster time at the last entry, in ms; see WallOffsetKeeper

	ahead    int64         // offset of the wall clocks from cluster time, in ms; steering subtracts it
	offSince time.Duration // since when the wall clocks have been off by jumpThreshold; 0 if they are not
}

// The wall clocks count as having jumped when they are off by jumpThreshold for jumpDuration, for example after a machine was
// suspended or its clock was corrected. Cluster time is not affected. Only the times shown to users jump with the wall clocks.
const (
	jumpThreshold = time.Second
	jumpDuration  = 10 * time.Second
)

// peerClock holds the clock readings in a peer's latest message.
type peerClock struct {
	mono time.Duration // local monotonic time at arrival
	wall int64
	time int64 // 0 if the sender was cold

	caughtUp bool // the peer has the new leader's whole log, so its time is not that of an older leader
}

func millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

// at returns the estimate in milliseconds, or 0 if the replica is cold.
func (c *clusterTime) at(now Now) int64 {
	if !c.warm {
		return 0
	}
	return c.exact(now).Milliseconds()
}

func (c *clusterTime) exact(now Now) time.Duration {
	elapsed := max(now.Mono-c.mono, 0)
	return c.base + elapsed + elapsed/1_000_000*time.Duration(c.slew)
}

// adoptLeaderTime adopts the time sent by the leader of a term. Values from leaders of earlier terms are ignored.
func (c *clusterTime) adoptLeaderTime(ms int64, term uint64, now Now) {
	if term >= c.term {
		c.warm, c.base, c.mono, c.slew, c.term = true, millis(ms), now.Mono, 0, term
	}
}

// hasNewerThan reports whether the leader of the term has already sent a later time.
func (c *clusterTime) hasNewerThan(ms int64, term uint64) bool {
	return c.warm && c.term == term && c.base > millis(ms)
}

// invalidate makes the replica cold if it has entries of a term whose leader's time it never received. Its estimate may be ahead of
// that leader's time.
func (c *clusterTime) invalidate(term uint64) {
	if c.term < term {
		c.warm = false
	}
}

func (c *clusterTime) recordPeer(id api.NodeID, m *Message, now Now) {
	if c.peers == nil {
		c.peers = make(map[api.NodeID]peerClock)
	}
	p := peerClock{mono: now.Mono, wall: m.Wall}
	if m.Warm {
		p.time = m.Time
	}
	c.peers[id] = p
}

func (c *clusterTime) markCaughtUp(id api.NodeID, caughtUp bool) {
	if p, ok := c.peers[id]; ok {
		p.caughtUp = caughtUp
		c.peers[id] = p
	}
}

// start sets the time at which the leader of a new term starts. floor is the time of the newest applied batch. start returns false
// while a cold leader has not yet received messages from a quorum of the voters.
func (c *clusterTime) start(now Now, term uint64, self api.NodeID, voters []uint64, floor int64) bool {
	if !c.warm && !c.warmUp(now, self, voters) {
		return false
	}
	at := max(c.exact(now), millis(floor))
	c.base, c.mono, c.term = at, now.Mono, term
	return true
}

func (c *clusterTime) warmUp(now Now, self api.NodeID, voters []uint64) bool {
	walls := []int64{now.Wall}
	var current, outdated int64 // the best times from the last leader, and from what may be an older leader
	for _, v := range voters {
		p, ok := c.peers[api.NodeID(v)]
		if api.NodeID(v) == self || !ok {
			continue
		}
		elapsed := (now.Mono - p.mono).Milliseconds()
		walls = append(walls, p.wall+elapsed)
		switch {
		case p.time == 0:
		case p.caughtUp:
			current = max(current, p.time+elapsed)
		default:
			outdated = max(outdated, p.time+elapsed)
		}
	}
	if len(walls) <= len(voters)/2 {
		return false
	}
	if outdated == 0 && c.base != 0 { // this replica was invalidated
		outdated = c.exact(now).Milliseconds()
	}
	best := lowerMedian(walls) - c.wallOffset
	switch {
	case current != 0:
		best = current
	case outdated != 0: // it is early by the delay of a message, whereas wall clocks may be hours ahead
		best = min(best, outdated)
	}
	c.warm, c.base, c.mono = true, millis(best), now.Mono
	return true
}

func lowerMedian(values []int64) int64 {
	slices.Sort(values)
	return values[(len(values)-1)/2]
}

// medianWall returns the median of the local wall clock and those that peers have reported recently.
func (c *clusterTime) medianWall(now Now) int64 {
	walls := append(make([]int64, 0, 8), now.Wall)
	for _, p := range c.peers {
		if age := now.Mono - p.mono; age < 10*time.Second {
			walls = append(walls, p.wall+age.Milliseconds())
		}
	}
	return lowerMedian(walls)
}

// behindMajority returns by how many milliseconds the times that users see are behind the wall clocks of a majority of
// the voters that includes this replica. Delayed messages only lower the result. It is 0 for a single voter.
func (c *clusterTime) behindMajority(now Now, self api.NodeID, voters []uint64) int64 {
	walls := []int64{now.Wall}
	for _, v := range voters {
		if p, ok := c.peers[api.NodeID(v)]; ok && api.NodeID(v) != self {
			walls = append(walls, min(p.wall+(now.Mono-p.mono).Milliseconds(), now.Wall))
		}
	}
	majority := max(len(voters)/2+1, 2)
	if len(walls) < majority {
		return 0
	}
	slices.Sort(walls)
	return walls[len(walls)-majority] - c.ahead - c.at(now)
}

// steer chooses the slew until the next call, towards the median of the recently reported wall clocks. If the wall clocks have
// jumped, it returns the size of the jump in milliseconds.
func (c *clusterTime) steer(now Now) (jumped int64) {
	at := c.exact(now)
	offset := millis(c.medianWall(now)-c.ahead) - at
	switch {
	case offset > time.Millisecond:
		c.slew = maxSlew
	case offset < -time.Millisecond:
		c.slew = -maxSlew
	default:
		c.slew = 0
	}
	c.base, c.mono = at, now.Mono
	switch {
	case offset.Abs() < jumpThreshold:
		c.offSince = 0
	case c.offSince == 0:
		c.offSince = now.Mono
	case now.Mono-c.offSince >= jumpDuration:
		c.offSince = now.Mono
		return offset.Milliseconds()
	}
	return 0
}
