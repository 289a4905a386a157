package api

// ErrDenied returns ErrPermission with a description of the missing permission.
func ErrDenied(format string, args ...any) *Error { return ErrPermission.Because(format, args...) }

// General errors about a request.
var (
	ErrParameters   = entry(4000, 10110, "parameters", "request parameters error")
	ErrNoAction     = entry(4000, 10280, "no_action", "action is not existed")
	ErrPermission   = entry(4000, 10461, "permission", "no cam authentication")
	ErrSignature    = entry(4100, 10030, "signature", "authentication failed")
	ErrKeyDisabled  = entry(4100, 10080, "key_disabled", "secret id status error")
	ErrKeyExpired   = entry(4100, 10080, "key_expired", "secret id status error: the key has expired")
	ErrTokenExpired = entry(4100, 10080, "token_expired", "secret id status error: the temporary credentials have expired")
	ErrKeyUnknown   = entry(4100, 10270, "key_unknown", "secret id is not existed")
	ErrTLSRequired  = entry(4100, 11200, "tls_required", "this server takes only requests over TLS: begin its address with https:// or tcps://")
	ErrThrottled    = entry(4420, 10250, "throttled", "qps throttling")
	ErrFrequency    = entry(4480, 10460, "frequency", "exceed interface frequency limit, please slow down")
	ErrInternal     = entry(6000, 10050, "internal", "server internal error")
	ErrSendFailed   = entry(6000, 10090, "send_failed", "send message failed")
	ErrReceive      = entry(6000, 10130, "receive", "recieve message failed")
	ErrDelete       = entry(6000, 10140, "delete", "delete message failed")
	ErrGetQueue     = entry(6000, 10160, "get_queue", "get queue attributes failed")
	ErrSetQueue     = entry(6000, 10170, "set_queue", "set queue attributes failed")
	ErrDeleteQueue  = entry(6000, 10180, "delete_queue", "delete queue failed")
	ErrListQueue    = entry(6000, 10190, "list_queue", "list queue failed")
	ErrDeletePart   = entry(6010, 10150, "delete_part", "delete message partially failed")
	ErrDeleteBatch  = entry(6020, 10290, "delete_batch", "batch delete message failed")
	ErrHandleFormat = entry(4000, 10470, "handle_format", "receiptHandle error")
)

// Errors about queues.
var (
	ErrQueueName       = entry(4000, 10020, "queue_name", "queue name format error")
	ErrQueueNotExist   = entry(4440, 10100, "queue_not_exist", "queue is not existed, or deleted")
	ErrQueueExists     = entry(4460, 10210, "queue_exists", "queue is already existed")
	ErrQueueLimit      = entry(4450, 10220, "queue_limit", "number of queues has reached the limit")
	ErrQueueNameBusy   = entry(6040, 10660, "queue_name_busy", "it will take some time to release resources of previous queue before you create a new one with the same name, please try later")
	ErrRewindRetention = entry(4000, 10700, "rewind_retention", "rewindSeconds cannot be greater than msgRetentionSeconds")
	ErrNotRewindable   = entry(6050, 10670, "not_rewindable", "your queue cannot be rewinded")
	ErrRewindTime      = entry(4000, 10680, "rewind_time", "invalid rewind time, you can get the vaild range of that via GetQueueAttributes")
	ErrRewindMessage   = entry(4000, 10680, "rewind_message", "the queue has no such message within its rewind window")
)

// Errors about the attributes that SQS clients set. The published service does not have them.
var (
	ErrQueueTags        = entry(4450, 11400, "queue_tags", "a queue can have at most 50 tags")
	ErrQueueChanged     = entry(4490, 11410, "queue_changed", "another request has changed the queue meanwhile; try again")
	ErrSourceNotAllowed = entry(4000, 11420, "source_not_allowed", "the RedriveAllowPolicy of the dead-letter queue does not allow this queue")
)

