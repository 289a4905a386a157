package advice

import (
	"fmt"
	"regexp"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/sentence"
	"github.com/opencmq/cmq/internal/base/flow"
)

// errorAdvice explains one error of the service to a user of the command line, in terms of flags instead of API parameters.
type errorAdvice struct {
	err     *api.Error
	problem string // what is wrong; if empty, see wording. Details that the service adds to its text are appended.
	advice  string // what to do next
	flags   string // flags that may be the cause; those that were given are shown with their values and limits

	anyReason bool // this entry matches every error with the same code and module whose reason matches no other entry
	asSent    bool // the JSON output of cmq apply has the service's text, so only ForPeople may reword it
}

// wording returns the problem, or else the error's sentence. It returns "" if the service's own text applies.
func (r *errorAdvice) wording() string {
	if plain := sentence.In(r.err.Text); r.problem == "" && !r.asSent && plain != r.err.Text {
		return plain
	}
	return r.problem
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
		"and a value is text without control characters"

	Finalize = "when all nodes run the new release, an operator runs: cmq cluster version --finalize"
)

// adviceTable has an entry for every service error that a command can receive. Placeholders such as {queue} are replaced by the
// command's arguments.
var adviceTable = []errorAdvice{
	{err: api.ErrKeyUnknown, advice: "this cluster has no key with that secret id; the id comes from {id}; " +
		"for local development, cmq dev --any-aws-key accepts any key"},
	{err: api.ErrKeyDisabled,
		advice: "an operator or the account's administrator can enable it with one of: cmq key enable, cmq user enable, cmq account enable\n" +
			"temporary credentials also end with their trust rule and with cmq logout"},
	{err: api.ErrTokenExpired, advice: "get new ones with cmq login, or with --role-arn and --token-file"},
	{err: api.ErrKeyExpired,
		advice: "an operator or an administrator of the account can create a new key with: cmq key create"},
	{err: api.ErrPermission,
		advice: "this is an operator key, which has no permissions for messages; create an account's key with: cmq key create"},
	{err: api.ErrSignature, advice: "the secret key does not belong to the secret id, or this machine's clock is wrong; the id comes from {id}, " +
		"the secret from {secret}"},
	{err: api.ErrTLSRequired, problem: "the server accepts only requests over TLS", advice: "use https:// instead of http://, " +
		"and tcps:// instead of tcp://; if this machine does not trust the server's certificate authority, add --server-ca FILE"},
	{err: api.ErrThrottled, anyReason: true, advice: retryAdvice},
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
	{err: api.ErrFrequency, advice: retryAdvice},
	{err: api.ErrUnparsable(""), problem: "the server could not read the request",
		advice: "nothing was done; the request may be larger than the server's limits.request_bytes, so send less data at once"},
	{err: api.ErrSiteDown, advice: "an operator can check both sites with: cmq site status"},
	{err: api.ErrInternal, asSent: true, advice: unknownOutcomeAdvice + ". The server's log has the cause"},
	{err: api.ErrSendFailed, asSent: true, advice: unknownSendAdvice},
	{err: api.ErrReceive,
		advice: "retry; messages that this request put in flight become ready again when their visibility timeout ends"},
	{err: api.ErrDelete, asSent: true,
		advice: "retry; if the receipt handle is then invalid, the message was probably deleted by this attempt"},
	{err: api.ErrVisibility, asSent: true, advice: unknownOutcomeAdvice},
	{err: api.ErrDeadLetterNow, asSent: true, advice: unknownOutcomeAdvice},
	{err: api.ErrSetQueue, asSent: true, advice: unknownOutcomeAdvice + ", with: cmq queue show {queue}"},
	{err: api.ErrDeleteQueue, asSent: true, advice: unknownOutcomeAdvice + ", with: cmq queue list"},
	{err: api.ErrConfirm, advice: unknownOutcomeAdvice + ", with: cmq queue undecided {queue} --all"},
	{err: api.ErrGetQueue, asSent: true, advice: retryAdvice},
	{err: api.ErrListQueue, asSent: true, advice: retryAdvice},

	{err: api.ErrQueueNotExist, advice: "create the queue with: cmq queue create {queue}"},
	{err: api.ErrQueueExists, advice: "change it with: cmq queue set {queue}" + caseInsensitiveNote},
	{err: api.ErrQueueLimit, asSent: true,
		advice: "delete some queues, or ask an operator to raise the limit: for this account with cmq account limit, " +
			"or for all accounts with limits.queues_per_owner"},
	{err: api.ErrQueueName, advice: NameRule},
	{err: api.ErrNotRewindable,
		advice: "to keep messages that are deleted from now on, turn it on with: cmq queue set {queue} --rewind 24h"},
	{err: api.ErrRewindRetention,
		advice: "make --rewind shorter, or --retention longer in the same command", flags: "rewind retention"},
	{err: api.ErrRewindMessage, problem: "the queue has no such message within its rewind period",
		advice: "list the messages that a rewind can restore with: cmq queue peek {queue} --state deleted"},
	{err: api.ErrRewindTime,
		advice: "the time must be within the rewind period, and not in the future; see that period with: " +
			"cmq queue show {queue}", flags: "to"},
	{err: api.ErrNoHistory, problem: "the topic has no rewind window, so it keeps no history",
		advice: "to keep the messages that are published from now on, set one with: cmq topic set {topic} --rewind 24h"},
	{err: api.ErrNotInHistory, advice: "see the history with: cmq subscription peek {topic} .history"},
	{err: api.ErrReplayTime(time.Time{}), advice: "see the rewind window with: cmq topic show {topic}"},
	{err: api.ErrReplayRunning, problem: "the subscription is already replaying",
		advice: "see its progress with: cmq subscription show {topic} {subscription}\n" +
			"cancel it with: cmq subscription rewind {topic} {subscription} --cancel"},

	{err: api.ErrDeadLetterParams, flags: "max-receives max-ttl retention"}, // see deadLetterAdvice
	{err: api.ErrDeadLetterNotExist, advice: "create it first with: cmq queue create {dead-letter}"},
	{err: api.ErrDeadLetterNest,
		advice: "use a dead-letter queue that has none itself, and do not give one to a queue that receives dead letters", flags: "dead-letter"},
	{err: api.ErrSourceNotAllowed, problem: "the RedriveAllowPolicy of the dead-letter queue does not allow this queue as a source",
		advice: "change that attribute with an SQS client, or choose another dead-letter queue"},
	{err: api.ErrGroupID, problem: "the group id is not valid", advice: "use 1 to 128 ASCII letters, digits and punctuation marks, without spaces"},
	{err: api.ErrDedupID, problem: "the deduplication id is not valid", advice: "use 1 to 128 ASCII letters, digits and punctuation marks, without spaces"},
	{err: api.ErrPriority, problem: "the priority is not valid", advice: "use urgent, high, normal or low"},
	{err: api.ErrDedupFull, problem: "the queue or topic remembers its maximum number of deduplication ids",
		advice: "try again later, shorten its --dedup-window, or raise --max-dedup-ids of a queue"},
	{err: api.ErrTooManyDelayed, problem: "the FIFO queue has its maximum number of delayed sends", advice: "try again when some of them are due"},
	{err: api.ErrDeadLetterInUse,
		advice: "first remove it from each queue that uses it, with: cmq queue set SOURCE --no-dead-letter"},
	{err: api.ErrNoDeadLetters, problem: "the queue has no dead-letter queue",
		advice: "the messages stay where they are; set a dead-letter queue with: cmq queue set {queue} --dead-letter NAME --max-receives N"},
	{err: api.ErrDeadLetterBinds, advice: "create another dead-letter queue", flags: "dead-letter"},

	{err: api.ErrHeaders, problem: "the message headers are not valid", advice: HeaderRule, flags: "header"},
	{err: api.ErrHeaderFilter, problem: "the header filter is not valid",
		advice: "write NAME=TEXT, or NAME to match any value; the maximum is 16 filters and 1 KiB in total", flags: "filter-header"},
	{err: api.ErrBodyEmpty, asSent: true, advice: "a message must have at least one byte"},
	{err: api.ErrMsgSize,
		advice: fmt.Sprintf("raise the limit, up to %d bytes, with: cmq queue set {queue} --max-size BYTES (for a topic: cmq topic set)",
			api.DefaultLimits().MaxMsgSize.Max)},
	{err: api.ErrDelayRange, advice: "the maximum delay is ten years (3650d)", flags: "delay"},
	{err: api.ErrHeapFull, advice: "wait until consumers have deleted messages, or raise the queue's limit " +
		"with: cmq queue set {queue} --max-messages N"},
	{err: api.ErrTooMany,
		advice: "delete the messages that consumers have finished processing, or raise the limit with: cmq queue set {queue} --max-in-flight N"},
	{err: api.ErrInFlightMemory, advice: "all queues of a node share this memory; see their messages in flight with: cmq queue list"},
	{err: api.ErrMemoryFull, advice: "an operator can see what uses the memory with: cmq cluster status"},
	{err: api.ErrDiskFull, anyReason: true,
		advice: "repeat the command when there is space; see docs/runbooks/disk-full.md"},
	{err: api.ErrHandleInvalid, advice: "the visibility timeout has ended, or the message is already deleted; receive it again to get a new handle"},
	{err: api.ErrHandleFormat, advice: "the handle is in the second column of: cmq receive"},

	{err: api.ErrJobRunning, problem: "another job is running on this queue",
		advice: "see its progress with: cmq job list; cancel it with: cmq job cancel {queue}"},
	{err: api.ErrNoJob, advice: "list the jobs with: cmq job list"},
	{err: api.ErrNoSuchMessage, problem: "there is no message with this id", advice: "see what has happened to it with: cmq trace ID"},
	{err: api.ErrNotDelayed, problem: "the queue has no delayed message with this id", advice: "it may be due or gone; see what has happened to it with: cmq trace ID"},
	{err: api.ErrInFlight, problem: "a consumer has the message",
		advice: "wait until its visibility timeout ends, or add --force; the consumer's receipt handle then becomes invalid"},
	{err: api.ErrInTransit, problem: "the message is on its way to another queue", advice: "change it there when it has arrived; see where with: cmq trace ID"},
	{err: api.ErrJobTarget, problem: "the target queue is the same as the source queue", advice: "give another queue as the target"},

	{err: api.ErrAlreadyCommitted, advice: "a commit cannot be undone; see where the message is with: cmq trace ID"},
	{err: api.ErrAlreadyRolledBack, advice: "a rollback cannot be undone; send the message again if it is needed"},
	{err: api.ErrNotPrepared,
		advice: "it was decided long ago, or never prepared; see cmq trace ID, and: cmq queue undecided {queue} --all"},
	{err: api.ErrTransaction, advice: "enable transactions with: cmq queue set {queue} --transactional"},
	{err: api.ErrNotAllowed,
		advice: "use separate queues for transactions and for dead letters", flags: "transactional"},

	{err: api.ErrTopicNotExist, advice: "create the topic with: cmq topic create {topic}"},
	{err: api.ErrTopicExists, advice: "change it with: cmq topic set {topic}" + caseInsensitiveNote},
	{err: api.ErrTopicLimit, asSent: true,
		advice: "delete some topics, or ask an operator to raise the limit: for this account with cmq account limit, " +
			"or for all accounts with limits.topics_per_owner"},
	{err: api.ErrTopicName, advice: NameRule},
	{err: api.ErrTopicInUse,
		advice: "list them with: cmq subscription list {topic}; delete each with: cmq subscription delete {topic} {subscription}"},
	{err: api.ErrNoSubscription,
		advice: "the message is not stored; subscribe a queue with: cmq subscription create {topic} NAME --queue QUEUE"},
	{err: api.ErrNoMatch,
		advice: "the message is not stored; see a subscription's filter with: cmq subscription show {topic} {subscription}"},
	{err: api.ErrRoutingKey, advice: "add one, such as: --key order.paid"},
	{err: api.ErrMsgTags, advice: "use fewer --tag flags"},
	{err: api.ErrDots, advice: "use a key with fewer dot-separated words", flags: "key"},

	{err: api.ErrSubscriptionNotExist, advice: "list the existing subscriptions with: cmq subscription list {topic}"},
	{err: api.ErrSubscriptionExists,
		advice: "change it with: cmq subscription set {topic} {subscription}" + caseInsensitiveNote},
	{err: api.ErrSubscriptionLimit,
		advice: "delete some subscriptions, or ask an operator to raise limits.subscriptions_per_topic"},
	{err: api.ErrSubscriptionName, advice: NameRule},
	{err: api.ErrBindingKey, advice: "add one, such as --key order.paid; --key '#' matches every message"},
	{err: api.ErrBindingKeys,
		advice: "use wildcards (* matches one word, # any number of words), or create a second subscription"},
	{err: api.ErrFilterTags, advice: "create a second subscription, or give no tags to match every message"},
	{err: api.ErrEndpoint,
		advice: "an operator can allow private address ranges and the nodes' own addresses with push.allow; " +
			"or deliver through an agent in that network, with --agent NAME; " +
			"for local development, cmq dev --any-aws-key allows private networks",
		flags: "http function url"},
	{err: api.ErrEndpointFormat,
		advice: "a URL must be http://HOST/PATH or https://HOST/PATH; for a queue, give its name; " +
			"a mail address looks like ops@example.com, and a phone number like +15555550100",
		flags: "http function url queue mail sms"},
	{err: api.ErrEndpointSpace, advice: "write %20 instead of each space in the URL", flags: "http function url"},
	{err: api.ErrProtocol,
		advice: "use another kind of endpoint, or ask an operator whether the server can be set up for it; " +
			"mail needs a mail server, and SMS a gateway",
		flags: "http function queue mail sms"},

	{err: api.ErrFormat, advice: "sns and sns-raw can be chosen only for a new subscription"},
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
