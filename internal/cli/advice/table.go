package advice

import (
	"fmt"
	"regexp"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/flow"
)

// errorAdvice explains one error of the service to a user of the command line, in terms of flags instead of API parameters.
type errorAdvice struct {
	err     *api.Error
	problem string // what is wrong; if empty, the service's own text is used. Details that the service adds to its text are appended.
	advice  string // what to do next
	flags   string // flags that may be the cause; those that were given are shown with their values and limits

	anyReason bool // this entry matches every error with the same code and module whose reason matches no other entry
}

const (
	NameRule             = "a name has up to 64 letters, digits, '-' and '_', and must begin with a letter"
	QueueNameRule        = "a queue's name has up to 80 letters, digits, '-' and '_'; that of a FIFO queue may end with .fifo"
	caseInsensitiveNote  = "; names are case-insensitive"
	unknownOutcomeAdvice = "the request may or may not have taken effect; check before you retry"
	unknownSendAdvice    = "the message may or may not have been stored; if you send it again, it may be stored twice"
	retryAdvice          = "nothing was done; retry in a moment"
	lostSetAdvice        = "retry when the replica set has a leader again"

	// HeaderRule states the limits of message headers.
	HeaderRule = "a message can have up to 16 headers, 4 KiB in total; a name has up to 64 letters, digits, '-', '_' and '.', " +
		"and a value has no control characters"

	Finalize = "when all nodes run the new release, an operator runs: cmq cluster version --finalize"
)