// Errors about message groups and deduplication. The published service does not have them.
var (
	ErrGroupID        = entry(4000, 11430, "group_id", "a group id must be 1 to 128 ASCII letters, digits and punctuation, without spaces")
	ErrDedupID        = entry(4000, 11440, "dedup_id", "a deduplication id must be 1 to 128 ASCII letters, digits and punctuation, without spaces")
	ErrPriority       = entry(4000, 11450, "priority", "a priority must be urgent, high, normal or low")
	ErrDedupFull      = entry(4420, 11460, "dedup_full", "the queue remembers its maximum number of deduplication ids; try again later, raise maxDedupIds or shorten dedupWindowSeconds")
	ErrNotDelayed     = entry(4440, 11650, "not_delayed", "the queue has no delayed message with this id")
	ErrNoSuchMessage  = entry(4440, 11700, "no_such_message", "there is no message with this id; it may have been deleted or moved, or may have expired")
	ErrInFlight       = entry(4490, 11710, "in_flight", "a consumer has the message; wait until its visibility timeout ends, or take it with force")
	ErrInTransit      = entry(4490, 11720, "in_transit", "the message is on its way to another queue; change it there when it has arrived")
	ErrTooManyDelayed = entry(4420, 11470, "too_many_delayed", "the FIFO queue has its maximum number of delayed sends; try again when some are due")
)

// Errors about the attributes that SNS clients set, and about filter policies. The published service does not have them.
var (
	ErrTopicTags    = entry(4450, 11490, "topic_tags", "a topic can have at most 50 tags")
	ErrTopicChanged = entry(4490, 11500, "topic_changed", "another request has changed the topic or the subscription meanwhile; try again")
)

// ErrFilterPolicy rejects a filter policy that is malformed or too complex.
func ErrFilterPolicy(format string, args ...any) *Error {
	return entry(4000, 11510, "filter_policy", "the filter policy is not valid: %s", Phrasef(format, args...))
}

// ErrFilterPolicyLimit rejects a filter policy because the topic or the account would have too many.
func ErrFilterPolicyLimit(format string, args ...any) *Error {
	return entry(4450, 11520, "filter_policy_limit", format, args...)
}

// ErrUnsupported rejects a combination of settings, or of a message and the settings of its queue, that is not supported.
func ErrUnsupported(format string, args ...any) *Error {
	return entry(4000, 11480, "unsupported", format, args...)
}

// ErrAttributes rejects the typed attributes or the system attributes of a message.
func ErrAttributes(format string, args ...any) *Error {
	return entry(4000, 11600, "attributes", format, args...)
}

// Errors about dead-letter policies.
var (
	ErrDeadLetterJSON     = entry(4000, 10710, "dead_letter_json", "deadLetterPolicy must be a json string")
	ErrDeadLetterParams   = entry(4000, 10720, "dead_letter_params", "deadLetterPolicy params error,please check it")
	ErrDeadLetterNotExist = entry(4000, 10730, "dead_letter_not_exist", "deadLetter queue not exist")
	ErrDeadLetterNest     = entry(4000, 10740, "dead_letter_nest", "deadLetter queue is not allowed to nest")
	ErrDeadLetterInUse    = entry(4000, 10750, "dead_letter_in_use", "it is not allowed to be deleted when the queue is dead letter queue")
	ErrDeadLetterQueue    = entry(4000, 10760, "dead_letter_queue", "the deadLetterPolicy must has deadLetterQueue member, only be a string")
	ErrDeadLetterPolicy   = entry(4000, 10770, "dead_letter_policy", "the deadLetterPolicy must has policy member , only set 0 or 1")
	ErrNoDeadLetters      = entry(4490, 10920, "no_dead_letters", "the queue has no dead-letter queue: set its deadLetterPolicy") // not published
	ErrDeadLetterBinds    = entry(4000, 10780, "dead_letter_binds", "the deadLetter Queue bind too many times")
)

// Errors about messages.
var (
	ErrBodyEmpty     = entry(4000, 10120, "body_empty", "message body can't be empty")
	ErrMsgSize       = entry(4400, 10230, "msg_size", "exceed maximum message size")
	ErrBatchSize     = entry(4470, 10300, "batch_size", "total message size exceed 1MB")
	ErrHeaderFilter  = entry(4000, 10940, "header_filter", "filterHeader must be at most 16 times name=text or name, 1024 bytes in all, with names as headers have them")                                               // not published
	ErrHeaders       = entry(4000, 10930, "headers", "msgHeaders must be a json object of at most 16 texts without control characters, with names of letters, digits, -, _ and . of up to 64 bytes, 4096 bytes in all") // not published
	ErrDelayRange    = entry(4000, 10692, "delay_range", "delay seconds is out of range")
	ErrHeapFull      = entry(4410, 10240, "heap_full", "reach maximum retention number of message")
	ErrHandleInvalid = entry(4430, 10260, "handle_invalid", "receipt handle is invalid")
	ErrTooMany       = entry(6070, 10690, "too_many", "too many unacked(inactive) messages or delayed messages")
	ErrNoMessage     = entry(7000, 10200, "no_message", "no message")
)

