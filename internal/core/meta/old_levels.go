package meta

import "github.com/opencmq/cmq/internal/api"

// This file has the gates up to api.FloorLevel. No cluster serves below that level, but its log and its snapshots may
// have been written there, and a new cluster begins at the first level. Every entry must give the result that it gave
// when it was written. That includes refusals: a command that was refused for its level is in the log, and executing it
// now would shift the ids of all later queues. So no value in this file ever changes.
//
// The data of test/golden never falls below the gate in the following comparisons, so it would not show their loss.
//
// The proposer refuses first, so they are only a second defence:
//   - the levels in commandTable, featureSites in checkMode, featureAccountAdminInMetadata for the owner of an alarm,
//     featureEndpointEncryption, and the setting filterHeader.
//
// The proposer refuses first, but a new link lowers the shared level to 2, also for a command that is in flight:
//   - the levels of the other settings, checkOldSharedLevel, featureAssignments, featureSpareShards,
//     featureSharedSubscribers, featureRuleChanges in SetTrustRule, and featureSNS for the scope of a grant.
//
// Nothing below the gate produces the case:
//   - featureUsers in accounts.go, and featureKeyManagement in keys.go. At the first level the key comes with
//     Bootstrap, although that release could have proposed PutKey and DeleteKey.
//   - featureRetiredDiscards and featureLostSets at the end of a relocation. No set reports discards, and no spare
//     shard exists.
//
// A log can have the case, but no stored log has it:
//   - the gates in adopt.go, when the other site has a higher level and offers its records;
//   - featureDuplicateSubscriptions, when both sites create the same subscription while they are apart;
//   - featureAssignmentsInMetadata in siblingLoad, when a queue gets more shards without named sets;
//   - featureFiveReplicas in adoptBootstrapFactor, where both branches agree, since no set had five replicas.
//
// CanMoveLinks is only a query. It predicts the refusal after a new link.

// Gates that are compared with the level of the metadata. Those that end with InMetadata decide the formats and the
// local rules of a feature that clients can use only at the shared level of the same name.
const (
	featureWallClockTimes    = api.ClusterLevel(api.Level2) // times follow the wall clocks, even after these jump
	featureConfiguredLimits  = api.ClusterLevel(api.Level2) // configured limits apply at every start
	featureKeyManagement     = api.ClusterLevel(api.Level2) // access keys have a history, and can be disabled
	featureMembershipChanges = api.ClusterLevel(api.Level2) // replicas can be moved, and nodes added and removed
	featureUsers             = api.ClusterLevel(api.Level2) // several accounts, and users with policies and keys
	featureMonitoring        = api.ClusterLevel(api.Level2) // alarms
	featureSecretEncryption  = api.ClusterLevel(api.Level2) // secrets may be encrypted; see package encrypt
	featureUsageMetering     = api.ClusterLevel(api.Level2) // ledgers
	featureRelocation        = api.ClusterLevel(api.Level2) // queues and topics move between sets, and queues split
	featureSites             = api.ClusterLevel(api.Level2) // a cluster may be linked with another
	featureAuditLog          = api.ClusterLevel(api.Level2) // changes name their actor, and are audited

	featureRevocationRecords      = api.ClusterLevel(api.Level3) // revocations are recorded, and merged between sites
	featureEndpointEncryption     = api.ClusterLevel(api.Level3) // a URL with credentials is stored encrypted
	featureSessionRevocation      = api.ClusterLevel(api.Level3) // console sessions that ended early are recorded
	featureAuditDetails           = api.ClusterLevel(api.Level3) // audit records have names, owner and changed values
	featureAccountAdminInMetadata = api.ClusterLevel(api.Level3) // alarm settings may belong to an account
	featureSQSInMetadata          = api.ClusterLevel(api.Level3) // a dead-letter queue in use can be deleted
	featureSNSInMetadata          = api.ClusterLevel(api.Level3) // the signing key, and forced and conditional deletions

	featureTagRevision               = api.ClusterLevel(api.Level4) // a change of tags raises the permissions' revision
	featureDiscardCounts             = api.ClusterLevel(api.Level4) // a tombstone has the destination of SNS
	featureMovableLinks              = api.ClusterLevel(api.Level4) // api.SNSIdentity.BaseURL can be changed
	featureTrustRulesInMetadata      = api.ClusterLevel(api.Level4) // api.AccessKey.Trust
	featureSequenceNumbersInMetadata = api.ClusterLevel(api.Level4) // snapshots have the start of sequence numbers

	featureAuditedSubjects        = api.ClusterLevel(api.Level5) // api.Audited.Subject
	featureAuditedMessages        = api.ClusterLevel(api.Level5) // api.AuditedMessage
	featureIDSalts                = api.ClusterLevel(api.Level5) // api.Sites.IDSalts
	featureFiveReplicas           = api.ClusterLevel(api.Level5) // the replication factor
	featureAdvanceVersion         = api.ClusterLevel(api.Level5) // AdvanceVersion
	featureBackupAge              = api.ClusterLevel(api.Level5) // RecordBackup
	featureNodeStorage            = api.ClusterLevel(api.Level5) // SetNodeStorage
	featureLostSets               = api.ClusterLevel(api.Level5) // the list of lost sets
	featureShortNumbersInMetadata = api.ClusterLevel(api.Level5) // api.Sites.LongNumbers
	featureKeyDetailsInMetadata   = api.ClusterLevel(api.Level5) // blocks, changes of trust rules, and keyDetails

	featureNearlyFullSets        = api.ClusterLevel(api.Level6) // SetNearlyFullSets
	featureRetiredDiscards       = api.ClusterLevel(api.Level6) // api.Placement.Discards
	featureAssignmentsInMetadata = api.ClusterLevel(api.Level6) // AssignShards; a queue's shards avoid each other

	featureAuditedReplays = api.ClusterLevel(api.Level8) // api.AuditCount.ReplayFrom
)

