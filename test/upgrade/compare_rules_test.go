//go:build soak

package upgrade

import "github.com/opencmq/cmq/internal/api"

// varyingValues selects, by step and path, the values that differ between two runs of one program, or between any two
// releases. The first matching row applies. All other values must be equal.
var varyingValues = []struct {
	precision precision
	rule
}{
	{sameType, because("a request id is a random number", ``, `(?i)request-?id$`)},
	{sameLength, because("ids contain a position in the log, or random bytes", ``,
		`(?i)(msgId|message-?Id|msgUuid|Handle|SequenceNumber|topicSequence|Signature|Token|secretId|secretKey)$`)},
	{sameLength, because("the time of the run", ``, `(Time|Timestamp|[tT]imeMs|untilMs)$`)},
	{sameLength, because("SNS has random subscription ids and a random signing key", `^(sns|sqs|pushed) `,
		`(Subscription-?Arn|SigningCertURL|[sS]ubscribeURL)$`)},
	{sameLength, because("the digest of an envelope covers its ids", `^sqs ReceiveMessage`, `MD5OfBody$`)},
	{sameLength, because("accounts, users and keys have random ids", `shop|cmq (account|key) |/cluster/accounts|CreateUser`,
		`\.(account|userId|id|number|on|owner|previous)$`)},
	{sameLength, because("trust rules, users and credentials have random ids", `cmq trust |^sts AssumeRole`,
		`\.(id|userNumber|AssumedRoleId|AccessKeyId|SecretAccessKey)$`)},
	{sameType, because("a job has a random id", `queue redrive|job list`, `\.id$`)},
	{sameType, because("each release has its own version and level", `version|cluster|node|backup|/debug/state`,
		`\.(version|release|level|next|go|commit)$`)},
	{sameType, because("a position is opaque, and may contain a time", ``, `\.position$`)},
	{sameType, because("a test push has random ids", `^api TestSubscription`, `^\.sent$`)},
	{sameType, because("measurements of the machine", ``, `(tookMilliseconds|writingNanoseconds|freeBytes|roomBytes|\.(process|disk)\.\w+)$`)},
	{sameType, because("timers add log entries and snapshots", `cluster status|/debug/state|inspect`,
		`\.(applied|committed|first|last|image|logBytes|archiveBytes|dead|live)$`)},
	{unpredictable, because("a timer decides whether a set's data is in its log or in a snapshot", `backup (create|verify)`,
		`^\.sets\[\d+\]\.(image|refs|log|messages)\b`)},
	{sameType, because("these describe the latest snapshot", `backup (create|verify)`,
		`^\.(sets\[\d+\]\.(index|term)|messages)$`)},
	{sameType, because("a backup has a random id, and its files depend on the log", `backup`,
		`\.(id|stamp|copied|size|end)$`)},
	{unpredictable, because("these depend on when the node has sampled or scrubbed, and zero may be omitted", ``,
		`\.(load\b|scrub\b|values\[|syncNanoseconds|clockOffsetMilliseconds)`)},
	{exact, because("the script determines these metrics", `^GET /metrics`, `^cmq_(queue_)?messages\w*`)},
	{sameType, because("other metrics measure the machine", `^GET /metrics`, `^\w`)},
}

