package api

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/flow"
)

var update = flag.Bool("update", false, "write the pages")

// explained is an error's row in the manual: what it means, and what to do. Each is empty if the error's text or code already says it.
type explained struct {
	err     *Error
	meaning string
	remedy  string
}

// explanations has a row for every error in errors.go.
var explanations = []explained{
	{ErrParameterKey("NAME"), "A parameter name is malformed, or two names differ only in `_` and `.`.", ""},
	{ErrParameterRepeated("NAME"), "A single value was sent as a list, or twice.", ""},
	{ErrParameterRange("NAME"), "The value is outside its [limits](../limits.md), or a name is malformed.", ""},
	{ErrParameterType("NAME"), "", "A number is digits without spaces or a fraction, and a boolean is `true`, `false`, `1` or `0`."},
	{ErrParameterBatch("NAME"),
		"The maximum is 16, or 256 in a wide request. A list of headers or keys needs an entry for each message.", ""},
	{ErrParameterGap("NAME"), "", "Number the entries of a list without gaps."},
	{ErrParameterMissing("NAME"), "", ""},
	{ErrMethod("METHOD"), "", ""},
	{ErrUnparsable("body"), "The parameters are not form-encoded, the request is larger than `limits.request_bytes`, or its body is compressed or truncated.", "Percent-encode `%`, `&`, `+` and `=` in values."},
	{ErrAction("NAME"), "Over TCP, the command is unknown.", ""},

	{ErrParameters, "The request has more than 256 parameters. Over TCP: the request has no body.", ""},
	{ErrNoAction, "The parameter `Action` is missing.", ""},
	{ErrPermission, "The rest of the text names the missing permission. Operator keys have none for messages.", ""},
	{ErrSignature, "The signature is wrong, or the timestamp is too far from the server's clock.", "See [When the signature is refused](README.md#when-the-signature-is-refused)."},
	{ErrKeyDisabled, "The key is disabled.", ""},
	{ErrTokenExpired, "", "Get new credentials."},
	{ErrKeyExpired, "", ""},
	{ErrKeyUnknown, "", "Check `SecretId`, and that the client connects to the intended cluster."},
	{ErrTLSRequired, "The node has a certificate, and `tls.required` is not false. The HTTP status is 400.", ""},
	{ErrThrottled, "The server is overloaded, its memory for requests is full (reason `request_memory`), " +
		"or the account has exceeded a quota (reasons `rate_quota` and `connection_quota`).", ""},
	{ErrTryAnotherNode, "The node may also have just started.", ""},
	{ErrBodyTimeout("HOW MUCH"), "The request body arrived too slowly: at less than 1 KB per second, with a pause of 30 s, or not completely within 5 minutes.", ""},
	{ErrUpgradePending, "", ""},
	{ErrFrequency, "The node is already running 16 subscription tests.", ""},
	{ErrInternal, "The server failed. Its log has the cause.", ""},
	{ErrSendFailed, "The message may have been stored.", "A [producer session](sessions.md) makes retries idempotent."},
	{ErrReceive, "Messages may be in flight without a consumer, until their visibility timeout ends.", ""},
	{ErrDelete, "The message may have been deleted.", "After a retry, code 4430 means that it was."},
	{ErrGetQueue, "", ""},
	{ErrSetQueue, "The attributes may have changed.", ""},
	{ErrDeleteQueue, "The queue may have been deleted.", ""},
	{ErrListQueue, "", ""},
	{ErrDeletePart, "The other entries succeeded.", ""},
	{ErrDeleteBatch, "All entries failed.", ""},
	{ErrHandleFormat, "", "Send the handle exactly as it was received."},

	{ErrQueueName, "A name has 1 to 64 letters, digits, `-` and `_`, and begins with a letter.", ""},
	{ErrQueueNotExist, "", "Check the name, and the account of the key."},
	{ErrQueueExists, "Names ignore case.", ""},
	{ErrQueueLimit, "See `limits.queues_per_owner`.", ""},
	{ErrQueueNameBusy, "Only Tencent's service returns this.", ""},
	{ErrRewindRetention, "", ""},
	{ErrNotRewindable, "Rewind is off: the queue's `rewindSeconds` is 0.", "A new value applies only to later deletes."},
	{ErrRewindMessage, "", ""},
	{ErrRewindTime, "`startConsumeTime` is more than `rewindSeconds` in the past, or is in the future.", "See [RewindQueue](queues.md#rewindqueue)."},

	{ErrDeadLetterJSON, "", ""},
	{ErrDeadLetterParams, "A number in the policy is missing or out of range, `maxTimeToLive` is not below `msgRetentionSeconds`, a field appears twice, or the dead-letter queue is transactional.", ""},
	{ErrDeadLetterNotExist, "For UnbindDeadLetterQueue, the queue has no policy.", ""},
	{ErrDeadLetterNest, "", ""},
	{ErrQueueTags, "", ""},
	{ErrQueueChanged, "Two SQS clients edited the `Policy` of a queue at the same time.", ""},
	{ErrSourceNotAllowed, "", "See [`RedriveAllowPolicy`](../sqs/README.md#queue-attributes)."},
	{ErrGroupID, "", ""},
	{ErrDedupID, "", ""},
	{ErrPriority, "", ""},
	{ErrDedupFull, "", ""},
	{ErrNotDelayed, "It may be due, cancelled or deleted.", ""},
	{ErrNoSuchMessage, "", "See `cmq trace`."},
	{ErrInFlight, "", ""},
	{ErrInTransit, "", ""},
	{ErrTooManyDelayed, "The maximum is 1,048,576 in each shard.", ""},
	{ErrTopicTags, "", ""},
	{ErrTopicChanged, "Two SNS clients edited the `Policy` of a topic at the same time.", ""},
	{ErrFilterPolicy("REASON"), "See [filter policies](../sns/filter-policies.md).", ""},
	{ErrFilterPolicyLimit("REASON"), "A limit of [filter policies](../sns/filter-policies.md#limits) is reached.", ""},
	{ErrAttributes("REASON"), "`msgAttributes` or `msgSystemAttributes` is not valid.", ""},
	{ErrUnsupported("REASON"), "The request has a [combination that is not supported](../../guides/message-groups.md#combinations-that-are-refused).", ""},
	{ErrDeadLetterInUse, "", "[Unbind](queues.md#unbinddeadletterqueue) its queues and subscriptions first."},
	{ErrDeadLetterQueue, "", ""},
	{ErrDeadLetterPolicy, "", ""},
	{ErrHeaderFilter, "", "See [header filters](topics.md#headers)."},
	{ErrHeaders, "A [header](messages.md#headers) may also appear only once, ignoring case.", ""},
	{ErrNoDeadLetters, "The message stays in flight.", ""},
	{ErrDeadLetterBinds, "The maximum is 6 queues.", ""},

	{ErrBodyEmpty, "", ""},
	{ErrMsgSize, "The body is larger than `maxMsgSize` of the queue or topic.", ""},
	{ErrBatchSize, "", ""},
	{ErrDelayRange, "`delaySeconds` is negative or longer than ten years.", ""},
	{ErrHeapFull, "The queue holds `maxMsgHeapNum` messages, or the account has reached its message quota.", ""},
	{ErrHandleInvalid, "The message was deleted, or its visibility timeout has ended and it is delivered again.", "[Extend the timeout](messages.md#changemessagevisibility) while you work."},
	{ErrTooMany, "The queue has ready messages, but `maxInFlight` messages are already in flight.", ""},
	{ErrInFlightMemory, "", "See [sizing](../../operate/sizing.md#memory)."},
	{ErrNoMessage, "This is not a failure.", ""},
	{ErrDiskFull, "", "Receiving and deleting messages frees space."},
	{ErrMemoryFull, "The advice in the text depends on what takes the memory.", "See [sizing](../../operate/sizing.md#memory)."},

	{ErrVisibility, "The timeout may have changed.", ""},
	{ErrDeadLetterNow, "The message may have been dead-lettered.", ""},
	{ErrVisibilityPart, "The other entries succeeded.", ""},
	{ErrVisibilityBatch, "All entries failed.", ""},
	{ErrDeadLetterNowPart, "The other entries succeeded.", ""},
	{ErrDeadLetterNowBatch, "All entries failed.", ""},

	{ErrNotPrepared, "The outcome is unknown: the message was never prepared, or its decision is forgotten.", ""},
	{ErrAlreadyCommitted, "The [earlier decision](transactions.md#repeated-and-late-decisions) stands.", ""},
	{ErrAlreadyRolledBack, "The message will never be delivered. If its transaction has committed, send it again.", ""},
	{ErrNotAllowed, "A prepared message cannot have a delay or belong to a producer session, and a dead-letter queue cannot be transactional.", ""},
	{ErrTransaction, "", "Set `transaction=1` on the queue."},
	{ErrConfirm, "All entries failed. Without `errorList`, the server failed, and some may have been applied.", ""},
	{ErrConfirmPart, "The other entries succeeded.", ""},

	{ErrTopicName, "The rules for queue names apply.", ""},
	{ErrTopicNotExist, "", "Check the name, and the account of the key."},
	{ErrTopicExists, "Names ignore case.", ""},
	{ErrTopicLimit, "See `limits.topics_per_owner`.", ""},
	{ErrTopicInUse, "", ""},
	{ErrNoSubscription, "", ""},
	{ErrNoMatch, "No subscription's filter matches the message, and the topic has no rewind window.", ""},
	{ErrDots, "A routing key or binding key has more than 15 dots.", ""},
	{ErrRoutingKey, "The topic filters by keys.", ""},
	{ErrMsgTags, "The maximum is 5.", ""},

	{ErrSubscriptionName, "The rules for queue names apply.", ""},
	{ErrSubscriptionNotExist, "For an agent, it may belong to another agent.", ""},
	{ErrSubscriptionExists, "Names ignore case.", ""},
	{ErrSubscriptionLimit, "See `limits.subscriptions_per_topic`.", ""},
	{ErrFilterTags, "The maximum is 5.", ""},
	{ErrBindingKeys, "The maximum is 5.", ""},
	{ErrBindingKey, "The topic filters by keys.", ""},
	{ErrEndpointFormat, "The endpoint is not valid for the protocol, which needs a URL with a host, a queue name, an email address or a phone number.", ""},
	{ErrEndpoint, "Deliveries to this address are not allowed.", ""},
	{ErrEndpointSpace, "", "Write a space as `%20`."},
	{ErrProtocol, "The protocol is unknown, or the server is not configured for it.", ""},
	{ErrStrategy, "", "Use `BACKOFF_RETRY` or `EXPONENTIAL_DECAY_RETRY`."},
	{ErrFormat, "", "Use `JSON`, `SIMPLIFIED` or `CLOUDEVENTS`."},

	{ErrSession, "It was taken over, evicted or never opened.", "Open it again."},
	{ErrRequestOld, "1024 later numbers have been used.", "Check whether the message was stored before you send it under a new number."},

	{ErrJobRunning, "A job also counts as running while its messages are in transit.", ""},
	{ErrJobTarget, "", ""},
	{ErrNoJob, "A newer job may have replaced it.", ""},
	{ErrLastKey, "", ""},
	{ErrKeyExists, "", ""},
	{ErrAccountNotExist, "", ""},
	{ErrAccountExists, "", ""},
	{ErrAccountInUse, "", ""},
	{ErrUserNotExist, "", ""},
	{ErrUserExists, "", ""},
	{ErrPolicyNotExist, "The policy may also not be attached to the user.", ""},
	{ErrPolicyExists, "", "Review it with `cmq policy show`, and use `--replace`."},
	{ErrPolicyInUse, "", ""},
	{ErrPermissionsLimit, "", "See [the limits](../../operate/accounts.md#limits)."},
	{ErrMembershipChanged, "", "See `cmq node status`."},
	{ErrNodeRemoved, "", ""},
	{ErrMoved, "Only other nodes get this error.", ""},
	{ErrSealed, "Only other nodes get this error.", ""},
	{ErrMustCopy, "Only other nodes get this error.", ""},
	{ErrRelocating, "", "See `cmq cluster moves`."},
	{ErrRelocation("WHY"), "", ""},
	{ErrOtherSite, "Only other nodes get this error.", ""},
	{ErrSiteDown, "The text differs if a fenced site refuses a change, or if a deletion needs the other site.", "Retry at either site."},
	{ErrSiteBehind, "", "See `cmq site status`."},
	{ErrSitesChanged, "", ""},
	{ErrSite("WHY"), "An operation on the link between sites is not possible.", ""},
	{ErrKeyLimit, "", ""},
}