// ErrDiskFull rejects a request that needs more space on the disks of the queue's servers. Nothing was stored. The request may be
// retried, and succeeds as soon as there is space. The published service has no such error. It has its own numbers, so that programs
// can distinguish it from errors that they can resolve themselves.
var ErrDiskFull = entry(6080, 10800, "disk_full", "the disks of the server are full, please try later")

// ErrMemoryFull rejects messages that would take memory on a node that has none left for them. It has the numbers of
// ErrDiskFull, so that clients retry it alike. ErrMemoryFullOf is its form with advice for one queue.
var ErrMemoryFull = entry(6080, 10800, "memory_full", "the server has no memory left for messages with a group, "+
	"a deduplication id, a delay or a transaction; try again later, consume the backlog, or give the nodes more memory")

// ErrInFlightMemory rejects a receive on a node that has no memory left for locks. It has the numbers of ErrTooMany, so
// that consumers wait alike.
var ErrInFlightMemory = entry(6070, 10690, "in_flight_memory", "the server has no memory left for more messages in flight; "+
	"delete the messages that consumers have received, or give the nodes more memory")

// ErrUpgradePending rejects an action that some nodes do not support yet during an upgrade. It has the numbers of ErrAction, which
// is how the older nodes answer the action.
var ErrUpgradePending = entry(4000, 10430, "upgrade_pending", "the servers do not all know this action yet; finish the upgrade of the cluster: cmq cluster version --finalize")

// ErrTryAnotherNode rejects a request that this node cannot serve, although other nodes probably can. Nothing was done. It has the
// numbers of ErrThrottled, because all clients retry after that error.
var ErrTryAnotherNode = entry(4420, 10250, "try_another_node", "this server has no contact with the others, please try another one")

// Errors of ChangeVisibility, which the published service does not have: the server failed, some handles failed, all handles failed.
var (
	ErrVisibility      = entry(6000, 10810, "visibility", "change message visibility failed")
	ErrVisibilityPart  = entry(6010, 10820, "visibility_part", "change message visibility partially failed")
	ErrVisibilityBatch = entry(6020, 10830, "visibility_batch", "batch change message visibility failed")
)

// Errors of DeadLetterNow, which the published service does not have: the server failed, some handles failed, all handles failed.
var (
	ErrDeadLetterNow      = entry(6000, 10970, "dead_letter_now", "dead-letter message failed")
	ErrDeadLetterNowPart  = entry(6010, 10980, "dead_letter_now_part", "dead-letter message partially failed")
	ErrDeadLetterNowBatch = entry(6020, 10990, "dead_letter_now_batch", "batch dead-letter message failed")
)

// Errors about transactions. ErrNotPrepared answers a commit or rollback of a message that was never prepared, or
// whose decision is forgotten. A remembered decision gives ErrAlreadyCommitted or ErrAlreadyRolledBack.
// ErrConfirm means that all decisions of a request failed, and ErrConfirmPart that some did.
var (
	ErrNotPrepared = entry(4490, 10770, "not_prepared", "message id is invalid")
	ErrNotAllowed  = entry(4490, 10780, "not_allowed", "message operation is not allowed")
	ErrTransaction = entry(4490, 10790, "transaction", "transaction message is not supported")
	ErrConfirm     = entry(6040, 10750, "confirm", "transaction confirmation failed")
	ErrConfirmPart = entry(6040, 10760, "confirm_part", "transaction confirmation partially failed")

	ErrAlreadyCommitted  = entry(4490, 10770, "already_committed", "the message is already committed")
	ErrAlreadyRolledBack = entry(4490, 10770, "already_rolled_back", "the message is already rolled back")
)

// RepeatsDecision reports whether e, which may be nil, only says that the same decision was made before.
func (e *Error) RepeatsDecision(commit bool) bool {
	if commit {
		return e.Equal(ErrAlreadyCommitted)
	}
	return e.Equal(ErrAlreadyRolledBack)
}

