package api

import (
	"slices"
	"time"
)

// Level is a feature level: a version of the formats and rules that replicas share. It determines how log entries, snapshots and
// files sent between replicas are encoded, and how a replica applies an entry. Replicas that followed different rules would diverge,
// so the level is part of a set's replicated state. A log entry raises it, and all replicas switch at the same index.
//
// A program reads data of every level up to NewestLevel, and writes at the level in force. So the nodes of a cluster can be upgraded
// one by one, and each can be downgraded again until the operator finalizes the upgrade.
type Level uint16

// The levels. The formats and rules of a released level never change.
const (
	FirstLevel Level = 1 // release 0.1.0
	Level2     Level = 2 // release 0.2.0
	Level3     Level = 3 // release 0.3.0
	Level4     Level = 4 // release 0.4.0
	Level5     Level = 5 // release 0.5.0, in development

	// NewestLevel is the highest level that this program reads and writes. It never decides whether a feature is available: a cluster
	// that is not finalized runs at a lower level. A feature compares the level in force with its own constant below.
	NewestLevel = Level5
)

// ForReplication returns the level at which a set that runs at level l encodes the state and the operations of a queue or topic for
// a copy in another set or for a mirror at the other site.
//
// It is at most level 2, because linked sites are upgraded and finalized independently. Release 0.2.0 rejects a batch or a state of
// a higher level, so replication to it would stop.
//
// This is correct only while higher levels store a queue as level 2 does, and apply the operations of level 2 by the same rules. A
// higher level may add kinds of operations, tagged fields, and state that a flag in the snapshot announces, if no node uses them
// before both sites have that level: see Sites.SharedLevel.
func (l Level) ForReplication() Level { return min(l, Level2) }

// Release returns the first release that supports the level, or "" if this program does not know the level.
func (l Level) Release() string {
	switch l {
	case FirstLevel:
		return "0.1.0"
	case Level2:
		return "0.2.0"
	case Level3:
		return "0.3.0"
	case Level4:
		return "0.4.0"
	case Level5:
		return "0.5.0"
	}
	return ""
}

