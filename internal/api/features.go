package api

// A feature gate is the first level that has a feature. Its type is that of the level with which code must compare it, so that a
// comparison with another level does not compile.

// Gates for the rules and the snapshots of a data set.
const (
	FeatureFairRedelivery       = SetLevel(Level2) // in unordered queues, redelivered and new messages are received alternately
	FeatureRetentionFromDueTime = SetLevel(Level2) // a delayed message's retention and age count from its due time
	FeatureDowntimeExclusion    = SetLevel(Level2) // time in which a set was down does not count toward retention
	FeatureImmediateDeadLetter  = SetLevel(Level2) // a consumer can dead-letter a message at once; see ChangeVisibility.DeadLetter
	FeatureTombstoneCleanup     = SetLevel(Level2) // the ids of deleted queues are eventually forgotten
	FeatureLaneFolding          = SetLevel(Level2) // deleted, rewindable messages of many delay lanes are merged into one lane
	FeatureDeadLetterReason     = SetLevel(Level2) // DeadLetterNow carries a reason, and dead letters record their cause
	FeatureJoinedRequests       = SetLevel(Level2) // one operation may represent several requests; see Joined

	FeatureRenumberOnFailover = SetLevel(Level3) // a forced failover gives new transfer numbers to the dead letters that are in transit

	FeatureIDIndex    = SetLevel(Level4) // the message index maps the ids of delayed messages to their positions
	FeatureWallOffset = SetLevel(Level4) // the log records the offset of the wall clocks from cluster time, so a restart ends no lock early
)

// Gates for the metadata, and for requests that stay within the cluster or that every linked site understands.
const (
	FeatureMetadataDeltas    = ClusterLevel(Level2) // a node without a metadata replica receives only the changes of the metadata
	FeatureWallClockTimes    = ClusterLevel(Level2) // message times follow the machines' wall clocks, even after these jump
	FeatureConfiguredLimits  = ClusterLevel(Level2) // configured limits apply at every start, not only at bootstrap
	FeatureKeyManagement     = ClusterLevel(Level2) // access keys can be created, disabled and deleted at run time
	FeatureMembershipChanges = ClusterLevel(Level2) // replicas can be moved, and nodes added and removed, at run time
	FeatureJobs              = ClusterLevel(Level2) // jobs move messages to other queues, or delete them
	FeatureQueueMetrics      = ClusterLevel(Level2) // a set reports the load of all its queues; see ListLoads
	FeatureHeaders           = ClusterLevel(Level2) // messages may have headers
	FeatureUsers             = ClusterLevel(Level2) // there can be several accounts, and users with policies and keys
	FeatureMonitoring        = ClusterLevel(Level2) // nodes exchange their metrics, and the metadata has alarms
	FeatureSecretEncryption  = ClusterLevel(Level2) // secrets in the metadata may be encrypted; see package encrypt
	FeatureUsageMetering     = ClusterLevel(Level2) // traffic and storage are counted by the hour; see package meter
	FeatureTracing           = ClusterLevel(Level2) // operations name their caller, and their effects are traced; see package trace
	FeatureRelocation        = ClusterLevel(Level2) // queues and topics move between sets, and queues are split over several
	FeatureSites             = ClusterLevel(Level2) // a cluster may be linked with another, which mirrors each queue and topic
	FeatureAuditLog          = ClusterLevel(Level2) // metadata changes name their actor, and are recorded in AuditLedger

	FeatureSiteHistory        = ClusterLevel(Level3) // Sites has History
	FeatureIndexBlocks        = ClusterLevel(Level3) // Sites has ReachedBlocks, so site numbers above 9 can be checked
	FeatureRevocationRecords  = ClusterLevel(Level3) // revocations are recorded and merged between sites; a deleted queue that the other site still serves is kept
	FeatureEndpointEncryption = ClusterLevel(Level3) // the URL of a subscription is stored encrypted if it contains credentials
	FeatureSessionRevocation  = ClusterLevel(Level3) // the metadata records console sessions that ended before they expired
	FeaturePeerLevel          = ClusterLevel(Level3) // Sites has PeerLevel
	FeatureFailingMetric      = ClusterLevel(Level3) // alarms and their rules may have MetricFailing
	FeatureAuditDetails       = ClusterLevel(Level3) // names, owner and changed values in audit records; names of deleted accounts and users

	FeatureTagRevision   = ClusterLevel(Level4) // a change of tags raises the revision of the permissions
	FeatureDiscardCounts = ClusterLevel(Level4) // alarms and rules with MetricLost or MetricBlocked
	FeatureErasureAlarm  = ClusterLevel(Level4) // alarms and rules with MetricErasureOverdue; the erasure itself needs no level

	FeatureIssuerAlarm     = ClusterLevel(Level5) // alarms and rules with MetricIssuerFailing
	FeatureAuditedSubjects = ClusterLevel(Level5) // Audited.Subject
	FeatureConsoleTokens   = ClusterLevel(Level5) // every node refuses to exchange an ID token of the console

	FeatureLoadSummaries = ClusterLevel(Level4) // reports and history frames may omit queues that hold messages; see monitor.Summaries

	FeatureIDSalts      = ClusterLevel(Level5) // Sites.IDSalts
	FeatureFiveReplicas = ClusterLevel(Level5) // the metadata has a replication factor, and set 0 grows to five replicas
	FeatureMovableLinks = ClusterLevel(Level4) // SNSIdentity.BaseURL can be changed

	FeatureAuditedMessages = ClusterLevel(Level5) // audit records have an AuditedMessage
)

