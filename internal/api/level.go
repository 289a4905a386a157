package api

import "fmt"

// Level is a feature level: a version of the formats and rules that replicas share. It determines how log entries, snapshots and
// files sent between replicas are encoded, and how a replica applies an entry. Replicas that followed different rules would diverge,
// so the level is part of a set's replicated state. A log entry raises it, and all replicas switch at the same index.
//
// A program reads and applies data of every level up to NewestLevel, but serves only from FloorLevel on. It writes at
// the level in force. So the nodes of a cluster can be upgraded one by one from the release of FloorLevel, and each can
// be downgraded again until the operator finalizes the upgrade.
//
// Code that serves requests may assume every feature up to FloorLevel, even while a node's table still shows a lower
// level. Code that applies entries, or works on stopped data, may not: its gates are in files named old_levels.go.
//
// Level itself is only a number, as in an encoding or a status report. A level that decides about features has one of the types below.
type Level uint16

// The scopes of a level. They rise at different moments of an upgrade: first the programs, then the metadata, and then the data sets and
// the level that is shared with the other site, in either order.
type (
	// ProgramLevel is the newest level that a program supports, such as the peer of a connection.
	ProgramLevel Level
	// ClusterLevel is the level in force in the metadata. Every node of the cluster supports it.
	ClusterLevel Level
	// SetLevel is the level in force in the log of one data set.
	SetLevel Level
	// SharedLevel is the level that the cluster and its linked site are both known to have; see Sites.SharedLevel.
	SharedLevel Level
)

// The levels. The formats and rules of a released level never change. The constants have no type, because they are values of
// every scope. Those from Level2 to FloorLevel may be named only in files named old_levels.go, and in tests.
const (
	FirstLevel = 1  // release 0.1.0
	Level2     = 2  // release 0.2.0
	Level3     = 3  // release 0.3.0
	Level4     = 4  // release 0.4.0
	Level5     = 5  // release 0.5.0
	Level6     = 6  // release 0.6.0
	Level7     = 7  // release 0.7.0
	Level8     = 8  // release 0.8.0
	Level9     = 9  // release 0.9.0
	Level10    = 10 // release 0.10.0, in development

	// NewestLevel is the highest level that this program reads and writes. It never decides whether a feature is available: a cluster
	// that is not finalized runs at a lower level. A feature compares the level in force with its gate in features.go.
	NewestLevel = Level10

	// FloorLevel is the lowest level at which this program serves. Older data is raised to it by the first entry of each leader.
	// A new set and a new cluster still begin at FirstLevel, and are raised in the same way. A release may raise the floor to
	// the level of the release before.
	FloorLevel = Level9
)

// AdviceBelowFloor names the two ways in which a cluster below FloorLevel gets this release.
const AdviceBelowFloor = "either run release 0.9.0 on all nodes first and finalize it with cmq cluster version --finalize, " +
	"or stop all nodes and then start the new release on them, which cannot be rolled back"

// Release returns the first release that supports the level, or "" if this program does not know the level.
func (l Level) Release() string {
	if l < FirstLevel || l > NewestLevel {
		return ""
	}
	return fmt.Sprintf("0.%d.0", l)
}

// Release returns the first release that can run in a cluster of this level; see Level.Release.
func (l ClusterLevel) Release() string { return Level(l).Release() }

// RequiredLevel returns the lowest level at which the fields of a call may be used, or 0 if FloorLevel has them all.
// For its kind, see Kind.Since. A new value of an existing field needs a case here.
func RequiredLevel(call Call) SharedLevel {
	var ofCall, ofAttributes Tags
	switch c := call.(type) {
	case *SetShard:
		return RequiredLevel((*OpenShard)(c))
	case *OpenShard:
		c.Attributes.Tagged(&ofAttributes)
	case *Handover:
		c.Attributes.Tagged(&ofAttributes)
	}
	TaggedFields(&ofCall, call)
	return aboveFloor(max(ofCall.Level, ofAttributes.Level))
}

// aboveFloor returns 0 for a level that every running node has. A node's table may show a lower level for a moment,
// and that must not make it refuse a request.
func aboveFloor(level SharedLevel) SharedLevel {
	if level <= FloorLevel {
		return 0
	}
	return level
}
