package api

import (
	"cmp"
	"time"
)

// In a linked cluster, each placement unit exists at both sites. It is active at one site, and its mirror at the other site
// replicates its changes. This file has the calls that control mirrors. internal/site/DESIGN.md explains how they fit together.

// ReplicationPosition is a point in the history of a mirrored placement unit. It means the same at both sites, whichever set holds
// the unit.
type ReplicationPosition struct {
	FailoverEpoch SwitchID `json:"era"`      // id of the last forced failover, or 0; "era" is the released name
	Number        uint64   `json:"number"`   // sequence number of the last change
	Messages      uint64   `json:"messages"` // total number of messages stored up to this position
	Bytes         uint64   `json:"bytes"`    // total size of those messages
}

// Before reports whether m is earlier than other. The failover epoch is compared first.
func (m ReplicationPosition) Before(other ReplicationPosition) bool {
	return cmp.Or(cmp.Compare(m.FailoverEpoch, other.FailoverEpoch), cmp.Compare(m.Number, other.Number)) < 0
}

// MirrorControl runs one step of a switchover or failover on the placement unit that Request.Shard names. Every step is idempotent,
// and a step that arrives late changes nothing. The call is never forwarded to the other site.
//
// Reply: Payload is a MirrorStatus, unless the comment of the step says otherwise.
type MirrorControl struct {
	Step     MirrorStep
	SwitchID SwitchID
	Topic    bool
	// Home is the home site of a topic, for MirrorHandOver. The call carries it because the set has no state for a topic without
	// subscriptions.
	Home SiteID

	// OnlyIfSafe is set for MirrorPromote when the other site may still be running. The promotion is then skipped if that site could
	// acknowledge writes for this placement unit, or promote it, without this site.
	OnlyIfSafe bool

	// Downtime, for MirrorPromote, is the time since the last contact with the other site. It does not count toward retention.
	Downtime time.Duration
	// Position, for MirrorRecordLag, is how far the mirror has replicated.
	Position ReplicationPosition
	// OldestMissing, for MirrorRecordLag, is the set's time of the oldest change that the mirror is missing, or 0 if it is missing
	// none.
	OldestMissing int64
	// Offset, for MirrorReadDemotedState and MirrorReadForkSnapshot, is the first byte to read.
	Offset uint64
}

// MirrorStep selects the action of a MirrorControl.
type MirrorStep uint8

// The steps. Their numbers are stored in the log and must not change.
const (
	// MirrorHandOver gives up ownership of the unit in a switchover. The mirror becomes active when it has applied this change. The
	// step fails with ErrSiteBehind while the mirror lags too far.
	MirrorHandOver MirrorStep = iota + 1
	// MirrorPromote makes the unit active at this site in its current state. SwitchID becomes its failover epoch.
	MirrorPromote
	// MirrorDemote records that the other site has promoted the unit in the failover epoch SwitchID. If the unit was active here,
	// its state is kept unchanged until MirrorReported.
	MirrorDemote
	// MirrorReported records that the differences of a unit that was demoted by the failover SwitchID are in the reconciliation
	// report. The unit may then replicate from the other site.
	MirrorReported

	// The set's leader proposes these steps on its own:
	MirrorDegrade       // acknowledge writes without the mirror, unless the unit must wait for it (SiteWait)
	MirrorForceDegrade  // acknowledge writes without the mirror, whatever the mode
	MirrorInSync        // wait for the mirror again before acknowledging writes
	MirrorRecordLag     // record for later leaders how far the mirror had replicated when it fell behind
	MirrorDropForkPoint // the mirror has reached the current failover epoch, so the fork snapshot can go

	// MirrorGetStatus only returns the status. It and the steps up to MirrorReadForkSnapshot are not written to the log.
	MirrorGetStatus
	// MirrorList lists the set's placement units from Request.Shard on. Reply: Payload has the MirrorStatus of as many units as fit;
	// NextUnit is the unit at which to continue, or 0 at the end.
	MirrorList
	// MirrorAckFailover is addressed to the whole set. The leader asks every mirror for its failover epoch, and replies when it has
	// demoted each unit whose mirror has a later epoch.
	MirrorAckFailover
	// MirrorReadDemotedState reads the encoded state of a demoted unit (see broker.ReadUnit). Reply: Payload has the bytes from
	// Offset on; StateSize is the total size.
	MirrorReadDemotedState
	// MirrorReadForkSnapshot is like MirrorReadDemotedState, but reads the state that the unit had when it was promoted. StateSize is 0
	// if no fork snapshot is kept.
	MirrorReadForkSnapshot

	// MirrorReleaseForkMessages makes an active unit stop keeping the messages of its fork point, Position, once they have
	// left their queue. The fork snapshot stays. The leader of a full set proposes it.
	MirrorReleaseForkMessages

	MirrorStepEnd // one more than the last step
)

// Logged reports whether the step is written to the log, and so may change a placement unit.
func (s MirrorStep) Logged() bool {
	return (s >= MirrorHandOver && s < MirrorGetStatus) || s == MirrorReleaseForkMessages
}