// Gates for data and requests that can reach the other site.
const (
	FeatureAccountAdmin = SharedLevel(Level3) // account administrators, offered shares, and alarm settings that belong to an account
	FeatureGroups       = SharedLevel(Level3) // MessageKeys, GroupPolicy, DedupPolicy, Backoff, Receive.Attempt and ListGroups

	// FeatureSQS stands for all that Amazon SQS needs beyond level 2: Receipt, AllReceiveOptions, Send.Delays, MessageAttributes,
	// SQSAttributes, a queue's delay, a visibility timeout of 0, the names of ValidQueueName, and deleting a dead-letter queue that
	// is in use.
	FeatureSQS = SharedLevel(Level3)

	// FeatureSNS stands for SNSTopic, SNSSubscription, FilterPolicy, TopicGroups, SigningKey, Publish.AllowUnmatched and the names of
	// ValidTopicName.
	FeatureSNS = SharedLevel(Level3)

	// FeatureDeadLetterTools stands for Peek.IDs, Peek.Dead, Peek.Summarize, JobSpec.ToSubscriptions and resending a dead letter.
	// A leader of an older release would ignore these fields.
	FeatureDeadLetterTools = SharedLevel(Level3)

	FeatureSettleOutcomes        = SharedLevel(Level4) // RequireLock in a Delete or ChangeVisibility, and single ReceiveOptions
	FeatureTrustRules            = SharedLevel(Level4) // AccessKey.Trust
	FeatureGroupedDelays         = SharedLevel(Level4) // Send.GroupedDelay and ChangeDelay
	FeatureScheduleOptions       = SharedLevel(Level4) // Receive.Schedule
	FeatureCopyIDs               = SharedLevel(Level4) // MessageAttributes.Copy
	FeatureDelayedDeliveries     = SharedLevel(Level4) // Spread.Delay
	FeatureAwaitedDeadLetter     = SharedLevel(Level4) // SQSAttributes.Awaited
	FeatureTaskUUIDs             = SharedLevel(Level4) // the handle of a message move task has a UUID
	FeatureSharedSubscribers     = SharedLevel(Level4) // the preset subscriber, and subscriptions of another account; see Subscription.Queue
	FeatureSubstitutions         = SharedLevel(Level4) // messages with substitutions, and the origin of their slots
	FeatureMessageChanges        = SharedLevel(Level4) // ChangeMessage, JobSpec.TakesRetries and ChangeVisibility.UntilRetry
	FeaturePause                 = SharedLevel(Level4) // ShardAttributes.Paused
	FeatureRestoredDedupIDs      = SharedLevel(Level4) // Transfer.Remember
	FeatureOptionalDedupID       = SharedLevel(Level4) // QueueAttributes.DedupIDOptional
	FeatureOrderedDeadLetters    = SharedLevel(Level4) // Receive.OrderedDeadLetters; a FIFO queue's delay must be below the age limit for dead letters
	FeatureReceiveAt             = SharedLevel(Level4) // Receive.At
	FeatureSequenceNumbers       = SharedLevel(Level4) // clients see sequence numbers that are made of Message.Order
	FeatureImportedDeadLetters   = SharedLevel(Level4) // Send.Imported
	FeatureReopenedSubscriptions = SharedLevel(Level4) // OpenShard.Reopen

	// FeatureRewindWindowBeyondCursor means that a deleted message leaves the rewind window even while an older message waits for its
	// first receive.
	FeatureRewindWindowBeyondCursor = SharedLevel(Level4)

	// FeatureFairRevocations keeps an account's revocation records from displacing those of accounts that have fewer. Both sites must
	// discard the same records.
	FeatureFairRevocations = SharedLevel(Level4)

	// FeatureKeyedNames names new SNS subscriptions by a keyed hash of their endpoint. A node of an older release would not find such a
	// subscription, and would create a second one.
	FeatureKeyedNames = SharedLevel(Level4)

	FeatureLateDeletes        = SharedLevel(Level5) // Delete.AnyDelivery
	FeatureHandlerLocks       = SharedLevel(Level5) // Pin, UnlessPinned, Uncounted and Failure in a ChangeVisibility
	FeatureSharePresets       = SharedLevel(Level5) // a share may have several presets
	FeatureAWSActionKey       = SharedLevel(Level5) // policies may have the condition key cmq:aws_action
	FeatureSkippedTransfers   = SharedLevel(Level5) // OpenShard.SkipTransfers
	FeatureCurrentPeerVersion = SharedLevel(Level5) // the other site synchronizes its table before it reports its version

	FeatureDuplicateSubscriptions = SharedLevel(Level5) // Subscription.DuplicateOf

	// FeatureLongTopicRetention lets a topic retain messages for more than a day. An older leader would repeat the failed
	// push of such a message without a pause.
	FeatureLongTopicRetention = SharedLevel(Level5)
	FeatureFreedGroups        = SharedLevel(Level5) // FreeGroup in a ChangeDelay or ChangeMessage

	// FeatureFilterBudget means that every leader refuses a publish that is too costly for the topic's filter policies, so that routers
	// need not check it.
	FeatureFilterBudget = SharedLevel(Level4)

	FeatureShortNumbers = SharedLevel(Level5) // QueueAttributes.ShortNumbers; both sites must show the same sequence numbers

	FeatureFailedMessages        = SharedLevel(Level5) // StateFailed, ChangeFailed, Forget.Cause and MetricFailed
	FeatureAwaitingSubscriptions = SharedLevel(Level5) // PushAttributes.AwaitedDeadLetter
	FeatureDeadLetterTags        = SharedLevel(Level5) // Transfer.Publications
)