// Feature gates. Each constant is the first level that has the feature. Code that uses a feature must compare the level in force
// with its constant.
const (
	FeatureFairRedelivery       = Level2 // in unordered queues, redelivered and new messages are received alternately
	FeatureRetentionFromDueTime = Level2 // a delayed message's retention and age count from its due time
	FeatureMetadataDeltas       = Level2 // a node without a metadata replica receives only the changes of the metadata
	FeatureDowntimeExclusion    = Level2 // time in which a set was down does not count toward retention
	FeatureImmediateDeadLetter  = Level2 // a consumer can dead-letter a message at once; see ChangeVisibility.DeadLetter
	FeatureTombstoneCleanup     = Level2 // the ids of deleted queues are eventually forgotten
	FeatureWallClockTimes       = Level2 // message times follow the machines' wall clocks, even after these jump
	FeatureConfiguredLimits     = Level2 // configured limits apply at every start, not only at bootstrap
	FeatureKeyManagement        = Level2 // access keys can be created, disabled and deleted at run time
	FeatureLaneFolding          = Level2 // deleted, rewindable messages of many delay lanes are merged into one lane
	FeatureMembershipChanges    = Level2 // replicas can be moved, and nodes added and removed, at run time
	FeatureJobs                 = Level2 // jobs move messages to other queues, or delete them
	FeatureQueueMetrics         = Level2 // a set reports the load of all its queues; see ListLoads
	FeatureHeaders              = Level2 // messages may have headers
	FeatureDeadLetterReason     = Level2 // DeadLetterNow carries a reason, and dead letters record their cause
	FeatureCompactRequests      = Level2 // a request between nodes encodes only the fields of its kind
	FeatureUsers                = Level2 // there can be several accounts, and users with policies and keys
	FeatureMonitoring           = Level2 // nodes exchange their metrics, and the metadata has alarms
	FeatureSecretEncryption     = Level2 // secrets in the metadata may be encrypted; see package encrypt
	FeatureUsageMetering        = Level2 // traffic and storage are counted by the hour; see package meter
	FeatureJoinedRequests       = Level2 // one operation may represent several requests; see Joined
	FeatureTracing              = Level2 // operations name their caller, and their effects are traced; see package trace
	FeatureRelocation           = Level2 // queues and topics move between sets, and queues are split over several
	FeatureSites                = Level2 // a cluster may be linked with another, which mirrors each queue and topic
	FeatureAuditLog             = Level2 // metadata changes name their actor, and are recorded in AuditLedger

	FeatureSiteHistory        = Level3 // Sites has History
	FeatureIndexBlocks        = Level3 // Sites has ReachedBlocks, so site numbers above 9 can be checked
	FeatureRevocationRecords  = Level3 // revocations are recorded and merged between sites; a deleted queue that the other site still serves is kept
	FeatureEndpointEncryption = Level3 // the URL of a subscription is stored encrypted if it contains credentials
	FeatureSessionRevocation  = Level3 // the metadata records console sessions that ended before they expired
	FeaturePeerLevel          = Level3 // Sites has PeerLevel
	FeatureFailingMetric      = Level3 // alarms and their rules may have MetricFailing
	FeatureRenumberOnFailover = Level3 // a forced failover gives new transfer numbers to the dead letters that are in transit

	// FeatureAuditDetails stands for the names, the owner and the changed values in audit records, and for the names that the metadata
	// keeps of deleted accounts and users.
	FeatureAuditDetails = Level3

	// FeatureAccountAdmin stands for account administrators, offered shares, and alarm settings that belong to an account. Users and
	// shares are copied to the other site, so code that stores them must compare this constant with Sites.SharedLevel.
	FeatureAccountAdmin = Level3

	// FeatureSQS stands for all that Amazon SQS needs beyond level 2: Receipt, AllReceiveOptions, Send.Delays, MessageAttributes,
	// SQSAttributes, a queue's delay, a visibility timeout of 0, the names of ValidQueueName, and deleting a dead-letter queue that
	// is in use. The other site must understand these too, so code must compare this constant with Sites.SharedLevel.
	FeatureSQS = Level3

	// FeatureGroups stands for MessageKeys, GroupPolicy, DedupPolicy, Backoff, Receive.Attempt and ListGroups. As for FeatureSQS, code
	// must compare this constant with Sites.SharedLevel.
	FeatureGroups = Level3

	// FeatureSNS stands for SNSTopic, SNSSubscription, FilterPolicy, TopicGroups, SigningKey, Publish.AllowUnmatched and the names of
	// ValidTopicName. As for FeatureSQS, code must compare this constant with Sites.SharedLevel.
	FeatureSNS = Level3

	// FeatureDeadLetterTools stands for Peek.IDs, Peek.Dead, Peek.Summarize, JobSpec.ToSubscriptions and resending a dead letter. A leader of
	// an older release would ignore these fields. As for FeatureSQS, code must compare this constant with Sites.SharedLevel.
	FeatureDeadLetterTools = Level3

	// FeatureTaggedFields stands for the encoding of Tags in the log, the metadata and the requests between nodes. Data for the other site
	// has it only if a field needs this level, so code that sets such a field must compare its level with Sites.SharedLevel.
	FeatureTaggedFields = Level4

	// FeatureSettleOutcomes stands for RequireLock in a Delete or ChangeVisibility, and for single ReceiveOptions. Mirrors apply these
	// calls, so code must compare this constant with Sites.SharedLevel.
	FeatureSettleOutcomes = Level4

	// FeatureTrustRules stands for AccessKey.Trust. Rules are copied to the other site, so code must compare it with Sites.SharedLevel.
	FeatureTrustRules = Level4

	FeatureTagRevision = Level4 // a change of tags raises the revision of the permissions

	// FeatureFairRevocations keeps an account's revocation records from displacing those of accounts that have fewer. Both sites must
	// discard the same records, so code must compare this constant with Sites.SharedLevel.
	FeatureFairRevocations = Level4

	// FeatureKeyedNames names new SNS subscriptions by a keyed hash of their endpoint. A node of an older release would not find such a
	// subscription, and would create a second one, so code must compare this constant with Sites.SharedLevel.
	FeatureKeyedNames = Level4

	// FeatureStallDetection stands for echo frames between nodes, and pongs that report progress. Nothing is stored, so code compares this
	// constant with the level that the peer supports.
	FeatureStallDetection = Level4

	// FeatureFilterBudget means that every leader refuses a publish that is too costly for the topic's filter policies, so that routers
	// need not check it. A publish may go to the other site, so code must compare this constant with Sites.SharedLevel.
	FeatureFilterBudget = Level4

	// FeatureGroupedDelays stands for Send.GroupedDelay and ChangeDelay, and FeatureScheduleOptions for Receive.Schedule. As for FeatureSQS,
	// code must compare these constants with Sites.SharedLevel.
	FeatureGroupedDelays   = Level4
	FeatureScheduleOptions = Level4

	// These make deliveries and dead-letter queues behave as at AWS. As for FeatureSQS, code must compare them with Sites.SharedLevel.
	FeatureCopyIDs           = Level4 // MessageAttributes.Copy
	FeatureDelayedDeliveries = Level4 // Spread.Delay
	FeatureAwaitedDeadLetter = Level4 // SQSAttributes.Awaited
	FeatureTaskUUIDs         = Level4 // the handle of a message move task has a UUID
	FeatureSharedSubscribers = Level4 // the preset subscriber, and subscriptions of another account; see Subscription.Queue

	// FeatureSubstitutions stands for messages with substitutions, and for the origin of their slots. Mirrors store them too, so code must compare
	// this constant with Sites.SharedLevel.
	FeatureSubstitutions = Level4

	// FeatureMessageChanges stands for ChangeMessage, JobSpec.TakesRetries and ChangeVisibility.UntilRetry, and FeaturePause for
	// ShardAttributes.Paused. Code must compare both with Sites.SharedLevel.
	FeatureMessageChanges = Level4
	FeaturePause          = Level4

	FeatureIDIndex = Level4 // the message index maps the ids of delayed messages to their positions

	// FeatureRestoredDedupIDs stands for Transfer.Remember. Mirrors apply it too, so code must compare this constant with Sites.SharedLevel.
	FeatureRestoredDedupIDs = Level4

	FeatureOptionalDedupID = Level4 // QueueAttributes.DedupIDOptional

	// The next three reach the other site, so code must compare them with Sites.SharedLevel.
	FeatureOrderedDeadLetters = Level4 // Receive.OrderedDeadLetters; a FIFO queue's delay must be below the age limit for dead letters
	FeatureReceiveAt          = Level4 // Receive.At
	FeatureSequenceNumbers    = Level4 // clients see sequence numbers that are made of Message.Order

	// FeatureShortNumbers stands for Sites.LongNumbers and QueueAttributes.ShortNumbers. Both sites must show the same
	// sequence numbers, so code that chooses their form must compare this constant with Sites.SharedLevel.
	FeatureShortNumbers = Level5

	FeatureImportedDeadLetters = Level4 // Send.Imported

	FeatureWallOffset = Level4 // the log records the offset of the wall clocks from cluster time, so a restart ends no lock early

	// FeatureDiscardCounts stands for the Discards in a set's snapshot, and for alarms and rules with MetricLost or MetricBlocked. The
	// state of a copy or mirror does not have the counts, so the level of the other site does not matter.
	FeatureDiscardCounts = Level4

	FeatureErasureAlarm = Level4 // alarms and rules with MetricErasureOverdue; the erasure itself needs no level

	// FeatureRewindWindowBeyondCursor means that a deleted message leaves the rewind window even while an older message waits for its first receive.
	FeatureRewindWindowBeyondCursor = Level4

	// FeatureReopenedSubscriptions enables two rules. A mirror keeps no tombstone of a dropped subscription; this needs the level only at
	// the mirror's site. The controller may send OpenShard.Reopen; this needs it at both sites, because the mirror decodes the call.
	FeatureReopenedSubscriptions = Level4

	FeatureLoadSummaries = Level4 // reports and history frames may omit queues that hold messages; see monitor.Summaries
)