// MirrorRole is the role of a placement unit at one site.
type MirrorRole string

// The roles. "blank" and "ceded" are the released names of the uninitialized and demoted roles.
const (
	MirrorNone          MirrorRole = ""        // the set does not have the unit, or the unit is not mirrored
	MirrorActive        MirrorRole = "active"  // this site serves the unit
	MirrorStandby       MirrorRole = "standby" // this site has a complete state of the unit, and replicates it
	MirrorUninitialized MirrorRole = "blank"   // this site will replicate the unit, but has no state yet
	MirrorDemoted       MirrorRole = "ceded"   // the unit was active here, and may have changes beyond the fork point
)

// MirrorStatus is the replication state of a placement unit, as the leader of its set sees it. The JSON keys are released names, and
// several differ from the field names.
type MirrorStatus struct {
	PlacementUnit ShardID             `json:"family"`
	Role          MirrorRole          `json:"role"`
	Topic         bool                `json:"topic,omitempty"`
	Mode          SiteMode            `json:"mode"`
	Position      ReplicationPosition `json:"mark"`
	LastSwitch    SwitchID            `json:"order,omitempty"`  // id of the unit's last switchover or failover
	Moving        bool                `json:"moving,omitempty"` // the unit is being relocated, and accepts no steps

	// LastIDs has one id for each of the last sets on which the unit was active: the id of the newest message that the unit stored
	// on that set. This site has no message of the unit with a later id of those sets.
	LastIDs []MsgID `json:"last,omitempty"`
	// ForkPoint is the position at which the unit was promoted. It is nil once the fork snapshot has been dropped.
	ForkPoint *ReplicationPosition `json:"cut,omitempty"`
	// ForkLastIDs is the value that LastIDs had at the fork point.
	ForkLastIDs []MsgID `json:"cutLast,omitempty"`

	// For a demoted unit: the failover that demoted it, and whether its differences are in the reconciliation report.
	DemotedTo SwitchID `json:"cededTo,omitempty"`
	Reported  bool     `json:"listed,omitempty"`

	// The remaining fields are for a unit that is active, or has handed over and does not know yet that its mirror is active.
	Replicating     bool   `json:"ships,omitempty"`              // this leader sends the unit's changes to the mirror
	Degraded        bool   `json:"alone,omitempty"`              // writes are acknowledged without the mirror; always so if asynchronous
	WaitsForMirror  bool   `json:"waits,omitempty"`              // the mode is SiteWait, or was and the mirror may not know of the change
	MayDegrade      bool   `json:"goesOn,omitempty"`             // the leader may be about to make the unit degraded
	InSyncSince     uint64 `json:"together,omitempty"`           // number of the change since which the unit has not been degraded
	InSyncMillis    int64  `json:"inSyncMilliseconds,omitempty"` // the unit has been in sync for at least this long; 0: degraded or unknown
	MirrorResponded bool   `json:"known,omitempty"`              // this leader has received an ack from the mirror
	Seeding         bool   `json:"seeding,omitempty"`            // the mirror cannot catch up by replication, and is being seeded
	MirrorFull      bool   `json:"mirrorFull,omitempty"`         // the mirror refuses messages, because its disks are full
	Lag             Lag    `json:"behind,omitzero"`
}

// MirrorStatusIn returns the status in the reply to a MirrorControl for one unit, or nil if the call has failed.
func MirrorStatusIn(reply *Reply, err error) *MirrorStatus {
	if err != nil || reply.Err != nil {
		return nil
	}
	status, err := ReadPayload[MirrorStatus](reply.Payload)
	if err != nil {
		return nil
	}
	return &status
}

// Lag measures the changes that a mirror has not received yet.
type Lag struct {
	Changes  uint64 `json:"changes"`
	Messages uint64 `json:"messages"`
	Bytes    uint64 `json:"bytes"`
	Millis   int64  `json:"millis"` // age of the oldest missing change
}

// Plus returns the combined lag: the sum of the counts, and the greater age.
func (l Lag) Plus(o Lag) Lag {
	return Lag{l.Changes + o.Changes, l.Messages + o.Messages, l.Bytes + o.Bytes, max(l.Millis, o.Millis)}
}

// LinkMode selects the link's synchronous or asynchronous connections. They are separate, so an asynchronous backlog never delays a
// synchronous write. In metrics, its released label is "lane".
type LinkMode uint8

// The link modes.
const (
	AsyncMode LinkMode = iota
	SyncMode
	NumLinkModes // the number of modes
)

// Replicate delivers changes of active placement units to their mirrors on one set. Batches is an encoded
// command.ReplicationRequest. Request.Shard is not used.
//
// Reply: Payload is a command.Acks, with one ack for each change batch.
type Replicate struct{ Batches []byte }

// Kind implements Call.
func (*MirrorControl) Kind() Kind { return KindMirrorControl }
func (*Replicate) Kind() Kind     { return KindReplicate }