// Gates for what a program can do, whichever level is in force.
const (
	FeatureContactReports     = ProgramLevel(Level4) // a node reports what it reaches, and its metadata version
	FeatureKeyLeases          = ProgramLevel(Level5) // a node grants leases on keys, and its revocations wait for them
	FeatureStallDetection     = ProgramLevel(Level4) // echo frames between nodes, and pongs that report progress
	FeatureSettingsComparison = ProgramLevel(Level4) // a node reports its settings
	FeatureStorageEncryption  = ProgramLevel(Level4) // encrypted data directories and backups
)

// Gates for encodings. They are compared with the level at which a value is written.
const (
	FeatureCompactRequests = Level(Level2) // a request between nodes encodes only the fields of its kind

	// FeatureTaggedFields stands for the encoding of Tags in the log, the metadata and the requests between nodes. Data for the other
	// site has it only if a field needs this level.
	FeatureTaggedFields = Level(Level4)
)

// The parts of wider features that a data set applies and stores. Its replicas can agree only on the level in their own log.
const (
	FeatureWallClockTimesInSet           = SetLevel(FeatureWallClockTimes)
	FeatureJobsInSet                     = SetLevel(FeatureJobs)
	FeatureUsageMeteringInSet            = SetLevel(FeatureUsageMetering)
	FeatureTracingInSet                  = SetLevel(FeatureTracing)
	FeatureRelocationInSet               = SetLevel(FeatureRelocation)
	FeatureRewindWindowBeyondCursorInSet = SetLevel(FeatureRewindWindowBeyondCursor)
	FeatureSitesInSet                    = SetLevel(FeatureSites)
	FeatureFailingMetricInSet            = SetLevel(FeatureFailingMetric)
	FeatureDiscardCountsInSet            = SetLevel(FeatureDiscardCounts)         // Discards in the snapshot, but not in a copy or mirror
	FeatureReopenedSubscriptionsInSet    = SetLevel(FeatureReopenedSubscriptions) // a mirror keeps no tombstone of a subscription
)