// adviceTable has an entry for every service error that a command can receive. Placeholders such as {queue} are replaced by the
// command's arguments.
var adviceTable = []errorAdvice{
	{err: api.ErrKeyUnknown, problem: "the access key does not exist", advice: "this cluster has no key with that secret id; the id comes from {id}; " +
		"for local development, cmq dev --any-aws-key accepts any key"},
	{err: api.ErrKeyDisabled, problem: "the access key, its user or its account is disabled",
		advice: "an operator or the account's administrator can enable it with one of: cmq key enable, cmq user enable, cmq account enable\n" +
			"temporary credentials also end with their trust rule and with cmq logout"},
	{err: api.ErrTokenExpired, problem: "the temporary credentials have expired", advice: "get new ones with cmq login, or with --role-arn and --token-file"},
	{err: api.ErrKeyExpired, problem: "the access key has expired", advice: "an operator or an administrator of the account can create a new key with: cmq key create"},
	{err: api.ErrPermission, problem: "permission denied for this access key",
		advice: "this is an operator key, which has no permissions for messages; create an account's key with: cmq key create"},
	{err: api.ErrSignature, advice: "the secret key does not belong to the secret id, or this machine's clock is wrong; the id comes from {id}, " +
		"the secret from {secret}"},
	{err: api.ErrTLSRequired, problem: "the server accepts only requests over TLS", advice: "use https:// instead of http://, " +
		"and tcps:// instead of tcp://; if this machine does not trust the server's certificate authority, add --server-ca FILE"},
	{err: api.ErrThrottled, anyReason: true, problem: "the server is throttling requests", advice: retryAdvice},
	{err: api.ErrThrottled.Variant("saturated", api.PhraseOf(flow.ErrSaturated)),
		problem: "a network link between the servers is saturated",
		advice:  "nothing was done; retry later, and find the link with: cmq cluster status"},
	{err: api.ErrThrottled.Variant("backlog", api.PhraseOf(flow.ErrBacklog)),
		problem: "the servers cannot store messages fast enough",
		advice:  "nothing was done; retry later, and look for a slow disk or link with: cmq cluster status"},
	{err: api.ErrBodyTimeout(""), problem: "the request reached the server too slowly",
		advice: "nothing was done; retry over a faster connection, or send less data at once"},
	{err: api.ErrTryAnotherNode, problem: "this node has no contact with the other nodes",
		advice: retryAdvice + ", or add the addresses of other nodes with --endpoint"},
	{err: new(api.LostSet).Refusal(), advice: lostSetAdvice},
	{err: api.ErrFrequency, problem: "the server is already running too many requests of this kind", advice: retryAdvice},
	{err: api.ErrUnparsable(""), problem: "the server could not read the request",
		advice: "nothing was done; the request may be larger than the server's limits.request_bytes, so send less data at once"},
	{err: api.ErrSiteDown, advice: "an operator can check both sites with: cmq site status"},
	{err: api.ErrInternal, advice: unknownOutcomeAdvice + ". The server's log has the cause"},
	{err: api.ErrSendFailed, advice: unknownSendAdvice},
	{err: api.ErrReceive, problem: "the receive failed",
		advice: "retry; messages that this request put in flight become ready again when their visibility timeout ends"},
	{err: api.ErrDelete, advice: "retry; if the receipt handle is then invalid, the message was probably deleted by this attempt"},
	{err: api.ErrVisibility, advice: unknownOutcomeAdvice},
	{err: api.ErrDeadLetterNow, advice: unknownOutcomeAdvice},
	{err: api.ErrSetQueue, advice: unknownOutcomeAdvice + ", with: cmq queue show {queue}"},
	{err: api.ErrDeleteQueue, advice: unknownOutcomeAdvice + ", with: cmq queue list"},
	{err: api.ErrConfirm, problem: "the commit or rollback failed", advice: unknownOutcomeAdvice + ", with: cmq queue undecided {queue} --all"},
	{err: api.ErrGetQueue, advice: retryAdvice},
	{err: api.ErrListQueue, advice: retryAdvice},

	{err: api.ErrQueueNotExist, problem: "there is no such queue", advice: "create the queue with: cmq queue create {queue}"},
	{err: api.ErrQueueExists, problem: "the queue already exists", advice: "change it with: cmq queue set {queue}" + caseInsensitiveNote},
	{err: api.ErrQueueLimit, advice: "delete some queues, or ask an operator to raise the limit: for this account with cmq account limit, " +
		"or for all accounts with limits.queues_per_owner"},
	{err: api.ErrQueueName, problem: "the queue name is not valid", advice: NameRule},
	{err: api.ErrNotRewindable, problem: "the queue cannot be rewound, because rewind is off",
		advice: "to keep messages that are deleted from now on, turn it on with: cmq queue set {queue} --rewind 24h"},
	{err: api.ErrRewindRetention, problem: "the rewind period cannot be longer than the retention",
		advice: "make --rewind shorter, or --retention longer in the same command", flags: "rewind retention"},
	{err: api.ErrRewindMessage, problem: "the queue has no such message within its rewind period",
		advice: "list the messages that a rewind can restore with: cmq queue peek {queue} --state deleted"},
	{err: api.ErrRewindTime, problem: "the queue cannot be rewound to that time",
		advice: "the time must be within the rewind period, and not in the future; see that period with: " +
			"cmq queue show {queue}", flags: "to"},
	{err: api.ErrNoHistory, problem: "the topic has no rewind window, so it keeps no history",
		advice: "to keep the messages that are published from now on, set one with: cmq topic set {topic} --rewind 24h"},
	{err: api.ErrNotInHistory, advice: "see the history with: cmq subscription peek {topic} .history"},
	{err: api.ErrReplayTime(time.Time{}), advice: "see the rewind window with: cmq topic show {topic}"},
	{err: api.ErrReplayRunning, problem: "the subscription is already replaying",
		advice: "see its progress with: cmq subscription show {topic} {subscription}\n" +
			"cancel it with: cmq subscription rewind {topic} {subscription} --cancel"},

	{err: api.ErrDeadLetterParams, problem: "the dead-letter policy is not valid", flags: "max-receives max-ttl retention"}, // see deadLetterAdvice
	{err: api.ErrDeadLetterNotExist, problem: "there is no such dead-letter queue", advice: "create it first with: cmq queue create {dead-letter}"},
	{err: api.ErrDeadLetterNest, problem: "a dead-letter queue cannot have its own dead-letter queue",
		advice: "use a dead-letter queue that has none itself, and do not give one to a queue that receives dead letters", flags: "dead-letter"},
	{err: api.ErrSourceNotAllowed, problem: "the RedriveAllowPolicy of the dead-letter queue does not allow this queue as a source",
		advice: "change that attribute with an SQS client, or choose another dead-letter queue"},
	{err: api.ErrGroupID, problem: "the group id is not valid", advice: "use 1 to 128 ASCII letters, digits and punctuation marks, without spaces"},
	{err: api.ErrDedupID, problem: "the deduplication id is not valid", advice: "use 1 to 128 ASCII letters, digits and punctuation marks, without spaces"},
	{err: api.ErrPriority, problem: "the priority is not valid", advice: "use urgent, high, normal or low"},
	{err: api.ErrDedupFull, problem: "the queue or topic remembers its maximum number of deduplication ids",
		advice: "try again later, shorten its --dedup-window, or raise --max-dedup-ids of a queue"},
	{err: api.ErrTooManyDelayed, problem: "the FIFO queue has its maximum number of delayed sends", advice: "try again when some of them are due"},
	{err: api.ErrDeadLetterInUse, problem: "the queue cannot be deleted, because it is in use as a dead-letter queue",
		advice: "first remove it from each queue that uses it, with: cmq queue set SOURCE --no-dead-letter"},
	{err: api.ErrNoDeadLetters, problem: "the queue has no dead-letter queue",
		advice: "the messages stay where they are; set a dead-letter queue with: cmq queue set {queue} --dead-letter NAME --max-receives N"},
	{err: api.ErrDeadLetterBinds, problem: "6 queues already use this dead-letter queue, which is the maximum",
		advice: "create another dead-letter queue", flags: "dead-letter"},

	{err: api.ErrHeaders, problem: "the message headers are not valid", advice: HeaderRule, flags: "header"},
	{err: api.ErrHeaderFilter, problem: "the header filter is not valid",
		advice: "write NAME=TEXT, or NAME to match any value; the maximum is 16 filters and 1 KiB in total", flags: "filter-header"},
	{err: api.ErrBodyEmpty, advice: "a message must have at least one byte"},
	{err: api.ErrMsgSize, problem: "the message is larger than the queue or topic accepts",
		advice: fmt.Sprintf("raise the limit, up to %d bytes, with: cmq queue set {queue} --max-size BYTES (for a topic: cmq topic set)",
			api.DefaultLimits().MaxMsgSize.Max)},
	{err: api.ErrDelayRange, problem: "the delay is out of range", advice: "the maximum delay is ten years (3650d)", flags: "delay"},
	{err: api.ErrHeapFull, problem: "the message quota is reached", advice: "wait until consumers have deleted messages, or raise the queue's limit " +
		"with: cmq queue set {queue} --max-messages N"},
	{err: api.ErrTooMany, problem: "the queue has its maximum number of messages in flight",
		advice: "delete the messages that consumers have finished processing, or raise the limit with: cmq queue set {queue} --max-in-flight N"},
	{err: api.ErrInFlightMemory, advice: "all queues of a node share this memory; see their messages in flight with: cmq queue list"},
	{err: api.ErrMemoryFull, advice: "an operator can see what uses the memory with: cmq cluster status"},
	{err: api.ErrDiskFull, anyReason: true,
		advice: "repeat the command when there is space; see docs/runbooks/disk-full.md"},
	{err: api.ErrHandleInvalid, advice: "the visibility timeout has ended, or the message is already deleted; receive it again to get a new handle"},
	{err: api.ErrHandleFormat, problem: "this is not a receipt handle", advice: "the handle is in the second column of: cmq receive"},

	{err: api.ErrJobRunning, problem: "another job is running on this queue",
		advice: "see its progress with: cmq job list; cancel it with: cmq job cancel {queue}"},
	{err: api.ErrNoJob, problem: "the job has ended, or a newer job has replaced it", advice: "list the jobs with: cmq job list"},
	{err: api.ErrNoSuchMessage, problem: "there is no message with this id", advice: "see what has happened to it with: cmq trace ID"},
	{err: api.ErrNotDelayed, problem: "the queue has no delayed message with this id", advice: "it may be due or gone; see what has happened to it with: cmq trace ID"},
	{err: api.ErrInFlight, problem: "a consumer has the message",
		advice: "wait until its visibility timeout ends, or add --force; the consumer's receipt handle then becomes invalid"},
	{err: api.ErrInTransit, problem: "the message is on its way to another queue", advice: "change it there when it has arrived; see where with: cmq trace ID"},
	{err: api.ErrJobTarget, problem: "the target queue is the same as the source queue", advice: "give another queue as the target"},

	{err: api.ErrAlreadyCommitted, advice: "a commit cannot be undone; see where the message is with: cmq trace ID"},
	{err: api.ErrAlreadyRolledBack, advice: "a rollback cannot be undone; send the message again if it is needed"},
	{err: api.ErrNotPrepared, problem: "no prepared message has this id, and its outcome is unknown",
		advice: "it was decided long ago, or never prepared; see cmq trace ID, and: cmq queue undecided {queue} --all"},
	{err: api.ErrTransaction, problem: "the queue is not transactional", advice: "enable transactions with: cmq queue set {queue} --transactional"},
	{err: api.ErrNotAllowed, problem: "a dead-letter queue cannot be transactional",
		advice: "use separate queues for transactions and for dead letters", flags: "transactional"},

	{err: api.ErrTopicNotExist, problem: "there is no such topic", advice: "create the topic with: cmq topic create {topic}"},
	{err: api.ErrTopicExists, problem: "the topic already exists", advice: "change it with: cmq topic set {topic}" + caseInsensitiveNote},
	{err: api.ErrTopicLimit, advice: "delete some topics, or ask an operator to raise the limit: for this account with cmq account limit, " +
		"or for all accounts with limits.topics_per_owner"},
	{err: api.ErrTopicName, problem: "the topic name is not valid", advice: NameRule},
	{err: api.ErrTopicInUse, problem: "the topic cannot be deleted while it has subscriptions",
		advice: "list them with: cmq subscription list {topic}; delete each with: cmq subscription delete {topic} {subscription}"},
	{err: api.ErrNoSubscription, problem: "the topic has no subscription",
		advice: "the message is not stored; subscribe a queue with: cmq subscription create {topic} NAME --queue QUEUE"},
	{err: api.ErrNoMatch, problem: "no subscription's filter matches this message",
		advice: "the message is not stored; see a subscription's filter with: cmq subscription show {topic} {subscription}"},
	{err: api.ErrRoutingKey, problem: "the topic filters by keys, and the message has no routing key", advice: "add one, such as: --key order.paid"},
	{err: api.ErrMsgTags, problem: "a message can have at most 5 tags", advice: "use fewer --tag flags"},
	{err: api.ErrDots, problem: "a routing or binding key can have at most 15 dots", advice: "use a key with fewer dot-separated words", flags: "key"},

	{err: api.ErrSubscriptionNotExist, problem: "there is no such subscription",
		advice: "list the existing subscriptions with: cmq subscription list {topic}"},
	{err: api.ErrSubscriptionExists, problem: "the subscription already exists",
		advice: "change it with: cmq subscription set {topic} {subscription}" + caseInsensitiveNote},
	{err: api.ErrSubscriptionLimit, problem: "the topic has its maximum number of subscriptions",
		advice: "delete some subscriptions, or ask an operator to raise limits.subscriptions_per_topic"},
	{err: api.ErrSubscriptionName, problem: "the subscription name is not valid", advice: NameRule},
	{err: api.ErrBindingKey, problem: "the topic filters by keys, and the subscription has no binding key",
		advice: "add one, such as --key order.paid; --key '#' matches every message"},
	{err: api.ErrBindingKeys, problem: "a subscription can have at most 5 binding keys",
		advice: "use wildcards (* matches one word, # any number of words), or create a second subscription"},
	{err: api.ErrFilterTags, problem: "a subscription can have at most 5 tags",
		advice: "create a second subscription, or give no tags to match every message"},
	{err: api.ErrEndpoint, problem: "the server is not allowed to deliver to this address",
		advice: "an operator can allow private address ranges and the nodes' own addresses with push.allow; " +
			"or deliver through an agent in that network, with --agent NAME; " +
			"for local development, cmq dev --any-aws-key allows private networks",
		flags: "http function url"},
	{err: api.ErrEndpointFormat, problem: "the subscription's endpoint is not valid",
		advice: "a URL must be http://HOST/PATH or https://HOST/PATH; for a queue, give its name; " +
			"a mail address looks like ops@example.com, and a phone number like +15555550100",
		flags: "http function url queue mail sms"},
	{err: api.ErrEndpointSpace, problem: "the URL contains a space", advice: "write %20 instead of each space in the URL", flags: "http function url"},
	{err: api.ErrProtocol, problem: "the server does not support this kind of subscription",
		advice: "use another kind of endpoint, or ask an operator whether the server can be set up for it; " +
			"mail needs a mail server, and SMS a gateway",
		flags: "http function queue mail sms"},

	{err: api.ErrFormat, problem: "the subscription cannot have this format",
		advice: "sns and sns-raw can be chosen only for a new subscription"},
	{err: api.ErrUpgradePending, problem: "this feature is not available until the upgrade of the cluster is finalized", advice: Finalize},
	{err: api.ErrAction(""), anyReason: true, problem: "the server does not support this request",
		advice: "the server runs an older release, or is not cmq; if its cluster is being upgraded: " + Finalize},
}

// flagByParameter maps an API parameter to the flag that sets it, if the table of settings does not.
var flagByParameter = map[string]string{"msgTag": "tag", "routingKey": "key", "ca": "ca-file", "msgAttributes": "attributes"}

// flagOf returns the flag that sets an API parameter, or "" if there is none.
func flagOf(parameter string) string {
	row := append(new(api.QueueSettings).Table(), new(api.SubscriptionSettings).Table()...).Find(parameter)
	if flag := flagByParameter[parameter]; flag != "" || row == nil {
		return flag
	}
	return row.Flag
}

// ReplaceParametersWithFlags replaces the API parameter names in a text from the service by the corresponding flags.
func ReplaceParametersWithFlags(text string) string {
	return regexp.MustCompile(`\w+`).ReplaceAllStringFunc(text, func(word string) string {
		if flag := flagOf(word); flag != "" && word != "agent" { // which is also a plain word
			return "--" + flag
		}
		return word
	})
}