// Gates that are compared with the level that both sites have.
const (
	featureSQS = api.SharedLevel(api.Level3) // the names of api.ValidQueueName, and api.SQSSettings
	featureSNS = api.SharedLevel(api.Level3) // the names of api.ValidTopicName, the settings of SNS, and filter policies

	featureTrustRules         = api.SharedLevel(api.Level4) // AddTrustRule
	featureGroupedDelays      = api.SharedLevel(api.Level4) // a queue may have a delay and a limit for each group
	featureAwaitedDeadLetter  = api.SharedLevel(api.Level4) // api.SQSAttributes.Awaited
	featureSharedSubscribers  = api.SharedLevel(api.Level4) // subscriptions of another account
	featureOrderedDeadLetters = api.SharedLevel(api.Level4) // a FIFO queue's delay is below its age limit
	featureSequenceNumbers    = api.SharedLevel(api.Level4) // sequence numbers are made of api.Message.Order
	featureFairRevocations    = api.SharedLevel(api.Level4) // no account's revocations displace those of a smaller one

	featureDuplicateSubscriptions = api.SharedLevel(api.Level5) // api.Subscription.DuplicateOf
	featureShortNumbers           = api.SharedLevel(api.Level5) // api.QueueAttributes.ShortNumbers
	featureAwaitingSubscriptions  = api.SharedLevel(api.Level5) // api.PushAttributes.AwaitedDeadLetter
	featureSubjectBlocks          = api.SharedLevel(api.Level5) // BlockSubject and api.AccessKey.Creator
	featureRuleChanges            = api.SharedLevel(api.Level5) // SetTrustRule and api.AccessKey.MaxDuration
	featureSpareShards            = api.SharedLevel(api.Level5) // spare shards, and DeferPurge

	featureBlockedSubs = api.SharedLevel(api.Level6) // BlockOfSub
	featureAssignments = api.SharedLevel(api.Level6) // a linked standard queue may have several shards
	featureSCFFormat   = api.SharedLevel(api.Level6) // api.FormatSCF

	featureWebhooks = api.SharedLevel(api.Level7) // api.SubscriptionSettings.IfVersion

	featureWebhookSalt = api.SharedLevel(api.Level8) // api.PushAttributes.WebhookSalt
	featureReplay      = api.SharedLevel(api.Level8) // api.SubscriptionSettings.ReplayFrom
)

// checkOldSharedLevel refuses the commands whose first check is the shared level.
//
// The other refusals for an old level follow further checks of their command. They cannot move here: a command with two
// faults would get another error, and errors are part of State.Sum.
func (t *tables) checkOldSharedLevel(c Command) *api.Error {
	var needed api.SharedLevel
	switch c := c.(type) {
	case *CreateSigningKey:
		needed = featureSNS
	case *AddTrustRule:
		needed = choose(c.Rule.MaxDuration != 0, featureRuleChanges, featureTrustRules)
	case *BlockSubject:
		needed = choose(isOfSub(c.Subject), featureBlockedSubs, featureSubjectBlocks)
	}
	if t.SharedLevel() < needed {
		return api.ErrUpgradePending
	}
	return nil
}