// Errors about topics.
var (
	ErrTopicName      = entry(4000, 10590, "topic_name", "topic name format error")
	ErrTopicNotExist  = entry(4440, 10600, "topic_not_exist", "topic is not existed, or deleted")
	ErrTopicExists    = entry(4460, 10550, "topic_exists", "topic is already existed")
	ErrTopicLimit     = entry(4450, 10610, "topic_limit", "number of topics has reached the limit")
	ErrTopicInUse     = entry(4000, 10540, "topic_in_use", "there exists subscriptions under this topic, please unsubscribe all of them before DeleteTopic")
	ErrNoSubscription = entry(6030, 10650, "no_subscription", "topic has no subscription, please create a subscription before publishing message")
	ErrNoMatch        = entry(6030, 10730, "no_match", "no bindingKey or filterTag matches the routingKey or msgTag")
	ErrDots           = entry(4000, 10691, "dots", "too many delimeters")
	ErrRoutingKey     = entry(4000, 10700, "routing_key", "parameters lack of routingKey")
	ErrMsgTags        = entry(4000, 10720, "msg_tags", "too many msgTag")
)

// Errors about subscriptions. The API has two errors for too many tags; Subscribe uses ErrFilterTags.
var (
	ErrSubscriptionName     = entry(4000, 10580, "subscription_name", "subscription name format error")
	ErrSubscriptionNotExist = entry(4000, 10560, "subscription_not_exist", "subscription is not existed")
	ErrSubscriptionExists   = entry(4490, 10470, "subscription_exists", "subscribtion is already existed")
	ErrSubscriptionLimit    = entry(4500, 10480, "subscription_limit", "number of subscription has reached the limit")
	ErrFilterTags           = entry(4000, 10490, "filter_tags", "number of filterTag exceed limit")
	ErrBindingKeys          = entry(4000, 10680, "binding_keys", "too many bindingKey")
	ErrBindingKey           = entry(4000, 10710, "binding_key", "parameters lack of bindingKey")
	ErrEndpointFormat       = entry(4000, 10500, "endpoint_format", "endpoint format error")
	ErrEndpoint             = entry(4000, 10630, "endpoint", "illegal endpoint")
	ErrEndpointSpace        = entry(4510, 10570, "endpoint_space", "url connot contain any blank characters")
	ErrProtocol             = entry(4000, 10510, "protocol", "undefined protocol")
	ErrStrategy             = entry(4000, 10520, "strategy", "undefined notify retry stragety")
	ErrFormat               = entry(4000, 10530, "format", "undefined notify content format")
)

// Errors of producer sessions, which the published service does not have. With both, the outcome is unknown: an earlier attempt may
// or may not have been carried out. ErrSession means that the session was never opened here, was taken over by another producer, or
// was evicted. ErrRequestOld means that the request is older than the stored replies.
var (
	ErrSession    = entry(6000, 10840, "session", "the producer session does not exist any more, the outcome of its requests is unknown")
	ErrRequestOld = entry(6000, 10850, "request_old", "the request is too old for its producer session, its outcome is unknown")
)

// Errors about access keys. The published service manages keys through a separate API.
var (
	ErrLastKey   = entry(4490, 10860, "last_key", "the last enabled key of the root user of an account stays; make another one first")
	ErrKeyExists = entry(4460, 10870, "key_exists", "secret id is already existed")
	ErrKeyLimit  = entry(4450, 10880, "key_limit", "number of keys has reached the limit")
)

// Errors about accounts, users and policies. The published service manages these through a separate API.
var (
	ErrAccountNotExist  = entry(4440, 11000, "account_not_exist", "account is not existed")
	ErrAccountExists    = entry(4460, 11010, "account_exists", "account is already existed")
	ErrAccountInUse     = entry(4490, 11020, "account_in_use", "the account has queues or topics; delete them first")
	ErrUserNotExist     = entry(4440, 11030, "user_not_exist", "user is not existed")
	ErrUserExists       = entry(4460, 11040, "user_exists", "user is already existed")
	ErrPolicyNotExist   = entry(4440, 11050, "policy_not_exist", "policy is not existed")
	ErrPolicyExists     = entry(4460, 11060, "policy_exists", "policy is already existed, or was changed meanwhile")
	ErrPolicyInUse      = entry(4490, 11070, "policy_in_use", "the policy is attached to users; detach it from them first")
	ErrPermissionsLimit = entry(4450, 11080, "permissions_limit", "number of accounts, users, policies or grants has reached the limit")
)

// Errors about jobs, which move or delete messages. The published service has no jobs.
var (
	ErrJobRunning = entry(4490, 10890, "job_running", "another job is at work on the queue; wait until it is done, or cancel it")
	ErrNoJob      = entry(4440, 10900, "no_job", "job is not existed, or over")
	ErrJobTarget  = entry(4000, 10910, "job_target", "messages cannot be moved to the queue in which they are")
)

