package api

import (
	"fmt"
	"slices"
	"time"
)

// Level is a feature level: a version of the formats and rules that replicas share. It determines how log entries, snapshots and
// files sent between replicas are encoded, and how a replica applies an entry. Replicas that followed different rules would diverge,
// so the level is part of a set's replicated state. A log entry raises it, and all replicas switch at the same index.
//
// A program reads data of every level up to NewestLevel, and writes at the level in force. So the nodes of a cluster can be upgraded
// one by one, and each can be downgraded again until the operator finalizes the upgrade.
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
// every scope.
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
	// A release may raise it to the level of the release before.
	FloorLevel = Level9
)

// AdviceBelowFloor names the two ways in which a cluster below FloorLevel gets this release.
const AdviceBelowFloor = "either upgrade to release 0.9.0 first and run cmq cluster version --finalize, " +
	"or stop all nodes and then start the new release on them"

// ForReplication returns the level at which a set that runs at level l encodes the state and the operations of a queue or topic for
// a copy in another set or for a mirror at the other site.
//
// It is at most level 2, because linked sites are upgraded and finalized independently. Release 0.2.0 rejects a batch or a state of
// a higher level, so replication to it would stop.
//
// This is correct only while higher levels store a queue as level 2 does, and apply the operations of level 2 by the same rules. A
// higher level may add kinds of operations, tagged fields, and state that a flag in the snapshot announces, if no node uses them
// before both sites have that level: see Sites.SharedLevel.
func (l SetLevel) ForReplication() SetLevel { return min(l, Level2) }

// Release returns the first release that supports the level, or "" if this program does not know the level.
func (l Level) Release() string {
	if l < FirstLevel || l > NewestLevel {
		return ""
	}
	return fmt.Sprintf("0.%d.0", l)
}

// Release returns the first release that can run in a cluster of this level; see Level.Release.
func (l ClusterLevel) Release() string { return Level(l).Release() }

// RequiredLevel returns the lowest level at which the fields and the messages of a call may be used. For its kind, see Kind.Since.
func RequiredLevel(call Call) SharedLevel {
	t := Tags{Level: FirstLevel}
	switch c := call.(type) {
	case *OpenShard:
		c.Attributes.Tagged(&t)
		if c.Reopen {
			t.Level = max(t.Level, FeatureReopenedSubscriptions)
		}
		if c.Replay != (ReplayStart{}) {
			t.Level = max(t.Level, FeatureReplay)
		}
		if s := c.Subscriber; s != nil && s.DuplicateOf != 0 {
			t.Level = max(t.Level, FeatureDuplicateSubscriptions)
		}
		if s := c.Subscriber; s != nil && (s.Policy != FilterPolicy{} || s.Inactive) {
			return max(t.Level, FeatureSNS)
		}
	case *SetShard:
		return RequiredLevel((*OpenShard)(c))
	case *ChangeDelay:
		TaggedFields(&t, call)
		return max(t.Level, FeatureGroupedDelays)
	case *ChangeMessage:
		TaggedFields(&t, call)
		return max(t.Level, FeatureMessageChanges)
	case *ChangeFailed:
		switch c.Action {
		case DeadLetterFailed:
			return FeatureKeptDeadLetters
		case DeleteWaiting:
			return FeatureDeleteWaiting
		}
		return FeatureFailedMessages
	case *Replay, *ReplayPage:
		return FeatureReplay
	case *Handover:
		c.Attributes.Tagged(&t)
	case *Spread:
		TaggedFields(&t, call)
		if slices.ContainsFunc(c.Attributes, func(p PackedAttributes) bool { return p.SubstitutionBytes() > 0 }) {
			t.Level = max(t.Level, FeatureSubstitutions)
		}
	default:
		TaggedFields(&t, call)
	}
	beyondHeaders := func(p PackedAttributes) bool { return !p.OnlyHeaders() }
	switch attributes := AttributesIn(call); {
	case slices.ContainsFunc(attributes, beyondHeaders):
		return max(t.Level, FeatureSQS)
	case len(attributes) > 0:
		return max(t.Level, SharedLevel(FeatureHeaders))
	}
	return t.Level
}

// ExpiresBeforeDue reports whether, at this level, a message with this delay would expire before it can be received.
func (l SetLevel) ExpiresBeforeDue(delay, retention time.Duration) bool {
	return l < FeatureRetentionFromDueTime && delay > 0 && delay >= retention
}