// overloadVariants are the variants of ErrThrottled that package frontend makes.
var overloadVariants = []explained{
	{ErrThrottled.Variant("saturated", PhraseOf(flow.ErrSaturated)), "", "`cmq cluster status` names the link."},
	{ErrThrottled.Variant("backlog", PhraseOf(flow.ErrBacklog)), "A disk, link or processor is too slow for the load.", ""},
}

// replayVariants are the variants for the replay of a topic's history.
var replayVariants = []explained{
	{ErrNoHistory, "", ""},
	{ErrReplayRunning, "", ""},
	{ErrReplayTime(time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)), "The text has the earliest valid time.", ""},
}

const errorsHead = `# Errors

This page lists every error of the client API. It is generated by ` + "`go test ./internal/api -update`" + `.

An error response has a ` + "`code`" + `, such as ` + "`4440`" + `, and a ` + "`message`" + `, such as ` + "`(10100)queue is not existed, or deleted`" + `.
The message begins with a second number in parentheses. Numbers and texts are those of Tencent CMQ, including its spelling, because
programs compare them. The command line explains an error in its own words, and prints both numbers: ` + "`code 4440/10100`" + `.

The TCP protocol returns only the number in parentheses, and has [two more results](tcp-protocol.md#log-in).

Over TCP, in the Go SDK and in the JSON output of commands, an error also has a reason that names it, the values in its text, and for
a quota the time to wait. Code 7000 has none.

To identify an error, compare both numbers, because some numbers are used for several errors. Later releases may add errors.
A program should handle an unknown error by its ` + "`code`" + `:

| Code | Meaning | Retry? |
|---|---|---|
| 0 | The request succeeded. | No. |
| 7000 | There was no message to receive. | Yes. |
| 4420 | Nothing was done: the node is overloaded or has no contact with the others, or the request arrived too slowly. | Yes, immediately, at another node. |
| 4410, 4480, 6070, 6080 | Nothing was done: a limit is reached, or a disk is full. | Yes, later. |
| 6000 | The server failed. **The request may or may not have been applied.** | See [how to retry safely](README.md#how-to-repeat). |
| 6010, 6020, 6040 | Some or all entries of a batch failed. | Retry each entry in ` + "`errorList`" + ` whose own code allows a retry. |
| Any other code | Nothing was done: the request is invalid, or is not allowed in the current state. | Only after correcting the cause. |

## All errors

A word in capitals in a text, such as NAME, is a placeholder.

| Code | Number and text | Reason | Explanation |
|---|---|---|---|
`