// permittedDifferences has, for the level of the old release, the differences of later programs that are no break. A row
// selects them by the step and by the text that the test reports. That the changelog announces a change is no reason.
var permittedDifferences = map[api.Level][]rule{
	api.Level3: {
		newerBackup, saferDefaults, escapedHandles, largestBacklog, senderPreset, newActions,
		because("programs must ignore new metrics", `api Get\w+History`, `^\.seriesList: "\d+ elements"`),
		because("the new preset subscriber moves the later presets; cmq policy list compares them by name",
			`GET /cluster/policies`, `^\.policies(: "11 elements"|\[([2-9]|10)\])`),
		because("the order of the settings of one subscription has no meaning", `cmq (diff|apply)`,
			`setting: "(agent|ca)" became "(agent|ca)"`),
		because("the text is for people, and the error code is the same", `AttributeName=FilterPolicy`, `^\.Error\.Message: "`),
		because("a task handle is opaque, and SQS sets no limit for it", `MessageMoveTask`, `TaskHandle: length 116 became 140`),
		because("corrected: SQS omits an empty Failed, and programs test for its presence", `SendMessageBatch`,
			`^\.Failed: is missing`),
		because("corrected: numbers of 21 digits were not unique; decimal types hold 28", ``,
			`SequenceNumber: length 21 became 28`),
		because("corrected: the command reported success although the only copy was dropped",
			`^new: .*receive once --delete`, `^(status: "0" became "1"|: is missing)`),
	},
	api.Level4: {
		newerBackup, saferDefaults, escapedHandles, largestBacklog, senderPreset, newActions,
		because("programs must ignore new metrics, here that of failed messages", `api GetSubscriptionHistory`,
			`^\.seriesList: "14 elements" became "15 elements"`),
		because("corrected: decimal types cannot hold 39 digits", ``, `SequenceNumber: length 39 became 28`),
		because("corrected: a delivery policy is returned as it was set", `sns Get\w+Attributes`,
			`\.DeliveryPolicy\|.*: is missing`),
		because("corrected: the command refused input that 0.3.0 sent", `^new: .*try (foreign-priority|changed-header)`,
			`^(status: "1" became "0"|: "0 elements" became "1 elements")`),
		because("corrected: a column overrode --group", `^new: .*try foreign-group`, `groupId: "4" became "all"`),
		because("corrected: a removed header was sent", `^new: .*try removed-header`, `"region total" became "total"`),
		because(filtersDisagree, `^new: .*try existing`, `^: "text" became "list null text"$`),
		prunedOperators,
	},
	api.Level5: {
		newerBackup, prunedOperators, escapedHandles, largestBacklog, senderPreset, newActions,
		because("a default limit may be raised: new topics accept SNS's size", `^new: \$ cmq (topic|export) `,
			`(?i)size: "(65536|64K)" became "(262144|256K)"$`),
		because("the advice is for people", `alarm rule list`, `^\.restart-blocked\.advice: "`),
		because(filtersDisagree, `^new: .*try missing`, `^: "absent object" became "absent list null object"$`),
		because("corrected: a purge deleted a message that was reported as dead-lettered", `peek kept --body`,
			`^lines\[0\]: "marker" became "marker payment"$`),
		because("corrected: apply reported success and left disabled operators in force", `^new: .*apply -f operators`,
			`^: "contractors interns platform" became "interns platform"$`),
		because("corrected: trust rules that 0.4.0 accepted were refused", `client_id`, `^status: "[12]" became "0"$`),
	},
	api.Level6: {
		newerBackup, escapedHandles, escapedByOldCommand, senderPreset, newActions,
	},
	api.Level7: {newerBackup, escapedHandles, escapedByOldCommand, newActions},
	api.Level8: {newerBackup, escapedHandles, escapedByOldCommand},
}

const filtersDisagree = "corrected: where the filters of 0.4.0 and 0.5.0 disagree, the handler gets the message"

var (
	escapedHandles = because("a receipt handle of SQS is opaque, and grows by a few characters if its hyphens are escaped",
		`^[a-z, ]+: sqs(-json)? ReceiveMessage|^new: .*either.events`, `(?i)\.ReceiptHandle: length \d\d became \d\d$`)
	escapedByOldCommand = because("commands from 0.6.0 on escape hyphens too, and their number varies between runs",
		`^old program, new server: .*either.events`, `^\.receiptHandle: length \d\d became \d\d$`)
	prunedOperators = because("corrected: an account's file may be an old export, so pruning an operator's rule with it fails",
		`^new: \$ cmq (apply|diff) -f operators.yaml --prune`, `^status: "0" became "[25]"$`)
	saferDefaults = because("a default may become safer: new queues accept SQS's size, and new topics retain for four days",
		`^new: \$ .*cmq `, // only what the new commands create
		`(?i)(size: "(65536|64K)" became "(1048576|1M|262144|256K)"|retention\w*: "(86400|24h)" became "(345600|96h)")`)
	largestBacklog = because("a default limit may be raised: new queues take the largest backlog", `^new: \$ .*cmq `,
		`(?i)max-?messages: "100000000" became "1000000000"$`)
	senderPreset = because("programs must ignore a new preset, which comes last", `GET /cluster/policies`,
		`^\.policies: "\d+ elements" became "\d+ elements"$`)
	newActions = because("the presets manager and account-admin allow everything, and so also new actions",
		`cmq policy list|GET /cluster/policies`,
		`^\.(manager|account-admin|policies\[[35]\])\..*action: "(49|52) elements" became "53 elements"$`)
	newerBackup = because("a released program cannot decode stored data of a later level; the server's program reads this backup",
		`^old program, new server: \$ cmq backup (verify|messages) nightly`, `^(status: "0" became "1"|(\.\w+)?: is missing)$`)
)
