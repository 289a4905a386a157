// Package mutant supports mutation testing. It names deliberate bugs that can be enabled, one at a time, in binaries built with the
// tag "mutants". If a test suite passes with a mutant enabled, the suite has a gap.
//
// Without the tag, On is constant false, so release binaries contain neither the bugs nor a lookup. With the tag, the environment
// variable CMQ_MUTANT names the bug of the process. Other packages call On at the place of each bug. This package imports no other
// package of the module.
package mutant

// ID is one deliberate bug.
type ID int

// The deliberate bugs.
const (
	None ID = iota
	ConfirmBeforeFsync
	VoteNotPersisted
	LockIgnoredAfterLeaderChange
	DeleteNotReplicated
	StaleHandleAccepted
	TornTailKept
	NoDirectorySync
	ApplyOrder
	SnapshotNotAtomic
	ChunkLost
	CompactionDropsLive
	ErasureSkipsActiveSegment
	ErasureSkipsDenseFiles
	EmptyLiveSet
	SnapshotCountedEarly
	ScrubSkipsBlock
	NoSpaceHole
	RetentionByWallClock
	RestartSkipsLag
	ExtendedLockEndsEarly
	PreparedVisibleAfterLeaderChange
	PreparedNotLive
	SessionsNotInSnapshot
	StatesNotCompared
	FilterAfterStore
	UnsubscribeLeavesReferences
	DeliveredBeforeDone
	RetryForgetsCount
	ExpiryNotCounted
	WritesAboveLevel
	AppliesRulesAboveLevel
	BootstrapByMajority
	PlacementFromNodeList
	ClusterIDFromName
	TimeoutBlamedOnSecret
	EmptyReplicaVotes
	PastMembership
	FullestDiskCounts
	RepeatsWhatMayBeStored
	ForgetsTheHint
	AnswersTwice
	ExpiredRequestExecuted
	AnswersBeforeExpiry
	RelayDropsExpiry
	TransportDropsExpiry
	AbandonedCallProposed
	AbandonedCommandProposed
	InterruptedAttemptIsEmpty
	AttemptMissedInLog
	AttemptAtSeveralShards
	ReplicaAlwaysCurrent
	StaleMetadataServed
	StallIgnored
	ReconnectEndsStall
	RelaysOnlyByHint
	UnreadyDuringElection
	ReadyWithoutRoute
	MovedTwice
	ZonesForgotten
	SetNumberUsedAgain
	BackupWithoutBarrier
	ServesAgainAfterTimeout
	AnswersAfterHandOver
	SealLeavesSessions
	DeadLetterNumbersRestart
	HandlesRestart
	IDUsedAsLocation
	ImportedNow
	PollLeftBehind
	GapAccepted
	ChangeAppliedTwice
	CopyUsesLocalTime
	GroupFreedByFirstDelete
	SeveralMessagesOfGroup
	KeyLeavesSharedLane
	GroupLimitExceeded
	LockEndWakesNoGroup
	ReadyOrderNotInSnapshot
	GroupLanesNotLive
	JobPassesSkippedMessage
	FailingGroupsHoldOthers
	RetriesOutlastRetention
	DeadLetterQueueSealed
	DeadLetterPassesLock
	SequenceNumberByPosition
	ResendWithoutLock
	GroupDelayIgnored
	DelayedMessageOvertaken
	DueMessageLeavesGroup
	CancelIgnored
	NewDelayHalved
	IDEntryMissing
	TakenWithoutForce
	TakenReceiptStaysValid
	PauseIgnored
	RetryWaitsForAllGroups
	PreferredPriorityIgnored
	BackoffNotDoubled
	HandleValidDuringBackoff
	DedupIDOutlivesWindow
	FullDedupTableEvicts
	DedupIDsLostInMove
	PolicyOfFirstMessage
	InactiveSubscriptionMatches
	TopicDeliversDuplicate
	SequenceNumberRepeated
	EmptyTopicFromStaleTable

	// These bugs can be detected only with two sites.
	ConfirmedWithoutMirror
	ServesAfterSwitch
	AnswersBeforeAsking
	CrossingAnswersBeforeExpiry
	LinkDropsExpiry
	MirrorAcceptsGap
	MirrorAppliesTwice
	MirrorUsesLocalTime
	PromotedWithoutAdvance
	SeedDropsMirror
	SourceForgetsEarly
	InSyncSourceForgetsEarly
	ShareHoldsOthers
	HeldRequestBlocksTopic
	TailNotReported
	RemovedMessageSearched
	UndoneDeleteSucceeds
	LeaseFromAnswer
	LeasesNotAwaited
	StopsWaitingUnannounced
	OlderCopyAccepted
	UnlinksUnannounced
	StandaloneServesNothing
	RevocationsNotMerged
	TemporaryKeyIgnoresRule
	ExpiresWhileFenced
	DeletesUnreported
	SkippedDeadLetterNotReported
	DeadLettersNotRenumbered
	end
)