// The parts of shared features that the metadata stores. These gates decide its formats and local rules, but never whether a client may
// use the feature.
const (
	FeatureAccountAdminInMetadata    = ClusterLevel(FeatureAccountAdmin)
	FeatureSQSInMetadata             = ClusterLevel(FeatureSQS)
	FeatureSNSInMetadata             = ClusterLevel(FeatureSNS)
	FeatureTrustRulesInMetadata      = ClusterLevel(FeatureTrustRules)
	FeatureSequenceNumbersInMetadata = ClusterLevel(FeatureSequenceNumbers)
	FeatureShortNumbersInMetadata    = ClusterLevel(FeatureShortNumbers) // Sites.LongNumbers

	FeatureAdvanceVersion = ClusterLevel(Level5) // meta.AdvanceVersion
)

// Gates for ending and changing temporary access.
const (
	FeatureSubjectBlocks = SharedLevel(Level5) // SubjectBlock, TemporaryID.Fingerprint and AccessKey.Creator
	FeatureRuleChanges   = SharedLevel(Level5) // meta.SetTrustRule and AccessKey.MaxDuration
	FeatureBlockedSubs   = SharedLevel(Level6) // meta.BlockOfSub

	FeatureKeyDetailsInMetadata = ClusterLevel(Level5) // the commands and snapshot fields of both features
)

// FeatureRefusalAlarm gates MetricRefusing, and the refusals in the reports of nodes.
const FeatureRefusalAlarm = ClusterLevel(Level6)

// FeatureBackupAge gates meta.RecordBackup and MetricBackupAge.
const FeatureBackupAge = ClusterLevel(Level5)

// Gates for the protection of stored data.
const (
	FeatureNodeStorage         = ClusterLevel(Level5) // meta.SetNodeStorage
	FeatureConfigurationAlarms = ClusterLevel(Level5) // MetricRestartBlocked and MetricSettingsDiffer
	FeatureRestartCheck        = ProgramLevel(Level5) // adminapi.CheckRestart
	FeatureJobRedaction        = SharedLevel(Level5)  // command.SetJobState.Spec
)

// FeatureNearlyFullSets gates meta.SetNearlyFullSets.
const FeatureNearlyFullSets = ClusterLevel(Level6)

// Gates for lost sets.
const (
	FeatureLostSets        = ClusterLevel(Level5) // the metadata lists the lost sets
	FeatureSpareShards     = SharedLevel(Level5)  // spare shards
	FeatureSpareRetirement = SetLevel(Level5)     // a set retires a spare shard that is not sealed
)

// FeatureKeptDeadLetters gates Clear.KeepLeaving, ChangeMessage.NoExpiry and DeadLetterFailed.
const FeatureKeptDeadLetters = SharedLevel(Level6)

// Linked standard queues with several shards.
const (
	FeatureAssignments           = SharedLevel(Level6)  // Assignment, Send.RepeatOnly and Transfer.Query
	FeatureAssignmentsInMetadata = ClusterLevel(Level6) // meta.AssignShards
)