// RequiredLevel returns the lowest level at which the fields and the messages of a call may be used. For its kind, see Kind.Since.
func RequiredLevel(call Call) Level {
	t := Tags{Level: FirstLevel}
	switch c := call.(type) {
	case *OpenShard:
		c.Attributes.Tagged(&t)
		if c.Reopen {
			t.Level = max(t.Level, FeatureReopenedSubscriptions)
		}
		if s := c.Subscriber; s != nil && (s.Policy != FilterPolicy{} || s.Inactive) {
			return max(t.Level, FeatureSNS)
		}
	case *SetShard:
		return RequiredLevel((*OpenShard)(c))
	case *ChangeDelay:
		return FeatureGroupedDelays
	case *ChangeMessage:
		return FeatureMessageChanges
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
		return max(t.Level, FeatureHeaders)
	}
	return t.Level
}

// ExpiresBeforeDue reports whether, at this level, a message with this delay would expire before it can be received.
func (l Level) ExpiresBeforeDue(delay, retention time.Duration) bool {
	return l < FeatureRetentionFromDueTime && delay > 0 && delay >= retention
}

// Feature gates of level 4 for the configuration of nodes.
const (
	FeatureSettingsComparison = Level4 // a node that supports this level reports its settings, whichever level is in force
	FeatureMovableLinks       = Level4 // SNSIdentity.BaseURL can be changed
	FeatureStorageEncryption  = Level4 // an encrypted data directory needs a program of this level, whichever level is in force
)
