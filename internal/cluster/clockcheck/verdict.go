package clockcheck

import (
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// clientView says how the timestamps of a node's recent clients compare with its clock. The values are ordered.
type clientView byte

const (
	clientsDisagree clientView = iota
	clientsUnknown
	clientsAgree
)

// reading is the result of one request to a peer.
type reading struct {
	node api.NodeID
	// The peer's clock minus this node's clock is between lo and hi. A slow link widens this range, and never moves it
	// away from the true value.
	lo, hi  time.Duration
	ready   bool
	clients clientView
}

// distance returns the smallest possible difference between two clocks. The zero reading is this node's clock.
func distance(a, b reading) time.Duration {
	if a.lo > b.lo {
		a, b = b, a
	}
	return max(b.lo-a.hi, 0)
}

// limitFor returns the difference from which two clocks disagree. It is slightly below the allowed skew, because a
// clock that is off by exactly that much, as by a time zone, already refuses requests.
func limitFor(allowedSkew time.Duration) time.Duration {
	return allowedSkew - min(allowedSkew/10, time.Minute)
}

// judge returns an error if this node should leave its clients to a peer; the package comment has the rules. nodes is
// the size of the cluster.
func judge(own clientView, peers []reading, nodes int, allowedSkew time.Duration) error {
	limit := limitFor(allowedSkew)
	differs := func(r reading) bool { return distance(r, reading{}) > limit }
	for _, peer := range peers {
		if !peer.ready || !differs(peer) {
			continue
		}
		votes := 0
		for _, other := range peers {
			if differs(other) && distance(other, peer) <= limit {
				votes++
			}
		}
		switch {
		case 2*votes > nodes && peer.clients >= own:
			return wrongClock(peer, "the majority of the nodes", allowedSkew)
		case own == clientsDisagree && peer.clients == clientsAgree:
			return wrongClock(peer, fmt.Sprintf("node %d and its clients", peer.node), allowedSkew)
		}
	}
	return nil
}

func wrongClock(peer reading, others string, allowedSkew time.Duration) error {
	direction := "ahead of"
	if peer.lo > 0 {
		direction = "behind"
	}
	return fmt.Errorf("this node's clock is %v %s the clocks of %s, so it refuses signed requests (auth.clock_skew is %v)",
		distance(peer, reading{}).Round(time.Second), direction, others, allowedSkew)
}