// FeatureArrivalSlots gates the slot in the trace event of a delayed arrival, which older releases would show as a count.
const FeatureArrivalSlots = SetLevel(Level6)

// FeatureEscapedHandles gates the form of SQS's receipt handles that avoids hyphens. Any node of both sites may get a handle.
const FeatureEscapedHandles = SharedLevel(Level6)

// Gates for the counts of filtered and discarded messages.
const (
	FeatureFilteredCounts  = SetLevel(Level6)     // subscriptions count and trace the messages that they filter out
	FeatureLastingCounts   = SetLevel(Level6)     // mirrors count too, and a retired shard leaves its Discards
	FeatureRetiredDiscards = ClusterLevel(Level6) // Placement.Discards
	FeatureCountsInSeeds   = SharedLevel(Level6)  // command.SetDiscards in the seed of a mirror
)

// Gates for nodes that are short of memory.
const (
	FeatureCombinedGroups = SharedLevel(Level6) // GroupKey.Combinable in an operation
	FeatureReturnedFirst  = SharedLevel(Level6) // Receive.ReturnedFirst
	FeatureMemoryPressure = SetLevel(Level6)    // replicas report their memory pressure to each other

	// FeatureMemoryShares means that replicas report their budgets too, so that a leader can tell small shards from large ones.
	FeatureMemoryShares = SetLevel(Level7)
	FeatureMemoryAlarm  = ClusterLevel(Level7) // alarms and rules with MetricMemoryPercent
)

// Gates for rewinds.
const (
	FeatureRewindToMessage = SharedLevel(Level6) // the optional fields of Rewind
	FeatureRewindInFlight  = SharedLevel(Level6) // command.Rewind.InFlight
)

// Gates for the settings of subscriptions.
const (
	FeatureQueueDelay = SharedLevel(Level6) // PushAttributes.QueueDelay
	FeatureSCFFormat  = SharedLevel(Level6) // FormatSCF
)

// Gates for full disks.
const (
	FeatureReceivesPastHard = SetLevel(Level7)    // replicas tell each other when only their reserve of disk space is left
	FeatureFullMirrors      = SharedLevel(Level7) // command.AckFull
	FeatureDeleteWaiting    = SharedLevel(Level7) // DeleteWaiting
)

// FeatureSenders gates the preset sender, and the URLs for plain POSTs. An earlier release would deny such a user
// everything, and would answer such a POST with status 200.
const FeatureSenders = SharedLevel(Level7)

// FeatureUnwrap gates Peek.Unwrap, which an earlier release would ignore.
const FeatureUnwrap = SharedLevel(Level5)

// Gates for the order of messages.
const (
	FeatureWaitingDeadLetters = SharedLevel(Level5) // InOrder in a DeadLetterNow or ChangeMessage
	FeatureMergedPeeks        = SharedLevel(Level5) // Peek.ByArrival
)

// FeatureMirrorAbortsMove lets a topic without subscriptions become a mirror while it is being moved, which aborts the move.
// Below this level, its first subscription makes such a topic active, even at the site that is not its home.
const FeatureMirrorAbortsMove = SetLevel(Level7)

// FeaturePushPace gates PushResult.Pace. An earlier release would read a success that has it as a failure.
const FeaturePushPace = SharedLevel(Level7)

// FeatureWebhooks gates a subscription's NewEndpoint, PushHeaders, StandardWebhooks and IfVersion, and the levels of
// agents.
const FeatureWebhooks = SharedLevel(Level7)

// FeaturePacing gates PushAttributes.FixedPacing, and Pace.Slowdown, with which an earlier release would not read
// Pace.Throttled.
const FeaturePacing = SharedLevel(Level8)

// FeatureAllowFiltered is the level from which all nodes accept unmatched=accept in the URL of a plain POST. An earlier
// release refuses every request to such a URL, so no error recommends it before.
const FeatureAllowFiltered = SharedLevel(Level8)

// FeatureWebhookSalt gates PushAttributes.WebhookSalt. Below it, a subscription gets Standard Webhooks without a salt.
const FeatureWebhookSalt = SharedLevel(Level8)