func TestErrorsPageIsCurrent(t *testing.T) {
	rows := slices.Concat(explanations, overloadVariants, replayVariants)
	slices.SortStableFunc(rows, func(a, b explained) int {
		return cmp.Or(a.err.Code-b.err.Code, a.err.Module-b.err.Module)
	})
	page := bytes.NewBufferString(errorsHead)
	for _, r := range rows {
		explanation := strings.TrimSpace(r.meaning + " " + r.remedy)
		fmt.Fprintf(page, "| %d | `(%d)` %s | `%s` | %s |\n", r.err.Code, r.err.Module, r.err.Text, r.err.Reason, explanation)
	}
	checkPage(t, "cmq/errors.md", page.Bytes())
}

// checkPage compares a page of the manual with the expected text. With -update it writes the page first.
func checkPage(t *testing.T, page string, want []byte) {
	path := "../../docs/reference/" + page
	if *update {
		require.NoError(t, os.WriteFile(path, want, 0o644))
	}
	got, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(want), string(got), "run: go test ./internal/api -update")
}

// Every error that errors.go defines has an explanation.
func TestAllErrorsAreExplained(t *testing.T) {
	catalogue, err := parser.ParseFile(token.NewFileSet(), "errors.go", nil, parser.SkipObjectResolution)
	require.NoError(t, err)
	made := 0
	ast.Inspect(catalogue, func(n ast.Node) bool {
		c, is := n.(*ast.CallExpr)
		if !is || fmt.Sprint(c.Fun) != "entry" {
			return true
		}
		made++
		reason := c.Args[2].(*ast.BasicLit).Value
		assert.True(t, slices.ContainsFunc(explanations, func(e explained) bool {
			return strconv.Quote(e.err.Reason) == reason
		}), "%s has no explanation", reason)
		return true
	})
	require.Len(t, explanations, made)
}