// String returns the bug's name, as used in CMQ_MUTANT.
func (id ID) String() string { return describe(id).name }

// Description says in one sentence what the bug does.
func (id ID) Description() string { return describe(id).text }

// NeedsSites reports whether the bug is in two-site replication.
func (id ID) NeedsSites() bool { return id >= ConfirmedWithoutMirror }

// Names lists the names of all bugs in the order of their ids.
func Names() []string {
	names := make([]string, 0, end-1)
	for id := None + 1; id < end; id++ {
		names = append(names, id.String())
	}
	return names
}

// Parse returns the bug with this name, or None if there is no such bug.
func Parse(name string) ID {
	for id := None + 1; id < end; id++ {
		if id.String() == name {
			return id
		}
	}
	return None
}

// Test returns the package and the name of the test that detects the bug, or empty strings if a random simulation detects it. A bug
// needs a named test if it is in code that is not simulated, or if it needs a specific scenario.
func (id ID) Test() (pkg, name string) {
	switch id {
	case TakenReceiptStaysValid:
		return "internal/core/broker", "TestTakenMessageRefusesItsReceipt"
	case RetryWaitsForAllGroups:
		return "internal/core/broker", "TestRetryDoesNotWaitForAllGroups"
	case PreferredPriorityIgnored:
		return "internal/core/broker", "TestPreferredPriorityIsServedFirst"
	case PlacementFromNodeList:
		return "test/scenarios/replicas", "TestLongerListMovesNoQueue"
	case ClusterIDFromName:
		return "test/scenarios/replicas", "TestNodeOfAnotherClusterWithTheSameNameIsRejected"
	case TemporaryKeyIgnoresRule: // few seeds have two sites, trust rules and a revocation
		return "internal/sim", "TestRevocationsEndTemporaryKeys"
	case FullestDiskCounts:
		return "internal/sim", "TestOthersServeBesideAFullDisk"
	case ZonesForgotten:
		return "internal/sim", "TestLostZone"
	case SetNumberUsedAgain:
		return "internal/sim", "TestNewSetGivenUp"
	case BackupWithoutBarrier:
		return "test/scenarios/replicas", "TestBackupWhileMessagesChangeSets"
	case GapAccepted, ChangeAppliedTwice:
		return "internal/engine", "TestChangesAreAppliedOnceAndInOrder"
	case DeadLetterNumbersRestart:
		return "internal/engine", "TestRetiredOrdinalRepeatsNoNumber"
	case ScrubSkipsBlock:
		return "internal/store/archive", "TestEveryFlippedByteIsReported"
	case ForgetsTheHint:
		return "internal/route/search", "TestOrderOfNodesAsked"
	case EmptyTopicFromStaleTable:
		return "internal/route", "TestUnmatchedPublishWithAStaleTable"
	case JobPassesSkippedMessage:
		return "internal/delivery/jobplan", "TestJobStopsAtASkippedMessageOfAGroup"
	case FailingGroupsHoldOthers:
		return "internal/delivery/push/scheduler", "TestOpenCircuitHoldsBackGroupsOnlyWithoutAConnection"
	case RetriesOutlastRetention:
		return "internal/delivery/push/scheduler", "TestBlockingMessageIsGivenUpBeforeTheRetentionEnds"
	case DeadLetterQueueSealed:
		return "test/scenarios/messages", "TestMovedDeadLetterQueueKeepsAGroupInOrder"
	case DeadLetterPassesLock:
		return "internal/core/broker", "TestDeadLettersOfAGroupKeepTheirOrder"
	case SequenceNumberByPosition:
		return "test/scenarios/messages", "TestSequenceNumbersRiseThroughAMoveAndARestore"
	case ResendWithoutLock:
		return "test/cli", "TestResendExcludesAnotherNode"
	case SequenceNumberRepeated:
		return "internal/engine", "TestSequenceNumbersOfAFIFOTopic"
	case RelayDropsExpiry:
		return "internal/route", "TestAbandonedPurgeIsNotExecuted"
	case TransportDropsExpiry:
		return "internal/raft/transport", "TestExpiryIsConvertedToTheClockOfThePeer"
	case AbandonedCallProposed:
		return "internal/engine", "TestAbandonedCallIsNotProposed"
	case AbandonedCommandProposed:
		return "internal/cluster/controller", "TestAbandonedCommandIsNotProposed"
	case InterruptedAttemptIsEmpty:
		return "internal/frontend/sqs", "TestInterruptedAttemptIsNotAnsweredAsEmpty"
	case AttemptMissedInLog:
		return "internal/engine", "TestRepeatFindsAnAttemptThatIsNotAppliedYet"
	case AttemptAtSeveralShards:
		return "internal/route", "TestAttemptTakesMessagesFromOneShard"
	case LinkDropsExpiry:
		return "internal/site/link", "TestLateCallIsNotServed"
	case ReplicaAlwaysCurrent, StaleMetadataServed:
		return "test/scenarios/replicas", "TestNodesWithoutPathToTheMetadataStopServing"
	case StallIgnored, ReconnectEndsStall:
		return "test/scenarios/replicas", "TestLeaderThatLosesLargePacketsIsReplaced"
	case RelaysOnlyByHint:
		return "test/scenarios/replicas", "TestEveryNodeServesInRingAndBridge"
	case UnreadyDuringElection:
		return "test/scenarios/replicas", "TestHealthyNodesStayReadyWhileOneIsCutOff"
	case ReadyWithoutRoute:
		return "test/scenarios/replicas", "TestNodeWithoutRouteToALeaderIsNotReady"
	case AnswersTwice:
		return "internal/route", "TestOneAnswer"
	case BackoffNotDoubled: // 200 seeds do not find it reliably
		return "internal/core/broker", "TestBackoffDoublesUpToItsLimit"
	case HandleValidDuringBackoff: // 200 seeds do not find it reliably
		return "internal/core/broker", "TestHandleIsInvalidDuringBackoff"
	case LockEndWakesNoGroup: // in a busy shard, other entries wake the polls
		return "internal/engine", "TestPollOfAFIFOQueueIsWokenByLockEnd"
	case RemovedMessageSearched: // 200 seeds do not find it reliably
		return "internal/engine", "TestReportIsNotBlockedByDeletedMessages"
	case TimeoutBlamedOnSecret:
		return "internal/raft/transport", "TestInterruptedHandshakeIsNoAuthFailure"
	case ShareHoldsOthers:
		return "internal/engine", "TestWaitingShareDoesNotHoldTheOthers"
	case HeldRequestBlocksTopic:
		return "internal/delivery/dispatch", "TestQueueThatWaitsForItsMirrorDelaysNoOther"
	case UndoneDeleteSucceeds:
		return "internal/engine", "TestDeleteOfAnUndoneDeliveryIsMarked"
	case StandaloneServesNothing:
		return "internal/site/failover", "TestSiteThatWouldServeNothingCannotBecomeStandalone"
	case RestartSkipsLag: // 200 seeds do not find it reliably
		return "internal/sim", "TestRestartAfterALateHeartbeatEndsNoLockEarly"
	case InSyncSourceForgetsEarly: // 200 seeds do not find it reliably
		return "internal/sim", "TestTopicThatIsInSyncForgetsNothingDuringAnOutage"
	case DeletesUnreported: // 200 seeds do not find it reliably
		return "internal/site/globalmeta", "TestDeletionAfterFailoversAtBothSitesWaitsForTheReport"
	case SkippedDeadLetterNotReported: // it has an effect only at feature level 2
		return "internal/site/reconcile", "TestSkippedDeadLetterIsReportedWithItsBody"
	case DeadLettersNotRenumbered: // the simulation finds it only if the old site also loses its data
		return "internal/site/reconcile", "TestDeadLetterArrivesAlthoughTheOldSiteSkippedItsNumber"
	}
	return "", ""
}

