package meta

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// commandTable lists every type of command; commandRow explains the columns. It is never modified. Except for summary, the columns are
// formats or replicated rules, so they must not change once they are released.
//
// A new command takes the tag after the highest one in the table.
var commandTable = []*commandType{
	// The cluster.
	define(commandRow[Bootstrap]{
		tag: 1, unaudited: true,
		summary: func(c *Bootstrap) string {
			return fmt.Sprintf("bootstrap with %d nodes and %d sets", len(c.Nodes), len(c.Sets))
		},
	}),
	define(commandRow[PutNode]{
		tag:     2,
		audit:   func(c *PutNode) (string, string) { return "SetAddresses", fmt.Sprintf("node %d", c.Node.ID) },
		summary: func(c *PutNode) string { return fmt.Sprintf("node %d", c.Node.ID) },
	}),
	define(commandRow[CompleteTask]{
		tag: 7, unaudited: true,
		summary: func(c *CompleteTask) string { return fmt.Sprintf("shard %d is done", c.Shard) },
	}),
	define(commandRow[AdvanceVersion]{
		tag: 97, level: featureAdvanceVersion, global: true,
		audit: func(c *AdvanceVersion) (string, string) { return "RepairShard", fmt.Sprintf("shard %d", c.Shard) },
	}),
	define(commandRow[RaiseLevel]{
		tag:     16,
		audit:   func(c *RaiseLevel) (string, string) { return "Finalize", fmt.Sprintf("level %d", c.Level) },
		summary: func(c *RaiseLevel) string { return fmt.Sprintf("put level %d in force", c.Level) },
	}),
	define(commandRow[SetQuotas]{
		tag: 17, level: featureConfiguredLimits,
		audit:   func(c *SetQuotas) (string, string) { return "SetLimits", fmt.Sprintf("node %d", c.Node) },
		summary: func(c *SetQuotas) string { return fmt.Sprintf("limits of node %d", c.Node) },
	}),
	define(commandRow[RecordBackup]{ // the audit log has the backup's first read
		tag: 110, level: featureBackupAge, belowLevel: api.ErrUpgradePending, unaudited: true,
		summary: func(*RecordBackup) string { return "record a backup" },
	}),
	define(commandRow[SetClock]{
		tag: 22, level: featureWallClockTimes, unaudited: true,
		summary: func(c *SetClock) string {
			return fmt.Sprintf("set the offset from cluster time to displayed times to %v", time.Duration(c.Ahead)*time.Millisecond)
		},
	}),

	// Queues, topics and subscriptions.
	define(commandRow[CreateQueue]{
		tag: 3, global: true,
		audit:   func(c *CreateQueue) (string, string) { return "CreateQueue", "queue " + c.Owner + "/" + c.Name },
		summary: func(c *CreateQueue) string { return "create queue " + c.Name },
	}),
	define(commandRow[SetQueue]{
		tag: 4, global: true,
		audit:   func(c *SetQueue) (string, string) { return "SetQueueAttributes", "queue " + c.Owner + "/" + c.Name },
		summary: func(c *SetQueue) string { return "set queue " + c.Name },
	}),
	define(commandRow[DeleteQueue]{
		tag: 5, global: true,
		matches: func(c *DeleteQueue) bool { return !c.Force },
		audit:   func(c *DeleteQueue) (string, string) { return "DeleteQueue", "queue " + c.Owner + "/" + c.Name },
		summary: func(c *DeleteQueue) string { return "delete queue " + c.Name },
	}),
	define(commandRow[DeleteQueue]{
		tag: 73, level: featureSQSInMetadata, belowLevel: api.ErrUpgradePending, global: true,
		initial: DeleteQueue{Force: true},
		matches: func(c *DeleteQueue) bool { return c.Force },
		audit:   func(c *DeleteQueue) (string, string) { return "DeleteQueue", "queue " + c.Owner + "/" + c.Name },
		summary: func(c *DeleteQueue) string { return "delete queue " + c.Name + " and unbind its source queues" },
	}),
	define(commandRow[UnbindDeadLetter]{
		tag: 6, global: true,
		audit: func(c *UnbindDeadLetter) (string, string) {
			return "UnbindDeadLetter", "queue " + c.Owner + "/" + c.Name
		},
		summary: func(c *UnbindDeadLetter) string { return "unbind queue " + c.Name },
	}),
	define(commandRow[CreateTopic]{
		tag: 10, global: true,
		audit:   func(c *CreateTopic) (string, string) { return "CreateTopic", "topic " + c.Owner + "/" + c.Name },
		summary: func(c *CreateTopic) string { return "create topic " + c.Name },
	}),
	define(commandRow[SetTopic]{
		tag: 11, global: true,
		audit:   func(c *SetTopic) (string, string) { return "SetTopicAttributes", "topic " + c.Owner + "/" + c.Name },
		summary: func(c *SetTopic) string { return "set topic " + c.Name },
	}),
	define(commandRow[DeleteTopic]{
		tag: 12, global: true,
		matches: func(c *DeleteTopic) bool { return !c.Force },
		audit:   func(c *DeleteTopic) (string, string) { return "DeleteTopic", "topic " + c.Owner + "/" + c.Name },
		summary: func(c *DeleteTopic) string { return "delete topic " + c.Name },
	}),
	define(commandRow[DeleteTopic]{
		tag: 74, level: featureSNSInMetadata, belowLevel: api.ErrUpgradePending, global: true,
		initial: DeleteTopic{Force: true},
		matches: func(c *DeleteTopic) bool { return c.Force },
		audit:   func(c *DeleteTopic) (string, string) { return "DeleteTopic", "topic " + c.Owner + "/" + c.Name },
		summary: func(c *DeleteTopic) string { return "delete topic " + c.Name + " and its subscriptions" },
	}),
	define(commandRow[Subscribe]{
		tag: 13, global: true,
		audit: func(c *Subscribe) (string, string) {
			return "Subscribe", "subscription " + c.Owner + "/" + c.Topic + "/" + c.Name
		},
		summary: func(c *Subscribe) string { return "subscribe " + c.Topic + "/" + c.Name },
	}),
	define(commandRow[SetSubscription]{
		tag: 14, global: true,
		audit: func(c *SetSubscription) (string, string) {
			return auditActionOf(&c.Settings), "subscription " + c.Owner + "/" + c.Topic + "/" + c.Name
		},
		summary: func(c *SetSubscription) string { return "set subscription " + c.Topic + "/" + c.Name },
	}),
	define(commandRow[Unsubscribe]{
		tag: 15, global: true,
		matches: func(c *Unsubscribe) bool { return !c.IfExpired && c.If == nil },
		audit: func(c *Unsubscribe) (string, string) {
			return "Unsubscribe", "subscription " + c.Owner + "/" + c.Topic + "/" + c.Name
		},
		summary: func(c *Unsubscribe) string { return "unsubscribe " + c.Topic + "/" + c.Name },
	}),
	define(commandRow[Unsubscribe]{
		tag: 75, level: featureSNSInMetadata, belowLevel: api.ErrUpgradePending, global: true,
		initial: Unsubscribe{IfExpired: true},
		matches: func(c *Unsubscribe) bool { return c.IfExpired },
		audit: func(c *Unsubscribe) (string, string) {
			return "Unsubscribe", "subscription " + c.Owner + "/" + c.Topic + "/" + c.Name
		},
		summary: func(c *Unsubscribe) string {
			return "unsubscribe " + c.Topic + "/" + c.Name + " if its confirmation has expired"
		},
	}),
	define(commandRow[Unsubscribe]{
		tag: 78, level: featureSNSInMetadata, belowLevel: api.ErrUpgradePending, global: true,
		initial: Unsubscribe{If: new(api.SubscriptionCondition)},
		matches: func(c *Unsubscribe) bool { return c.If != nil },
		audit: func(c *Unsubscribe) (string, string) {
			return "Unsubscribe", "subscription " + c.Owner + "/" + c.Topic + "/" + c.Name
		},
		summary: func(c *Unsubscribe) string {
			return "unsubscribe " + c.Topic + "/" + c.Name + " if it is " + c.If.ID.String()
		},
	}),

	// The key that signs SNS envelopes.
	define(commandRow[CreateSigningKey]{
		tag: 76, level: featureSNSInMetadata, belowLevel: api.ErrUpgradePending, global: true,
		audit: func(*CreateSigningKey) (string, string) { return "CreateSigningKey", "the cluster" },
	}),
	define(commandRow[DiscardSigningKey]{
		tag: 77, level: featureSNSInMetadata, belowLevel: api.ErrUpgradePending,
		audit: func(*DiscardSigningKey) (string, string) { return "DiscardSigningKey", "the cluster" },
	}),

	// Access keys, console sessions and the encryption of secrets.
	define(commandRow[PutKey]{
		tag: 8, global: true,
		audit:   func(c *PutKey) (string, string) { return "CreateKey", "key " + c.Key.ID + " of " + c.Key.Owner },
		summary: func(c *PutKey) string { return "put access key " + c.Key.ID },
	}),
	define(commandRow[AddKey]{
		tag: 38, level: featureUsers, global: true,
		audit: func(c *AddKey) (string, string) {
			return "CreateKey", "key " + c.Key.ID + " of " + choose(c.Key.User == "", c.Key.Owner, "user "+c.Key.User)
		},
	}),
	define(commandRow[AddTrustRule]{
		tag: 79, level: featureTrustRulesInMetadata, belowLevel: api.ErrUpgradePending, global: true,
		audit:   (*AddTrustRule).describe,
		matches: func(c *AddTrustRule) bool { return c.Rule.MaxDuration == 0 },
	}),
	define(commandRow[AddTrustRule]{
		tag: 100, level: featureKeyDetailsInMetadata, belowLevel: api.ErrUpgradePending, global: true,
		audit:   (*AddTrustRule).describe,
		initial: AddTrustRule{Rule: api.AccessKey{MaxDuration: 1}},
		matches: func(c *AddTrustRule) bool { return c.Rule.MaxDuration != 0 },
	}),
	define(commandRow[SetTrustRule]{
		tag: 101, level: featureKeyDetailsInMetadata, belowLevel: api.ErrUpgradePending, global: true,
		audit: func(c *SetTrustRule) (string, string) { return "SetTrustRule", "key " + c.ID },
	}),
	define(commandRow[BlockSubject]{
		tag: 102, level: featureKeyDetailsInMetadata, belowLevel: api.ErrUpgradePending, global: true,
		audit: func(c *BlockSubject) (string, string) { return "BlockSubject", describeBlock(c.SubjectBlock) },
	}),
	define(commandRow[UnblockSubject]{
		tag: 103, level: featureKeyDetailsInMetadata, belowLevel: api.ErrUpgradePending, global: true,
		audit: func(c *UnblockSubject) (string, string) { return "UnblockSubject", describeBlock(c.SubjectBlock) },
	}),
	define(commandRow[DeleteKey]{
		tag: 9, global: true,
		audit:   func(c *DeleteKey) (string, string) { return "DeleteKey", "key " + c.ID },
		summary: func(c *DeleteKey) string { return "delete access key " + c.ID },
	}),
	define(commandRow[EnableKey]{
		tag: 18, level: featureKeyManagement, global: true,
		audit: func(c *EnableKey) (string, string) {
			return choose(c.Enabled, "EnableKey", "DisableKey"), "key " + c.ID
		},
		summary: func(c *EnableKey) string { return choose(c.Enabled, "enable", "disable") + " access key " + c.ID },
	}),
	define(commandRow[RecordKeyUse]{
		tag: 19, level: featureKeyManagement, unaudited: true,
		summary: func(c *RecordKeyUse) string { return "used access keys " + strings.Join(c.IDs, ", ") },
	}),
	define(commandRow[EndSession]{
		tag: 70, level: featureSessionRevocation, unaudited: true,
		summary: func(c *EndSession) string { return "end a console session of access key " + c.Key },
	}),
	define(commandRow[SetEncryptionKeys]{
		tag: 20, level: featureSecretEncryption, unaudited: true,
		summary: func(c *SetEncryptionKeys) string { return fmt.Sprintf("sealing keys of node %d", c.Node) },
	}),
	define(commandRow[ReencryptSecret]{
		tag: 21, level: featureSecretEncryption, unaudited: true,
		summary: func(*ReencryptSecret) string { return "seal a secret" },
	}),

	// Nodes and replica sets.
	define(commandRow[SetReplicas]{
		tag: 23, level: featureMembershipChanges,
		audit: func(c *SetReplicas) (string, string) { return "MoveReplicas", fmt.Sprintf("set %d", c.Set) },
	}),
	define(commandRow[ReportVoters]{
		tag: 24, level: featureMembershipChanges, unaudited: true,
		summary: func(c *ReportVoters) string { return fmt.Sprintf("set %d has the voters %v", c.Set, c.Voters) },
	}),
	define(commandRow[DrainNode]{
		tag: 25, level: featureMembershipChanges,
		audit: func(c *DrainNode) (string, string) {
			return choose(c.Draining, "DrainNode", "KeepNode"), fmt.Sprintf("node %d", c.Node)
		},
	}),
	define(commandRow[SetReplicationFactor]{
		tag: 85, level: featureFiveReplicas, belowLevel: api.ErrUpgradePending,
		audit: func(*SetReplicationFactor) (string, string) { return "SetReplicas", "cluster" },
	}),
	define(commandRow[RemoveNode]{
		tag: 26, level: featureMembershipChanges,
		audit: func(c *RemoveNode) (string, string) { return "RemoveNode", fmt.Sprintf("node %d", c.Node) },
	}),
	define(commandRow[SetZone]{
		tag: 27, level: featureMembershipChanges,
		audit: func(c *SetZone) (string, string) { return "SetZone", fmt.Sprintf("node %d", c.Node) },
	}),
	define(commandRow[SetNodeStorage]{
		tag: 105, level: featureNodeStorage, unaudited: true,
		summary: func(c *SetNodeStorage) string {
			return fmt.Sprintf("node %d has the storage keys [%s]", c.Node, c.Storage.Keys)
		},
	}),
	define(commandRow[CreateSet]{
		tag: 28, level: featureMembershipChanges,
		audit: func(*CreateSet) (string, string) { return "MakeSet", "" },
	}),
	define(commandRow[ReportReplicaCreated]{
		tag: 29, unaudited: true,
		summary: func(c *ReportReplicaCreated) string {
			return fmt.Sprintf("node %d has created its replica of set %d", c.Member.Node, c.Set)
		},
	}),
	define(commandRow[AbortSetCreation]{
		tag:   30,
		audit: func(c *AbortSetCreation) (string, string) { return "DropSet", fmt.Sprintf("set %d", c.Set) },
	}),
	define(commandRow[ReserveNodeID]{
		tag: 31, level: featureMembershipChanges,
		audit: func(c *ReserveNodeID) (string, string) { return "AddNode", fmt.Sprintf("node %d", c.Node) },
	}),

	// Accounts, users and permissions.
	define(commandRow[CreateAccount]{
		tag: 32, level: featureUsers, global: true,
		audit: func(c *CreateAccount) (string, string) { return "CreateAccount", "account " + c.Account.Number },
	}),
	define(commandRow[EnableAccount]{
		tag: 33, level: featureUsers, global: true,
		audit: func(c *EnableAccount) (string, string) {
			return choose(c.Enabled, "EnableAccount", "DisableAccount"), "account " + c.Number
		},
	}),
	define(commandRow[DeleteAccount]{
		tag: 34, level: featureUsers, global: true,
		audit: func(c *DeleteAccount) (string, string) { return "DeleteAccount", "account " + c.Number },
	}),
	define(commandRow[SetAccountQuotas]{
		tag: 42, level: featureUsers, global: true,
		audit: func(c *SetAccountQuotas) (string, string) { return "LimitAccount", "account " + c.Number },
	}),
	define(commandRow[SetMessageAudit]{
		tag: 51, level: featureUsers, global: true,
		audit: func(c *SetMessageAudit) (string, string) {
			return choose(c.Messages, "EnableMessageAudit", "DisableMessageAudit"), "account " + c.Number
		},
	}),
	define(commandRow[CreateUser]{
		tag: 35, level: featureUsers, global: true,
		audit: func(c *CreateUser) (string, string) {
			return "CreateUser", "user " + c.User.Number + " of " + c.User.Account
		},
	}),
	define(commandRow[EnableUser]{
		tag: 36, level: featureUsers, global: true,
		audit: func(c *EnableUser) (string, string) {
			return choose(c.Enabled, "EnableUser", "DisableUser"), "user " + c.Number
		},
	}),
	define(commandRow[DeleteUser]{
		tag: 37, level: featureUsers, global: true,
		audit: func(c *DeleteUser) (string, string) { return "DeleteUser", "user " + c.Number },
	}),
	define(commandRow[SetGrant]{
		tag: 39, level: featureUsers, global: true,
		audit: func(c *SetGrant) (string, string) {
			return choose(c.Given, "AttachPolicy", "DetachPolicy"), "user " + c.User + " policy " + c.Grant.Policy
		},
	}),
	define(commandRow[PutPolicy]{
		tag: 40, level: featureUsers, global: true,
		audit: func(c *PutPolicy) (string, string) {
			return "PutPolicy", "policy " + c.Policy.Account + "/" + c.Policy.Name
		},
	}),
	define(commandRow[DeletePolicy]{
		tag: 41, level: featureUsers, global: true,
		audit: func(c *DeletePolicy) (string, string) { return "DeletePolicy", "policy " + c.Account + "/" + c.Name },
	}),
	define(commandRow[PutShare]{
		tag: 43, level: featureUsers, global: true,
		audit: func(c *PutShare) (string, string) {
			x := &c.Share
			return choose(x.IsOffer(), "OfferShare", "Share"), resourcePrefix(x.Topic) + x.Owner + "/" + x.Name + " with " + x.With + " as " + x.GrantedPreset()
		},
	}),
	define(commandRow[DropShare]{
		tag: 44, level: featureUsers, global: true,
		audit: func(c *DropShare) (string, string) { return "Unshare", resourcePrefix(c.Topic) + c.With + "/" + c.As },
	}),

	// Usage and audit records.
	define(commandRow[TrimOutbox]{
		tag: 48, level: featureUsageMetering, unaudited: true,
		summary: func(*TrimOutbox) string { return "records have arrived in a ledger" },
	}),
	define(commandRow[WithActor]{tag: 49, level: featureAuditLog, unaudited: true}), // the wrapped command is audited and summarized
	define(commandRow[RecordRequests]{
		tag: 50, level: featureAuditLog, unaudited: true,
		matches: func(c *RecordRequests) bool { return !c.WithMessages },
		summary: func(c *RecordRequests) string { return fmt.Sprintf("%d audit records of requests", len(c.List)) },
	}),
	define(commandRow[RecordRequests]{
		tag: 98, level: featureAuditedMessages, unaudited: true,
		initial: RecordRequests{WithMessages: true},
		matches: func(c *RecordRequests) bool { return c.WithMessages && !c.WithReplays },
		summary: func(c *RecordRequests) string { return fmt.Sprintf("%d audit records of requests", len(c.List)) },
	}),
	define(commandRow[RecordRequests]{
		tag: 119, level: featureAuditedReplays, unaudited: true,
		initial: RecordRequests{WithMessages: true, WithReplays: true},
		matches: func(c *RecordRequests) bool { return c.WithMessages && c.WithReplays },
		summary: func(c *RecordRequests) string { return fmt.Sprintf("%d audit records of requests", len(c.List)) },
	}),

	// Alarms.
	define(commandRow[PutAlarmRule]{
		tag: 52, level: featureMonitoring,
		audit:   func(c *PutAlarmRule) (string, string) { return "PutAlarmRule", describeRuleForAudit(&c.Rule) },
		summary: func(c *PutAlarmRule) string { return "put alarm rule " + c.Rule.Name },
	}),
	define(commandRow[DeleteAlarmRule]{
		tag: 53, level: featureMonitoring,
		audit: func(c *DeleteAlarmRule) (string, string) { return "DeleteAlarmRule", "rule " + c.Name },
	}),
	define(commandRow[PutAlarmChannel]{
		tag: 54, level: featureMonitoring,
		audit: func(c *PutAlarmChannel) (string, string) {
			return "PutAlarmChannel", "channel " + c.Channel.Name + " to " + c.Channel.Target
		},
		summary: func(c *PutAlarmChannel) string { return "put alarm channel " + c.Channel.Name },
	}),
	define(commandRow[DeleteAlarmChannel]{
		tag: 55, level: featureMonitoring,
		audit: func(c *DeleteAlarmChannel) (string, string) { return "DeleteAlarmChannel", "channel " + c.Name },
	}),
	define(commandRow[PutSilence]{
		tag: 56, level: featureMonitoring,
		audit: func(c *PutSilence) (string, string) {
			s := &c.Silence
			return "SilenceAlarms", "rule " + cmp.Or(s.Rule, "*") + " for " + cmp.Or(s.Account, "*") + "/" + cmp.Or(s.Match, "*") +
				" until " + s.Until.UTC().Format(time.RFC3339)
		},
	}),
	define(commandRow[DeleteSilence]{
		tag: 57, level: featureMonitoring,
		audit: func(c *DeleteSilence) (string, string) { return "EndSilence", fmt.Sprintf("silence %d", c.ID) },
	}),
	define(commandRow[AcknowledgeAlarm]{
		tag: 58, level: featureMonitoring,
		audit: func(c *AcknowledgeAlarm) (string, string) { return "AcknowledgeAlarm", fmt.Sprintf("alarm %d", c.ID) },
	}),
	define(commandRow[UpdateAlarms]{
		tag: 59, level: featureMonitoring, unaudited: true,
		summary: func(c *UpdateAlarms) string {
			return fmt.Sprintf("fire %d alarms and clear %d", len(c.Fire), len(c.Clear))
		},
	}),
	define(commandRow[ClaimNotification]{
		tag: 60, level: featureMonitoring, unaudited: true,
		summary: func(c *ClaimNotification) string { return "start a notification of channel " + c.Channel },
	}),
	define(commandRow[SettleNotification]{
		tag: 61, level: featureMonitoring, unaudited: true,
		summary: func(c *SettleNotification) string { return "finish a notification of channel " + c.Channel },
	}),

	// Relocations.
	define(commandRow[Relocate]{
		tag: 62, level: featureRelocation, belowLevel: api.ErrUpgradePending,
		audit: func(c *Relocate) (string, string) {
			if c.Way == api.Retiring {
				return "", ""
			}
			return "Relocate", fmt.Sprintf("%s%s/%s by %s to sets %v", resourcePrefix(c.Topic), c.Owner, c.Name, c.Way, c.Sets)
		},
		summary: func(c *Relocate) string {
			return fmt.Sprintf("relocate %s by %v, from epoch %d, to sets %v", c.Name, c.Way, c.Epoch, c.Sets)
		},
	}),
	define(commandRow[ReportRelocation]{
		tag: 63, unaudited: true,
		summary: func(c *ReportRelocation) string {
			return fmt.Sprintf("relocation of %v to epoch %d is %v", c.Of, c.Epoch, c.Stage)
		},
	}),
	define(commandRow[CancelRelocation]{
		tag: 64,
		audit: func(c *CancelRelocation) (string, string) {
			return "CancelRelocation", resourcePrefix(c.Topic) + c.Owner + "/" + c.Name
		},
		summary: func(c *CancelRelocation) string { return "cancel the relocation of " + c.Name },
	}),
	define(commandRow[Pin]{
		tag: 65, level: featureRelocation, belowLevel: api.ErrUpgradePending,
		audit: func(c *Pin) (string, string) {
			return choose(c.Pinned, "Pin", "Unpin"), resourcePrefix(c.Topic) + c.Owner + "/" + c.Name
		},
		summary: func(c *Pin) string { return choose(c.Pinned, "pin ", "unpin ") + c.Name },
	}),

	// Lost sets.
	define(commandRow[SetNearlyFullSets]{
		tag: 118, level: featureNearlyFullSets, unaudited: true,
		summary: func(c *SetNearlyFullSets) string { return fmt.Sprintf("%d sets are nearly full", len(c.Sets)) },
	}),
	define(commandRow[SetLostSets]{
		tag: 90, level: featureLostSets, unaudited: true,
		summary: func(c *SetLostSets) string { return fmt.Sprintf("%d sets are lost", len(c.Sets)) },
	}),
	define(commandRow[AddSpare]{
		tag: 91, level: featureLostSets, global: true,
		audit: func(c *AddSpare) (string, string) { return "AddSpareShard", "queue " + c.Owner + "/" + c.Name },
	}),
	define(commandRow[AssignShards]{
		tag: 116, level: featureAssignmentsInMetadata, global: true,
		audit: func(c *AssignShards) (string, string) { return "AssignShards", "queue " + c.Owner + "/" + c.Name },
	}),
	define(commandRow[DeferPurge]{
		tag: 92, level: featureLostSets, global: true,
		audit: func(c *DeferPurge) (string, string) { return "DeferPurge", "queue " + c.Owner + "/" + c.Name },
	}),

	// Two sites.
	define(commandRow[PutSites]{
		tag: 66, level: featureSites, belowLevel: api.ErrUpgradePending,
		audit: func(c *PutSites) (string, string) {
			return c.Action, choose(c.Action == "", "", "site "+c.Sites.Other.Name)
		},
		summary: func(c *PutSites) string {
			return fmt.Sprintf("replace revision %d of the site record", c.Sites.Revision)
		},
	}),
	define(commandRow[SetMetadataOwner]{
		tag:   67,
		audit: func(c *SetMetadataOwner) (string, string) { return "SetLeadingSite", fmt.Sprintf("site %d", c.Owner) },
	}),
	define(commandRow[AdoptRecords]{
		tag: 68, unaudited: true,
		summary: func(c *AdoptRecords) string { return fmt.Sprintf("adopt %d records of the other site", len(c.Records)) },
	}),
	define(commandRow[ImportRecords]{
		tag: 69, global: true,
		matches: func(c *ImportRecords) bool { return !c.Restore },
		audit:   func(*ImportRecords) (string, string) { return "KeepQueuesAndTopics", "the other site" },
		summary: func(c *ImportRecords) string {
			return fmt.Sprintf("import %d records of the other site", len(c.Records))
		},
	}),
	// The tag encodes Restore. The command checks its feature level itself, after it has checked the link.
	define(commandRow[ImportRecords]{
		tag: 72, global: true,
		initial: ImportRecords{Restore: true},
		matches: func(c *ImportRecords) bool { return c.Restore },
		audit:   func(*ImportRecords) (string, string) { return "KeepQueuesAndTopics", "the other site" },
		summary: func(c *ImportRecords) string {
			return fmt.Sprintf("restore %d records of the other site", len(c.Records))
		},
	}),
	// Each revocation that changes something writes its own audit record.
	define(commandRow[MergeRevocations]{
		tag: 71, level: featureRevocationRecords, belowLevel: api.ErrUpgradePending, unaudited: true,
		summary: func(c *MergeRevocations) string {
			return fmt.Sprintf("merge %d revocations of the other site", len(c.Records))
		},
	}),
}

func choose[T any](condition bool, ifTrue, ifFalse T) T {
	if condition {
		return ifTrue
	}
	return ifFalse
}

func resourcePrefix(topic bool) string { return choose(topic, "topic ", "queue ") }