// Errors about the nodes of a cluster.
var (
	ErrMembershipChanged = entry(4490, 10950, "membership_changed", "the nodes that hold the data have changed, or are changing; look again, and wait until that is over")
	ErrNodeRemoved       = entry(4490, 10960, "node_removed", "the node was removed from the cluster; start it with another number and an empty data directory")
)

// Errors about relocations. The first three are used only between nodes: nothing was done, and the calling node retries on another
// set or with another call.
var (
	ErrMoved      = entry(6000, 11300, "moved", "the shard is not served by this set now")
	ErrSealed     = entry(6000, 11310, "sealed", "other shards of the queue take this now")
	ErrMustCopy   = entry(6000, 11340, "must_copy", "the shard cannot refer to messages where they were stored first")
	ErrRelocating = entry(4490, 11320, "relocating", "the queue or topic is being moved, or has just been; look again, and wait until that is over")
)

// ErrRelocation reports why a move, split or merge is not possible.
func ErrRelocation(format string, args ...any) *Error {
	return entry(4000, 11330, "relocation", "it cannot be relocated: %s", Phrasef(format, args...))
}

// Errors of two-site replication.
var (
	ErrOtherSite    = entry(6000, 11350, "other_site", "the queue or topic is not served by this site now")
	ErrSiteDown     = entry(6000, 11360, "site_down", "this needs the other site, which is out of reach, or the link is paused; nothing was done, try again")
	ErrSiteBehind   = entry(4490, 11370, "site_behind", "the other site has not caught up yet")
	ErrSitesChanged = entry(4490, 11380, "sites_changed", "the link has just been changed; look again")
)

// ErrSite reports why an operation on the link between two sites is not possible.
func ErrSite(format string, args ...any) *Error { return entry(4000, 11390, "site", format, args...) }

// ErrParameterKey is for a malformed parameter name.
func ErrParameterKey(p string) *Error {
	return entry(4000, 10310, "parameter_key", "error: parameter %s key format error", Shorten(p, maxEchoedName))
}

// ErrParameterRepeated is for a scalar given as a list or given twice.
func ErrParameterRepeated(p string) *Error {
	return entry(4000, 10330, "parameter_repeated", "parameter %s is NOT a repeatable parameter", Shorten(p, maxEchoedName))
}

// ErrParameterRange is for a number or length outside its range.
func ErrParameterRange(p string) *Error {
	return entry(4000, 10350, "parameter_range", "parameter %s value or length is out of range", p)
}

// ErrParameterType is for a number that is not decimal text.
func ErrParameterType(p string) *Error {
	return entry(4000, 10360, "parameter_type", "parameter %s error type", p)
}

// ErrParameterBatch is for a list with more entries than a batch may have.
func ErrParameterBatch(p string) *Error {
	return entry(4000, 10370, "parameter_batch", "%s parameter batch size is out of range", p)
}

// ErrParameterGap is for a list whose numbers are not consecutive from 0 or 1.
func ErrParameterGap(p string) *Error {
	return entry(4000, 10380, "parameter_gap", "%s parameter is not consequent", p)
}

// ErrParameterMissing is for a required parameter that is not there.
func ErrParameterMissing(p string) *Error {
	return entry(4000, 10390, "parameter_missing", "lacked of required parameter %s", p)
}

// ErrMethod is for an HTTP method other than GET and POST.
func ErrMethod(method string) *Error {
	return entry(4000, 10410, "method", "unexpected http %s only GET or POST is supported", Shorten(method, maxEchoedName))
}

// ErrUnparsable is for a request that cannot be parsed or is larger than allowed.
func ErrUnparsable(what string) *Error {
	return entry(4000, 10420, "unparsable", "cannot parse %s, or request size is more than 1MB", what)
}

// ErrBodyTimeout is for a request body that arrived too slowly. Nothing was done. It has the numbers of ErrThrottled, because all
// clients retry after that error.
func ErrBodyTimeout(how string) *Error {
	return entry(4420, 10250, "body_timeout", "the body did not come in time: %s", how)
}

// ErrAction is for an unknown action.
func ErrAction(name string) *Error {
	return entry(4000, 10430, "action", "action name %s is not existed", Shorten(name, maxEchoedName))
}

// maxEchoedName is how many bytes of a client's name an error message repeats. Valid names of actions and parameters are shorter,
// but an unauthenticated request may contain a name of several megabytes.
const maxEchoedName = 128