// settingLevels has the first shared level of each setting, by api.Setting.Name. The first level is omitted.
type settingLevels map[string]api.SharedLevel

// oldSettings has the settings up to api.FloorLevel. A later setting names its level in api.Setting.AddedIn.
var oldSettings = struct{ queue, topic, subscription settingLevels }{
	queue: settingLevels{
		"delaySeconds": api.Level3, "retryDelaySeconds": api.Level3, "maxRetryDelaySeconds": api.Level3,
		"fifo": api.Level3, "maxInFlightPerGroup": api.Level3, "maxGroups": api.Level3,
		"dedupWindowSeconds": api.Level3, "maxDedupIds": api.Level3,
		"dedupByContent": api.Level3, "dedupPerGroup": api.Level3,
		"tags": api.Level3, "awsAttributes": api.Level3,
		"dedupIdOptional": api.Level4, "paused": api.Level4,
		"sqsExtensions": api.Level9,
	},
	topic: settingLevels{
		"fifo": api.Level3, "dedupByContent": api.Level3, "dedupPerGroup": api.Level3,
		"tags": api.Level3, "awsAttributes": api.Level3,
		"rewindSeconds": api.Level8,
	},
	subscription: settingLevels{
		"filterHeader": api.Level2,
		"filterPolicy": api.Level3, "filterPolicyScope": api.Level3, "awsAttributes": api.Level3,
		"fifo": api.Level3, "maxInFlightPerGroup": api.Level3,
		"awaitedDeadLetterQueueName": api.Level5,
		"queueDelay":                 api.Level6,
		"newEndpoint":                api.Level7, "pushHeaders": api.Level7, "standardWebhooks": api.Level7,
		"pacing": api.Level8,
	},
}

// of returns the first level that has the setting, or 0 if all levels have it.
func (l settingLevels) of(s *api.Setting) api.SharedLevel { return max(l[s.Name], s.AddedIn) }

// required returns the lowest level that has all given settings of the table.
func (l settingLevels) required(table api.SettingTable) (level api.SharedLevel) {
	for i := range table {
		if table[i].IsGiven() {
			level = max(level, l.of(&table[i]))
		}
	}
	return level
}

// isAfterLevel3 reports whether a setting of a queue is later than level 3. The earlier ones have a format and audited
// names of their own.
func isAfterLevel3(s api.Setting) bool { return oldSettings.queue.of(&s) > api.Level3 }

// levelOfQueueSettings returns the lowest shared level at which the settings are applied. For SiteMode, see checkMode.
func levelOfQueueSettings(s *api.QueueSettings) api.SharedLevel {
	level := oldSettings.queue.required(s.Table())
	neverHides := s.VisibilityTimeout != nil && *s.VisibilityTimeout == 0
	if s.SQS != (api.SQSSettings{}) || neverHides {
		level = max(level, featureSQS)
	}
	if s.SQS.AwaitDeadLetter {
		level = max(level, featureAwaitedDeadLetter)
	}
	return level
}

// levelOfTopicSettings is like levelOfQueueSettings.
func levelOfTopicSettings(s *api.TopicSettings) api.SharedLevel {
	level := oldSettings.topic.required(s.Table())
	if hasSNSTopicSettings(s) {
		level = max(level, featureSNS)
	}
	return level
}

// levelOfSubscriptionSettings is like levelOfQueueSettings.
func levelOfSubscriptionSettings(s *api.SubscriptionSettings) api.SharedLevel {
	level := oldSettings.subscription.required(s.Table())
	if hasSNSSubscriptionSettings(s) {
		level = max(level, featureSNS)
	}
	if s.Format != nil && *s.Format == api.FormatSCF {
		level = max(level, featureSCFFormat)
	}
	if s.IfVersion != nil {
		level = max(level, featureWebhooks)
	}
	if s.ReplayFrom != nil {
		level = max(level, featureReplay)
	}
	return level
}

// checkGroupedDelay refuses a queue with a delay and a limit for each group below featureGroupedDelays.
func (t *tables) checkGroupedDelay(a *api.QueueAttributes) *api.Error {
	if t.SharedLevel() < featureGroupedDelays && a.Groups.MaxInFlight > 0 && a.Delay > 0 {
		return api.ErrUnsupported("a queue cannot have both delaySeconds and maxInFlightPerGroup until the upgrade to " +
			"feature level 4 is finalized; run cmq cluster version --finalize, also at a linked site")
	}
	return nil
}