// FeatureMovedRates is the level from which the reports of the monitor have the rates of Flow.Moved.
const FeatureMovedRates = ClusterLevel(Level5)

// FeatureErrorReasons stands for Error.ReasonFields between nodes. Errors also go to the other site, so code must
// compare this constant with Sites.SharedLevel.
const FeatureErrorReasons = SharedLevel(Level5)

// FeatureReplay gates Topic.Rewind, PushAttributes.ReplayFrom, Replay, ReplayPage and Spread.Published.
const FeatureReplay = SharedLevel(Level8)

// FeatureHistoryBegins gates ReplayStart.HistoryBegins. The leader drops that field below it, and refuses no replay.
const FeatureHistoryBegins = SharedLevel(Level9)

// FeatureReplayByGroup gates ReplayStart.MaxBlocked, and the optional fields of ReplayPage. A replay that began below
// this level keeps the earlier rules: its copies go before all other messages, and a failing group stops it.
const FeatureReplayByGroup = SharedLevel(Level9)

// FeatureForkRelease gates MirrorReleaseForkMessages. It is a level of the set, because a site that is lost cannot
// raise the shared level.
const FeatureForkRelease = SetLevel(Level9)

// FeatureAuditedReplays gates AuditCount.ReplayFrom.
const FeatureAuditedReplays = ClusterLevel(Level8)

// FeatureIndexedPublish lets a leader fill an entry with publishes according to the subscriptions that they visit. A
// replica of an earlier release visits all subscriptions of the topic for each, and would take too long for that entry.
const FeatureIndexedPublish = SetLevel(Level8)

// FeatureGathering lets the controller move queues to the set of their topic. It changes no format, but a controller or
// a leader of an earlier release would not recognize such a queue, and relieve its set by sealing.
const FeatureGathering = ClusterLevel(Level8)

// FeatureRawGathering extends FeatureGathering to subscriptions of FormatSNSRaw. Leaders report their topics only
// from this level, because a controller of an earlier release would act on the reports, in the middle of an upgrade.
const FeatureRawGathering = ClusterLevel(Level9)

// FeatureConsumersPassFullMirror lets consumers go on while a synchronous mirror is full. An earlier release would list
// their changes in a reconciliation report as never acknowledged, and its command.AckFull says nothing about a promotion.
const FeatureConsumersPassFullMirror = SharedLevel(Level8)

// Gates for command.StageShared, with which a seed brings each body of a topic once.
const (
	FeatureSharedBodiesInSeeds = SharedLevel(Level9) // for a mirror
	FeatureSharedBodiesInMoves = SetLevel(Level9)    // for a copy on another set, whatever the other site supports
)

// Gates for the pages in which the receiver of a seed lists the messages that it has.
const (
	FeaturePagedRanges   = SharedLevel(Level9) // command.Ack.Unlisted and command.PurposeListRanges
	FeaturePagedLaneEnds = SetLevel(Level9)    // Handover.FromShard, and LaneEnds in the later Exports of a feed
)

// FeatureSQSExtensions gates QueueAttributes.SQSExtensions.
const FeatureSQSExtensions = SharedLevel(Level9)

// FeatureHolesPressure lets a replica report that holes fill their share of its node's memory. An earlier release
// rejects a message with that flag.
const FeatureHolesPressure = SetLevel(Level9)

// FeatureIgnoreFiles is the level of the programs that know adminapi.IgnoreFiles. Earlier ones refuse to stop a node
// with a wrong file, and then do not say whether the cluster needs that node.
const FeatureIgnoreFiles = ProgramLevel(Level6)

// FeatureCopyLists is the level from which every leader serves a backup the lists and stand-in snapshots of package
// copylist.
const FeatureCopyLists = SetLevel(Level5)

// FeatureControlCalls is the level of the programs that accept a connection for control calls.
const FeatureControlCalls = ProgramLevel(Level5)

// FeatureBusyCauses is the level from which nodes can decode the cause of ErrBusy.
const FeatureBusyCauses = SharedLevel(Level5)