type description struct{ name, text string }

func describe(id ID) description {
	switch id {
	case ConfirmBeforeFsync:
		return description{"ConfirmBeforeFsync", "A log append that asks for durability returns without fdatasync."}
	case VoteNotPersisted:
		return description{"VoteNotPersisted", "Term and vote are kept in memory and never written."}
	case LockIgnoredAfterLeaderChange:
		return description{"LockIgnoredAfterLeaderChange", "A new leader forgets which messages are locked."}
	case DeleteNotReplicated:
		return description{"DeleteNotReplicated", "A delete is confirmed without being in the log."}
	case StaleHandleAccepted:
		return description{"StaleHandleAccepted", "An older receipt handle deletes a newer delivery."}
	case TornTailKept:
		return description{"TornTailKept", "Recovery keeps a log record whose checksum is wrong."}
	case NoDirectorySync:
		return description{"NoDirectorySync", "Creates, renames and removes are not followed by a directory fsync."}
	case ApplyOrder:
		return description{"ApplyOrder", "Two operations of one batch are applied in the wrong order on some replicas."}
	case SnapshotNotAtomic:
		return description{"SnapshotNotAtomic", "A snapshot has the index of the entry after the last one that it includes."}
	case ChunkLost:
		return description{"ChunkLost", "A snapshot omits one chunk of references."}
	case CompactionDropsLive:
		return description{"CompactionDropsLive", "Rewriting a file of messages leaves out one that is still needed."}
	case ErasureSkipsActiveSegment:
		return description{"ErasureSkipsActiveSegment", "An erasure leaves deleted messages in the newest log segment."}
	case ErasureSkipsDenseFiles:
		return description{"ErasureSkipsDenseFiles", "An erasure leaves deleted messages in files that are mostly live."}
	case EmptyLiveSet:
		return description{"EmptyLiveSet", "An empty list of live messages is sometimes accepted as correct."}
	case SnapshotCountedEarly:
		return description{"SnapshotCountedEarly", "A replica counts as complete before it has all messages of the snapshot."}
	case ScrubSkipsBlock:
		return description{"ScrubSkipsBlock", "The scrub skips the first block of every file."}
	case NoSpaceHole:
		return description{"NoSpaceHole", "A batch that met a full disk is counted as written."}
	case RetentionByWallClock:
		return description{"RetentionByWallClock", "Retention ends by the leader's wall clock instead of cluster time."}
	case RestartSkipsLag:
		return description{"RestartSkipsLag", "After a restart of all replicas, cluster time jumps over its lag behind the wall clocks."}
	case ExtendedLockEndsEarly:
		return description{"ExtendedLockEndsEarly", "An extended lock still ends at its original time."}
	case PreparedVisibleAfterLeaderChange:
		return description{"PreparedVisibleAfterLeaderChange", "A new leader hands out messages that are not decided."}
	case PreparedNotLive:
		return description{"PreparedNotLive", "Compaction drops prepared messages."}
	case SessionsNotInSnapshot:
		return description{"SessionsNotInSnapshot", "A snapshot omits the deduplication state of producer sessions."}
	case StatesNotCompared:
		return description{"StatesNotCompared", "A replica keeps running although its state differs from that of the others."}
	case FilterAfterStore:
		return description{"FilterAfterStore", "A published message is stored for every subscription before the filters are applied."}
	case UnsubscribeLeavesReferences:
		return description{"UnsubscribeLeavesReferences", "A topic keeps using a deleted subscription."}
	case DeliveredBeforeDone:
		return description{"DeliveredBeforeDone", "A slow delivery is recorded as done instead of having its lock extended."}
	case RetryForgetsCount:
		return description{"RetryForgetsCount", "A new leader restarts the count of a message's delivery attempts."}
	case ExpiryNotCounted:
		return description{"ExpiryNotCounted", "Messages expire without being counted as discarded."}
	case WritesAboveLevel:
		return description{"WritesAboveLevel", "A leader writes at the newest level before it is in force."}
	case AppliesRulesAboveLevel:
		return description{"AppliesRulesAboveLevel", "A new release applies its new rules before their level is in force."}
	case BootstrapByMajority:
		return description{"BootstrapByMajority", "A new cluster is bootstrapped when a majority of its nodes are present and empty."}
	case PlacementFromNodeList:
		return description{"PlacementFromNodeList", "A node computes its sets from the list of nodes in its configuration."}
	case ClusterIDFromName:
		return description{"ClusterIDFromName", "A cluster's id is derived from its name."}
	case TimeoutBlamedOnSecret:
		return description{"TimeoutBlamedOnSecret", "A TLS handshake that times out is reported as a failed authentication."}
	case EmptyReplicaVotes:
		return description{"EmptyReplicaVotes", "A replica on a wiped disk votes before it has recovered all its data."}
	case PastMembership:
		return description{"PastMembership", "A replica that fetched a state from when it was the only voter acts as the only voter."}
	case FullestDiskCounts:
		return description{"FullestDiskCounts", "Sends are rejected as soon as one disk of a set is full, although a majority has space."}
	case RepeatsWhatMayBeStored:
		return description{"RepeatsWhatMayBeStored", "A send whose reply was lost is retried, although it may have been stored."}
	case ForgetsTheHint:
		return description{"ForgetsTheHint", "The search for a leader ignores the leader hints in replies."}
	case AnswersTwice:
		return description{"AnswersTwice", "A request continues although it was cancelled while it waited for a leader."}
	case ExpiredRequestExecuted:
		return description{"ExpiredRequestExecuted", "A leader executes a request whose expiry time has passed."}
	case AnswersBeforeExpiry:
		return description{"AnswersBeforeExpiry", "A request without an answer is given up or repeated while it can still be executed."}
	case RelayDropsExpiry:
		return description{"RelayDropsExpiry", "A node relays a request without its expiry time."}
	case TransportDropsExpiry:
		return description{"TransportDropsExpiry", "A call to another node is sent without its expiry time."}
	case AbandonedCallProposed:
		return description{"AbandonedCallProposed", "A leader proposes a queued call that was cancelled or has expired."}
	case AbandonedCommandProposed:
		return description{"AbandonedCommandProposed", "The controller proposes a command that was cancelled or has expired."}
	case InterruptedAttemptIsEmpty:
		return description{"InterruptedAttemptIsEmpty", "A stopping node answers a receive that has an attempt id with no messages."}
	case AttemptMissedInLog:
		return description{"AttemptMissedInLog", "A leader answers a repeated receive with no messages while the first receive is not applied yet."}
	case AttemptAtSeveralShards:
		return description{"AttemptAtSeveralShards", "A receive with an attempt id asks another shard while one shard has not answered."}
	case ReplicaAlwaysCurrent:
		return description{"ReplicaAlwaysCurrent", "A node relies on its replica of set 0 although that replica has no contact with the leader."}
	case StaleMetadataServed:
		return description{"StaleMetadataServed", "A node keeps serving clients although it cannot learn of metadata changes."}
	case StallIgnored:
		return description{"StallIgnored", "A peer that answers pings counts as reachable although no data gets through."}
	case ReconnectEndsStall:
		return description{"ReconnectEndsStall", "A peer that loses large packets counts as reachable again after a new handshake."}
	case RelaysOnlyByHint:
		return description{"RelaysOnlyByHint", "A request goes through a third node only if that node has named the leader."}
	case UnreadyDuringElection:
		return description{"UnreadyDuringElection", "A node is not ready while one of its replicas knows no leader."}
	case ReadyWithoutRoute:
		return description{"ReadyWithoutRoute", "A node is ready although it cannot reach a leader that other nodes reach."}
	case MovedTwice:
		return description{"MovedTwice", "Messages that a job has moved are also returned to their queue."}
	case ZonesForgotten:
		return description{"ZonesForgotten", "Replicas of one set are put into the same zone."}
	case SetNumberUsedAgain:
		return description{"SetNumberUsedAgain", "A new set reuses the number of an abandoned set, of which some nodes have replicas."}
	case BackupWithoutBarrier:
		return description{"BackupWithoutBarrier", "Transfers between sets continue while a backup determines where each set's log ends."}
	case ServesAgainAfterTimeout:
		return description{"ServesAgainAfterTimeout", "A set serves a handed-over placement unit again if it still has it a second later."}
	case AnswersAfterHandOver:
		return description{"AnswersAfterHandOver", "The old owner of a placement unit accepts requests after handing it over."}
	case SealLeavesSessions:
		return description{"SealLeavesSessions", "The deduplication state of a sealed shard omits the producer sessions."}
	case DeadLetterNumbersRestart:
		return description{"DeadLetterNumbersRestart", "A shard that reuses a retired shard's ordinal restarts the numbers of its dead letters."}
	case HandlesRestart:
		return description{"HandlesRestart", "A shard that reuses a retired shard's ordinal restarts the numbers of its handles."}
	case IDUsedAsLocation:
		return description{"IDUsedAsLocation", "A prepared message that was copied to another set is read at the log index in its id."}
	case ImportedNow:
		return description{"ImportedNow", "Messages that are copied to another set get the time of the copy as their send time."}
	case PollLeftBehind:
		return description{"PollLeftBehind", "Polls stay parked at a shard that is sealed."}
	case GapAccepted:
		return description{"GapAccepted", "A copy applies a change although an earlier change is missing."}
	case ChangeAppliedTwice:
		return description{"ChangeAppliedTwice", "A copy applies a resent change a second time."}
	case CopyUsesLocalTime:
		return description{"CopyUsesLocalTime", "A copy applies operations at the time of its own set instead of the time of the change."}
	case GroupFreedByFirstDelete:
		return description{"GroupFreedByFirstDelete", "A FIFO group delivers new messages as soon as the first message of a receive is deleted."}
	case SeveralMessagesOfGroup:
		return description{"SeveralMessagesOfGroup", "A receive without the rules of SQS gets several messages of one FIFO group."}
	case KeyLeavesSharedLane:
		return description{"KeyLeavesSharedLane", "A group gets a lane of its own while it still has messages in a shared lane."}
	case GroupLimitExceeded:
		return description{"GroupLimitExceeded", "A group of a fair queue gets one message more than its limit of messages in flight."}
	case LockEndWakesNoGroup:
		return description{"LockEndWakesNoGroup", "The end of a lock does not wake the polls that wait for its group."}
	case ReadyOrderNotInSnapshot:
		return description{"ReadyOrderNotInSnapshot", "A snapshot omits the order in which the ready groups are served."}
	case GroupLanesNotLive:
		return description{"GroupLanesNotLive", "The list of live messages omits the lanes of groups."}
	case JobPassesSkippedMessage:
		return description{"JobPassesSkippedMessage", "A job moves the later messages of a group of which it has skipped a message."}
	case FailingGroupsHoldOthers:
		return description{"FailingGroupsHoldOthers", "The open circuit breaker of a FIFO subscription holds back all groups, although the endpoint responds."}
	case RetriesOutlastRetention:
		return description{"RetriesOutlastRetention", "A push that blocks later messages is retried until they have expired."}
	case DeadLetterQueueSealed:
		return description{"DeadLetterQueueSealed", "The dead-letter queue of a FIFO queue is moved by sealing, which spreads a group over two shards."}
	case DeadLetterPassesLock:
		return description{"DeadLetterPassesLock", "A message of a FIFO group is dead-lettered while an earlier message of the group is in flight."}
	case SequenceNumberByPosition:
		return description{"SequenceNumberByPosition", "The sequence numbers of FIFO queues and topics do not depend on the time, so a restore repeats them."}
	case ResendWithoutLock:
		return description{"ResendWithoutLock", "A resend does not lock its dead letter, so another node can resend it at the same time."}
	case GroupDelayIgnored:
		return description{"GroupDelayIgnored", "A FIFO queue delivers a delayed message at once."}
	case DueMessageLeavesGroup:
		return description{"DueMessageLeavesGroup", "A delayed message of a fair queue is delivered outside its group, so the group's limit does not apply."}
	case CancelIgnored:
		return description{"CancelIgnored", "A cancelled message is still delivered."}
	case NewDelayHalved:
		return description{"NewDelayHalved", "A message that gets another delay waits only half as long."}
	case TakenWithoutForce:
		return description{"TakenWithoutForce", "A change by id takes a message from its consumer, although the request does not allow that."}
	case TakenReceiptStaysValid:
		return description{"TakenReceiptStaysValid", "A consumer can still use the receipt of a message that an operator has taken from it."}
	case PauseIgnored:
		return description{"PauseIgnored", "A paused queue delivers messages."}
	case IDEntryMissing:
		return description{"IDEntryMissing", "The message index does not record the ids of delayed messages, so they cannot be cancelled."}
	case RetryWaitsForAllGroups:
		return description{"RetryWaitsForAllGroups", "A retry waits until all other groups have had a turn."}
	case PreferredPriorityIgnored:
		return description{"PreferredPriorityIgnored", "A shard ignores which priority has its turn among all shards."}
	case DelayedMessageOvertaken:
		return description{"DelayedMessageOvertaken", "Later messages of a FIFO group overtake a delayed message."}
	case BackoffNotDoubled:
		return description{"BackoffNotDoubled", "The pause before a retry does not grow with the number of deliveries."}
	case HandleValidDuringBackoff:
		return description{"HandleValidDuringBackoff", "A receipt handle stays valid during the pause that follows its lock."}
	case DedupIDOutlivesWindow:
		return description{"DedupIDOutlivesWindow", "A deduplication id is remembered for three times its window."}
	case FullDedupTableEvicts:
		return description{"FullDedupTableEvicts", "A full table of deduplication ids forgets its oldest ids instead of refusing the send."}
	case DedupIDsLostInMove:
		return description{"DedupIDsLostInMove", "The copy of a shard does not get the deduplication ids."}
	case PolicyOfFirstMessage:
		return description{"PolicyOfFirstMessage", "A filter policy treats all messages of a publish like the first message."}
	case InactiveSubscriptionMatches:
		return description{"InactiveSubscriptionMatches", "A subscription that is not confirmed gets messages."}
	case TopicDeliversDuplicate:
		return description{"TopicDeliversDuplicate", "A FIFO topic gives a duplicate to its subscriptions."}
	case SequenceNumberRepeated:
		return description{"SequenceNumberRepeated", "The leader ignores the sequence numbers that it has proposed and not applied yet."}
	case EmptyTopicFromStaleTable:
		return description{"EmptyTopicFromStaleTable", "A publish to a topic without subscriptions succeeds without a check of the routing table."}
	case ConfirmedWithoutMirror:
		return description{"ConfirmedWithoutMirror", "A synchronous placement unit replies before its mirror has the change."}
	case ServesAfterSwitch:
		return description{"ServesAfterSwitch", "The old site keeps serving a placement unit that it has handed over."}
	case CrossingAnswersBeforeExpiry:
		return description{"CrossingAnswersBeforeExpiry", "A request to the other site is given up or repeated while it can still be executed."}
	case LinkDropsExpiry:
		return description{"LinkDropsExpiry", "A call to the other site is sent without its expiry time."}
	case AnswersBeforeAsking:
		return description{"AnswersBeforeAsking", "A restarted site serves requests before it has checked for a failover by the other site."}
	case MirrorAcceptsGap:
		return description{"MirrorAcceptsGap", "A mirror applies a change although an earlier change is missing."}
	case MirrorAppliesTwice:
		return description{"MirrorAppliesTwice", "A mirror applies a resent change a second time."}
	case MirrorUsesLocalTime:
		return description{"MirrorUsesLocalTime", "A mirror applies changes at the time of its own set instead of the active unit's time."}
	case PromotedWithoutAdvance:
		return description{"PromotedWithoutAdvance", "A promoted placement unit continues with the positions and handles of its fork point."}
	case SeedDropsMirror:
		return description{"SeedDropsMirror", "A mirror drops its state when seeding begins."}
	case SourceForgetsEarly:
		return description{"SourceForgetsEarly", "The target of a transfer from a synchronous source replies before its mirror has the messages."}
	case InSyncSourceForgetsEarly:
		return description{"InSyncSourceForgetsEarly", "The target of a transfer stops waiting for its mirror when the link is down, although the source is in sync."}
	case ShareHoldsOthers:
		return description{"ShareHoldsOthers", "A queue that waits for its mirror holds the reply for all queues of a request."}
	case HeldRequestBlocksTopic:
		return description{"HeldRequestBlocksTopic", "A request that waits for a mirror blocks all deliveries of its topic to that set."}
	case TailNotReported:
		return description{"TailNotReported", "The reconciliation report omits the messages that only the old site has."}
	case RemovedMessageSearched:
		return description{"RemovedMessageSearched", "The reconciliation report waits for a deleted message that an unreachable replica might have."}
	case UndoneDeleteSucceeds:
		return description{"UndoneDeleteSucceeds", "A delete succeeds although a forced failover has undone its delivery."}
	case LeaseFromAnswer:
		return description{"LeaseFromAnswer", "A lease is counted from the response instead of the request."}
	case LeasesNotAwaited:
		return description{"LeasesNotAwaited", "A forced failover does not wait for the leases of the old site to expire."}
	case StopsWaitingUnannounced:
		return description{"StopsWaitingUnannounced", "A placement unit stops waiting for its mirror before the mirror knows of the new mode."}
	case OlderCopyAccepted:
		return description{"OlderCopyAccepted", "A site that has started from an older copy of its data passes the comparison of histories."}
	case UnlinksUnannounced:
		return description{"UnlinksUnannounced", "A site ends its link without telling the witness or the other site."}
	case StandaloneServesNothing:
		return description{"StandaloneServesNothing", "A site accepts to continue alone although it would serve no queue."}
	case TemporaryKeyIgnoresRule:
		return description{"TemporaryKeyIgnoresRule", "A temporary key still works after its trust rule was disabled."}
	case RevocationsNotMerged:
		return description{"RevocationsNotMerged", "A site adopts the metadata owner's keys before the two sites have merged their revocations."}
	case ExpiresWhileFenced:
		return description{"ExpiresWhileFenced", "Messages expire at a fenced site, before they are in the reconciliation report."}
	case DeletesUnreported:
		return description{"DeletesUnreported", "A queue is deleted although the other site may have acknowledged messages for it that are in no report."}
	case SkippedDeadLetterNotReported:
		return description{"SkippedDeadLetterNotReported", "The reconciliation report omits a dead letter that its queue has discarded as a duplicate."}
	case DeadLettersNotRenumbered:
		return description{"DeadLettersNotRenumbered", "Dead letters in transit keep their transfer numbers in a forced failover."}
	}
	return description{"None", "No deliberate bug."}
}
