//go:build !race

package protocol

import (
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/filterpolicy"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	pb "github.com/opencmq/cmq/internal/frontend/cmqtcp/tcppb"
	"github.com/opencmq/cmq/internal/frontend/sns"
	"github.com/opencmq/cmq/internal/iam/auth"
)

// This file has the rows of TestCostOfEveryAction.

const mib = 1 << 20

func each(n int, item func(i int) string) (items []string) {
	for i := range n {
		items = append(items, item(i))
	}
	return items
}

// repeated returns n items. The # in an item stands for its number, from 1.
func repeated(n int, item string) []string {
	name, value, _ := strings.Cut(item, "=")
	return each(n, func(i int) string {
		number := fmt.Sprint(i + 1)
		return strings.ReplaceAll(name, "#", number) + "=" + strings.Replace(value, "#", number, 1)
	})
}

// withValues is repeated for given values.
func withValues(name string, values []string) []string {
	return each(len(values), func(i int) string { return strings.Replace(name, ".#", fmt.Sprint(".", i+1), 1) + "=" + values[i] })
}

// join joins strings and lists of strings.
func join(parts ...any) (items []string) {
	for _, part := range parts {
		if list, isList := part.([]string); isList {
			items = append(items, list...)
		} else {
			items = append(items, part.(string))
		}
	}
	return items
}

func fixed(parts ...any) costRow { return costRow{items: func() []string { return join(parts...) }} }

// built is like fixed, but calls each part that is a function whenever the request is needed.
func built(parts ...any) costRow {
	return costRow{items: func() (items []string) {
		for _, part := range parts {
			if build, isFunction := part.(func() []string); isFunction {
				part = build()
			}
			items = append(items, join(part)...)
		}
		return items
	}}
}

func (r costRow) using(memory int) costRow {
	r.memory = memory
	return r
}

// searchedBody returns a body of this size. With 200 policies on it, 1 MiB of such bodies take almost all steps of a publish.
func searchedBody(size int) string {
	text := `{"a":"` + strings.Repeat("ab", size/32) + `aa","pad":"`
	return text + strings.Repeat("x", size-len(text)-2) + `"}`
}

func (f *costRig) largestBody() string { return searchedBody(f.maxBytes) }
func (f *costRig) batchBody() string   { return searchedBody(f.maxBytes / 16) }

func (f *costRig) largestFilterPolicy() string {
	return `{"a":[{"anything-but":[` + strings.Join(each(f.maxBytes/24, strconv.Itoa), ",") + `]}]}`
}

// Texts at their limits.
var (
	largestHeaders = "{" + strings.Join(each(16, func(i int) string { return fmt.Sprintf(`"%064d":"%0190d"`, i, 0) }), ",") + "}"
	largestSearch  = join("searchWord="+strings.Repeat("a", 8000)+"c", "jsonPath=a"+strings.Repeat(".a", 31), "jsonValue=1", "headerName=a", "headerValue=1")
	longestKey     = strings.Repeat("abc.", 15) + "abc"
)

func accessPolicy(size int) string { return `{"Id":[` + strings.Repeat(`{"":0},`, size/7-2) + `1]}` }

func (f *costRig) newName() string {
	f.names++
	return fmt.Sprint("n", f.names)
}

// parameterOf returns a function that gives a parameter the result of create.
func parameterOf(parameter string, create func() string) func() []string {
	return func() []string { return []string{parameter + create()} }
}

// filled returns a new queue with n messages that have this body.
func (f *costRig) filled(n int, body string) string {
	name := f.newName()
	f.must(cmqProtocol, "CreateQueue", "queueName="+name, "maxMsgSize=1048576", "rewindSeconds=600")
	for ; n > 0; n -= 16 {
		f.must(cmqProtocol, "BatchSendMessage", join("queueName="+name, repeated(min(n, 16), "msgBody.#="+body))...)
	}
	return name
}

// withDeadLetterQueue returns a new queue with 16 messages, and its own dead-letter queue.
func (f *costRig) withDeadLetterQueue() (source, dead string) {
	source, dead = f.filled(16, "{}"), f.filled(0, "")
	f.must(cmqProtocol, "SetQueueAttributes", "queueName="+source, "deadLetterPolicy="+deadLetterPolicy(dead))
	return source, dead
}

func deadLetterPolicy(queue string) string {
	return `{"deadLetterQueue":"` + queue + `","policy":0,"maxReceiveCount":9}`
}

func findAll(text, pattern string) (values []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		values = append(values, m[1])
	}
	return values
}

const handlePattern = `"receiptHandle":"(\d+)"`

// locked returns a function that receives n messages of a new queue, and returns the parameters for the queue and the receipt handles.
func (f *costRig) locked(n int, queueParameter, handleParameter string) func() []string {
	return func() []string {
		queue, _ := f.withDeadLetterQueue()
		handles := findAll(f.must(cmqProtocol, "BatchReceiveMessage", "queueName="+queue, fmt.Sprint("numOfMsg=", n)), handlePattern)
		return join(queueParameter+"="+queue, withValues(handleParameter, handles))
	}
}

// deadLetters returns a dead-letter queue with 16 messages, and the id of one.
func (f *costRig) deadLetters() (queue, id string) {
	source, dead := f.withDeadLetterQueue()
	handles := findAll(f.must(cmqProtocol, "BatchReceiveMessage", "queueName="+source, "numOfMsg=16"), handlePattern)
	f.must(cmqProtocol, "BatchDeadLetterMessage", join("queueName="+source, withValues("receiptHandle.#", handles))...)
	f.awaitIdle()
	return dead, field(f.t, f.must(cmqProtocol, "PeekMessage", "queueName="+dead), "msgId")
}

// raiseAlarm adds dead letters, and waits for the alarm about them. It returns no parameters.
func (f *costRig) raiseAlarm() []string {
	f.deadLetters()
	began := time.Now()
	for now := range time.Tick(5 * time.Second) {
		if strings.Contains(f.must(cmqProtocol, "ListAlarm"), "dead-letters") {
			break
		}
		require.Less(f.t, now.Sub(began), 5*time.Minute, "the dead letters raised no alarm")
	}
	return nil
}

func (f *costRig) topic() string {
	name := f.newName()
	f.must(cmqProtocol, "CreateTopic", "topicName="+name, "maxMsgSize=1048576")
	return name
}

// agentDelivery has the settings of a subscription whose messages wait for an agent, so that nothing is delivered during a measurement.
var agentDelivery = []string{"protocol=http", "endpoint=http://127.0.0.1/hook", "agent=a"}

// subscribed returns a function that creates a topic with the subscription "s", and returns the parameters for both.
func (f *costRig) subscribed(topicParameter, subscriptionParameter string) func() []string {
	return func() []string {
		topic := f.topic()
		f.must(cmqProtocol, "Subscribe", join("topicName="+topic, "subscriptionName=s", agentDelivery)...)
		return []string{topicParameter + "=" + topic, subscriptionParameter + "=s"}
	}
}

// wideTopic creates a topic with n subscriptions. Two fifths have a policy that searches the body, and the others a filter on headers.
func (f *costRig) wideTopic(name string, n int, topicSettings string, filter []string) {
	f.must(cmqProtocol, "CreateTopic", "topicName="+name, "maxMsgSize=1048576", topicSettings)
	for i := range n {
		content := each(15, func(i int) string { return fmt.Sprintf("filterHeader.%d=%064d", i+1, i) })
		if i < n*2/5 {
			content = []string{`filterPolicy={"a":[{"wildcard":"*aa*"}]}`, "filterPolicyScope=MessageBody"}
		}
		f.must(cmqProtocol, "Subscribe", join("topicName="+name, fmt.Sprint("subscriptionName=s", i), agentDelivery, filter, content)...)
	}
}

// rows creates the shared resources, and returns the rows by "protocol action". size is the number of queues, and of a topic's subscriptions.
func (f *costRig) rows(size int) map[string]costRow {
	for range size / 2 {
		f.filled(0, "")
	}
	f.must(cmqProtocol, "CreateQueue", "queueName=q", "maxMsgSize=1048576")
	f.must(cmqProtocol, "CreateQueue", "queueName=q.fifo", "maxMsgSize=1048576", "fifo=true", "dedupWindowSeconds=300")
	f.must(cmqProtocol, "CreateQueue", "queueName=prepared", "transaction=1", "firstQueryInterval=3600")
	f.wideTopic("wide", size, "filterType=1", nil)
	f.wideTopic("keyed", size, "filterType=2", join(repeated(4, "bindingKey.#="+strings.Repeat("abc.", 15)+"#x"), "bindingKey.5="+longestKey))

	all := make(map[string]costRow)
	for protocol, rows := range map[string]map[string]costRow{
		cmqProtocol: f.cmqRows(), "2019-03-04": f.api3Rows(false), "2020-02-17": f.api3Rows(true), tcpProtocol: f.tcpRows(),
		sqsProtocol: f.sqsRows(), snsProtocol: f.snsRows(), stsProtocol: stsRows(),
	} {
		for action, row := range rows {
			all[protocol+" "+action] = row
		}
	}
	return all
}

// Memory beside the part that grows with the request and the response.
const (
	policyMemory = filterpolicy.MaxMemory // parsing a filter policy; the request reserves it
	fanOutMemory = 16 * mib               // the references and events of 8,000 deliveries
	bodyMemory   = 8 * mib                // reading the largest message by its id, and writing it again
	moveMemory   = bodyMemory + mib       // the transfer to another queue, which may end before the response, reads it once more
	listMemory   = 8 * mib                // reading the status of all queues or subscriptions
)

func (f *costRig) cmqRows() map[string]costRow {
	fresh := func(parameter string) func() []string { return parameterOf(parameter+"=", f.newName) }
	filled := func(n int, body string) func() []string {
		return parameterOf("queueName=", func() string { return f.filled(n, body) })
	}
	source := parameterOf("queueName=", func() string { queue, _ := f.withDeadLetterQueue(); return queue })
	deadLetterSetting := parameterOf("deadLetterPolicy=", func() string { return deadLetterPolicy(f.filled(0, "")) })
	deadLetter := func() []string { queue, id := f.deadLetters(); return []string{"queueName=" + queue, "msgId=" + id} }
	oneHandle, handles := f.locked(1, "queueName", "receiptHandle"), f.locked(16, "queueName", "receiptHandle.#")
	topic, subscription := parameterOf("topicName=", f.topic), f.subscribed("topicName", "subscriptionName")
	filters := join("filterPolicy="+f.largestFilterPolicy(), "filterPolicyScope=MessageBody", repeated(5, "filterTag.#=tag#"), repeated(16, "filterHeader.#=h#"))
	history := "points=300"
	page, reason := []string{"limit=50", "offset=0", "searchWord=n"}, "deadLetterError="+strings.Repeat("e", 1024)
	job := func() []string {
		queue := f.filled(16, "{}")
		f.must(cmqProtocol, "StartJob", "queueName="+queue, "jobType=move", "targetQueueName=q", "messagesPerSecond=1", "jobId=7")
		return []string{"queueName=" + queue, "jobId=7"}
	}
	forAgent := func(n int, body string) []string {
		topic := f.topic()
		id := field(f.t, f.must(cmqProtocol, "Subscribe", join("topicName="+topic, "subscriptionName=s", agentDelivery)...), "subscriptionId")
		f.must(cmqProtocol, "BatchPublishMessage", join("topicName="+topic, repeated(n, "msgBody.#="+body))...)
		return []string{"agent=a", "subscriptionId=" + id}
	}
	lockedByAgent := func() []string {
		items := forAgent(1, "{}")
		handles := findAll(f.must(cmqProtocol, "ReceiveSubscriptionMessage", items...), handlePattern)
		return join(items, "receiptHandle="+handles[0], "delivered=false", "answer="+strings.Repeat("a", 1024))
	}
	delayed := func() []string {
		queue := f.filled(0, "")
		sent := f.must(cmqProtocol, "SendMessage", "queueName="+queue, "msgBody="+f.largestBody(), "delaySeconds=900")
		return []string{"queueName=" + queue, "msgId=" + field(f.t, sent, "msgId")}
	}
	undelivered := func() []string {
		topic := "topicName=" + f.topic()
		f.must(cmqProtocol, "Subscribe", join(topic, "subscriptionName=s", agentDelivery)...)
		published := f.must(cmqProtocol, "PublishMessage", topic, "msgBody="+f.largestBody())
		return []string{topic, "subscriptionName=s", "msgId=" + field(f.t, published, "msgId")}
	}
	rows := map[string]costRow{
		"CheckLimits":                fixed(),
		"CreateQueue":                built(fresh("queueName"), deadLetterSetting, "maxMsgSize=1048576"),
		"ListQueue":                  fixed(page).using(listMemory),
		"GetQueueAttributes":         fixed("queueName=q"),
		"SetQueueAttributes":         built(filled(0, ""), deadLetterSetting),
		"DeleteQueue":                built(filled(16, "{}")),
		"RewindQueue":                built(f.rewindable("queueName", "startConsumeTime")),
		"ClearQueue":                 built(filled(16, "{}")),
		"ListDeadLetterSourceQueues": built(parameterOf("deadLetterQueueName=", f.deadLetterQueue), page),
		"UnbindDeadLetterQueue":      built(source),
		"QueryQueueRoute":            fixed("queueName=q"),

		"SendMessage":                  fixed("queueName=q.fifo", "msgBody="+f.largestBody(), "msgHeaders="+largestHeaders, "groupId=g", "dedupId=d"),
		"BatchSendMessage":             fixed("queueName=q", repeated(16, "msgBody.#="+f.batchBody()), repeated(16, "msgHeaders.#="+largestHeaders), "delaySeconds=900"),
		"ReceiveMessage":               built(filled(1, f.largestBody())),
		"BatchReceiveMessage":          built(filled(16, f.batchBody()), "numOfMsg=16"),
		"DeleteMessage":                built(oneHandle),
		"BatchDeleteMessage":           built(handles),
		"ChangeMessageVisibility":      built(oneHandle, "visibilityTimeout=60"),
		"BatchChangeMessageVisibility": built(handles, "visibilityTimeout=60"),
		"DeadLetterMessage":            built(oneHandle, reason),
		"BatchDeadLetterMessage":       built(handles, reason),
		"ListPreparedMessages":         built("queueName=prepared", f.preparePage),
		"ConfirmTransaction":           built("queueName=prepared", "state=1", func() []string { return withValues("msgId.#", f.prepare()) }),
		"OpenSession":                  fixed("queueName=q", "sessionId=1"),

		"PeekMessage":          built(filled(16, f.batchBody()), largestSearch, "state=all", "position=0-0-0").using(listMemory),
		"ListMessageGroups":    fixed("queueName=q.fifo", "limit=16", "blocked=false"),
		"ListDeadLetterGroups": built(parameterOf("queueName=", func() string { queue, _ := f.deadLetters(); return queue })),
		"ResendMessage":        built(deadLetter, "msgBody="+f.largestBody(), "msgHeaders="+largestHeaders),
		"TraceMessage":         built(deadLetter),
		"SetMessageState":      built(delayed, "state=moved", "targetQueueName=q", "force=true").using(moveMemory),
		"SetMessageDelay":      built(delayed, "delaySeconds=60").using(bodyMemory),
		"StartJob":             built(filled(16, "{}"), "jobType=delete", largestSearch, "msgIds=1,2,3"),
		"SetJobState":          built(job, "state=cancelled"),
		"ListJob":              fixed().using(listMemory),
		"ListQueueLoad":        fixed(page).using(listMemory),
		"GetQueueHistory":      fixed("queueName=q", history).using(listMemory),
		"ListAlarm":            built(f.raiseAlarm),
		"ListEndpoint":         fixed(),

		"CreateTopic":        built(fresh("topicName"), "maxMsgSize=1048576"),
		"ListTopic":          fixed(page, "withLoad=true").using(listMemory),
		"GetTopicAttributes": fixed("topicName=wide").using(listMemory),
		"SetTopicAttributes": built(topic, "maxMsgSize=1048576"),
		"DeleteTopic":        built(topic),
		"QueryTopicRoute":    fixed("topicName=wide"),
		"PublishMessage":     fixed("topicName=wide", "msgBody="+f.largestBody(), "msgHeaders="+largestHeaders, repeated(5, "msgTag.#=tag#")).using(fanOutMemory),
		"BatchPublishMessage": fixed("topicName=keyed", "routingKey="+longestKey, repeated(16, "msgBody.#="+f.batchBody()),
			repeated(16, "msgHeaders.#="+largestHeaders)).using(fanOutMemory),

		"Subscribe":                   built(topic, "subscriptionName=s", agentDelivery, filters).using(policyMemory),
		"ListSubscriptionByTopic":     fixed("topicName=wide", "limit=100").using(listMemory),
		"GetSubscriptionAttributes":   fixed("topicName=wide", "subscriptionName=s1"),
		"SetSubscriptionAttributes":   built(subscription, filters).using(policyMemory),
		"ClearSubscriptionFilterTags": built(subscription),
		"Unsubscribe":                 built(subscription),
		"TestSubscription":            built(f.pushed, "msgBody="+f.largestBody()),
		"TestFilterPolicy": fixed("filterPolicy="+f.largestFilterPolicy(), "filterPolicyScope=MessageBody", "msgAttributes={}",
			`msgBody={"a":[`+strings.Repeat("0,", f.maxBytes/8)+"0]}").using(policyMemory),
		"GetSubscriptionHistory":              fixed("topicName=wide", "subscriptionName=s1", history).using(listMemory),
		"ListSubscriptionDelivery":            built(f.pushed, "limit=1000").using(listMemory),
		"PeekSubscriptionMessage":             built(undelivered, "state=all").using(listMemory),
		"SetSubscriptionMessageState":         built(undelivered, "state=moved", "targetQueueName=q", "force=true").using(moveMemory),
		"RewindSubscription":                  built(f.replayable),
		"ListSubscriptionByAgent":             fixed("agent=a", "instance=1", "version=x").using(listMemory),
		"ReceiveSubscriptionMessage":          built(func() []string { return forAgent(16, f.batchBody()) }, "numOfMsg=16"),
		"DeleteSubscriptionMessage":           built(lockedByAgent),
		"ChangeSubscriptionMessageVisibility": built(lockedByAgent, "visibilityTimeoutMs=60000"),
	}
	for a := frontend.CreateQueue; a < frontend.ActionEnd; a++ {
		if row, found := rows[a.String()]; found && a.HasDryRun() {
			rows["Check"+a.String()] = row
		}
	}
	return rows
}

func (f *costRig) deadLetterQueue() string {
	_, dead := f.withDeadLetterQueue()
	return dead
}

// rewindable returns a function that creates a queue with deleted messages, and returns the parameters to rewind it.
func (f *costRig) rewindable(queueParameter, timeParameter string) func() []string {
	return func() []string {
		items := f.locked(16, "queueName", "receiptHandle.#")()
		f.must(cmqProtocol, "BatchDeleteMessage", items...)
		return []string{strings.Replace(items[0], "queueName", queueParameter, 1), fmt.Sprint(timeParameter, "=", f.now().Unix()-300)}
	}
}

// preparePage prepares more messages than the largest page lists, and returns the parameter for that page.
func (f *costRig) preparePage() []string {
	for range 4 {
		f.prepare()
	}
	return []string{"limit=50"}
}

// prepare returns the ids of 16 new prepared messages.
func (f *costRig) prepare() []string {
	m := batchSendTo(1, "prepared", 0, slices.Repeat([]string{"{}"}, 16)...)
	m.TcpBatchSendMsg.IsTransaction = new(int32(1))
	ids := f.loginTCP().call(m).GetMsgids()
	return each(16, func(i int) string { return fmt.Sprint(ids[i]) })
}

// replayable creates a subscription of a topic with a rewind window, and returns the parameters to rewind it.
func (f *costRig) replayable() []string {
	topic := "topicName=" + f.topic()
	f.must(cmqProtocol, "SetTopicAttributes", topic, "rewindSeconds=600")
	f.must(cmqProtocol, "Subscribe", topic, "subscriptionName=s", "protocol=http", "endpoint="+f.hook)
	return []string{topic, "subscriptionName=s", fmt.Sprint("startConsumeTime=", f.now().Unix()-300)}
}

// pushed creates a subscription whose endpoint accepts every message.
func (f *costRig) pushed() []string {
	items := []string{"topicName=" + f.topic(), "subscriptionName=s"}
	f.must(cmqProtocol, "Subscribe", join(items, "protocol=http", "endpoint="+f.hook)...)
	return items
}

// api3Rows returns the rows of TDMQ's version of API 3.0, or of CMQ's.
func (f *costRig) api3Rows(tdmq bool) map[string]costRow {
	queue := parameterOf("QueueName=", func() string { return f.filled(16, "{}") })
	source := func() string { queue, _ := f.withDeadLetterQueue(); return queue }
	settings := built(parameterOf("DeadLetterQueueName=", func() string { return f.filled(0, "") }), "Policy=0", "MaxReceiveCount=9").items
	topic, subscription := parameterOf("TopicName=", f.topic), f.subscribed("TopicName", "SubscriptionName")
	tags := func(name string) []string {
		return each(5, func(i int) string { return fmt.Sprint(name, ".", i, "=tag", i) })
	}
	rows := map[string]costRow{
		"Create%sQueue":                    built(parameterOf("QueueName=", f.newName), settings),
		"Modify%sQueueAttribute":           built(queue, settings),
		"Delete%sQueue":                    built(queue),
		"Clear%sQueue":                     built(queue),
		"Rewind%sQueue":                    built(f.rewindable("QueueName", "StartConsumeTime")),
		"Describe%sDeadLetterSourceQueues": built(parameterOf("DeadLetterQueueName=", f.deadLetterQueue), "Limit=50"),
		"Create%sTopic":                    built(parameterOf("TopicName=", f.newName), "MaxMsgSize=1048576"),
		"Modify%sTopicAttribute":           built(topic, "MaxMsgSize=1048576"),
		"Delete%sTopic":                    built(topic),
		"Create%sSubscribe":                built(topic, "SubscriptionName=s", "Protocol=queue", "Endpoint=q", "NotifyContentFormat=SIMPLIFIED", tags("FilterTag")),
		"Modify%sSubscriptionAttribute":    built(subscription, tags("FilterTags")),
		"Delete%sSubscribe":                built(subscription),
		"Clear%sSubscriptionFilterTags":    built(subscription),
		"Describe%sSubscriptionDetail":     fixed("TopicName=wide", "Limit=50").using(listMemory),
	}
	infix, own := "", map[string]costRow{
		"UnbindDeadLetter":    built(parameterOf("QueueName=", source)),
		"DescribeQueueDetail": fixed("Limit=50").using(listMemory),
		"DescribeTopicDetail": fixed("Limit=50").using(listMemory),
	}
	if tdmq {
		infix, own = "Cmq", map[string]costRow{
			"UnbindCmqDeadLetter":    built(parameterOf("SourceQueueName=", source)),
			"DescribeCmqQueues":      fixed("Limit=50", "QueueName=n").using(listMemory),
			"DescribeCmqQueueDetail": fixed("QueueName=q"),
			"DescribeCmqTopics":      fixed("Limit=50").using(listMemory),
			"DescribeCmqTopicDetail": fixed("TopicName=wide").using(listMemory),
			"SendCmqMsg":             fixed("QueueName=q", "MsgContent="+f.largestBody(), "DelaySeconds=0"),
			"PublishCmqMsg":          fixed("TopicName=wide", "MsgContent="+f.largestBody(), tags("MsgTag")).using(fanOutMemory),
		}
	}
	for format, row := range rows {
		own[fmt.Sprintf(format, infix)] = row
	}
	return own
}

// tcpRows has the rows by command. The names of parameters are field numbers; see encodeFields.
func (f *costRig) tcpRows() map[string]costRow {
	filled := func(n int, body string) func() []string {
		return parameterOf("1=", func() string { return f.filled(n, body) })
	}
	batch := join(repeated(16, "2="+f.batchBody()), repeated(16, "10001="+largestHeaders))
	handles := f.locked(16, "1", "#2")
	decisions := func() []string {
		ids := f.prepare()
		return each(len(ids), func(i int) string { return "2=" + string(encodeFields("#1="+ids[i], "#2=1")) })
	}
	login := func() []string {
		key := f.userWith("cmqqueue:ListAlarm")
		return []string{"1=" + key.ID, "2=" + auth.SignConnect(pb.ClientID, key.ID, key.Secret, false), "3=" + pb.ClientID, "4=HmacSHA1"}
	}
	rows := make(map[string]costRow)
	for cmd, row := range map[int]costRow{
		pb.CmdAuth:             built(login),
		pb.CmdHeartbeat:        fixed(),
		pb.CmdSend:             fixed("1=q", "2="+f.largestBody(), "10001="+largestHeaders),
		pb.CmdBatchSend:        fixed("1=q.fifo", batch, repeated(16, "10002=group#"), repeated(16, "10003=id#")),
		pb.CmdReceive:          built(filled(1, f.largestBody())),
		pb.CmdBatchReceive:     built(filled(256, searchedBody(f.maxBytes/256)), "#2=256"),
		pb.CmdDelete:           built(f.locked(1, "1", "#2")),
		pb.CmdBatchDelete:      built(handles),
		pb.CmdChangeVisibility: built(handles, "#3=60"),
		pb.CmdDeadLetter:       built(handles, "3="+strings.Repeat("e", 1024)),
		pb.CmdPublish:          fixed("1=wide", "2="+f.largestBody(), "10001="+largestHeaders, repeated(5, "3=tag#")).using(fanOutMemory),
		pb.CmdBatchPublish:     fixed("1=keyed", batch, "4="+longestKey).using(fanOutMemory),
		pb.CmdConfirm:          built("1=prepared", decisions),
		pb.CmdQuery:            {items: fixed().items, refused: true}, // only the server sends it
		pb.CmdStopWaiting:      fixed("#1=5"),
		pb.CmdOpenSession:      fixed("1=q", "#2=2"),
	} {
		rows[fmt.Sprint(cmd)] = row
	}
	return rows
}

// attributeItems returns the parameters for names and values in turn. format has the number of the attribute and the name of its part.
func attributeItems(format, nameKey, valueKey string, pairs ...string) (items []string) {
	for i := 0; i < len(pairs); i += 2 {
		items = append(items, fmt.Sprintf(format, i/2+1, nameKey)+"="+pairs[i], fmt.Sprintf(format, i/2+1, valueKey)+"="+pairs[i+1])
	}
	return items
}

// numberAttributes returns n message attributes of the type Number, with this many digits.
func numberAttributes(prefix string, n, digits int) []string {
	return join(repeated(n, prefix+".#.Name=a#"), repeated(n, prefix+".#.Value.DataType=Number"),
		repeated(n, prefix+".#.Value.StringValue="+strings.Repeat("0", digits)+"#"))
}

func largestTags(prefix string) []string {
	return join(repeated(api.MaxQueueTags, prefix+".#.Key=#"+strings.Repeat("k", 120)), repeated(api.MaxQueueTags, prefix+".#.Value="+strings.Repeat("v", 256)))
}

func (f *costRig) sqsRows() map[string]costRow {
	filled := func(n int, body string) func() []string {
		return parameterOf("QueueUrl=", func() string { return f.filled(n, body) })
	}
	queue := filled(0, "")
	attributes := func() []string {
		return attributeItems("Attribute.%d.%s", "Name", "Value", "Policy", accessPolicy(8192), "RedriveAllowPolicy", `{"redrivePermission":"allowAll"}`,
			"RedrivePolicy", redriveTo(f.filled(0, ""), 9), "VisibilityTimeout", "30", "KmsMasterKeyId", "key")
	}
	locked := func(n int, parameter string) func() []string {
		return func() []string {
			url := "QueueUrl=" + f.filled(n, "{}")
			received := f.must(sqsProtocol, "ReceiveMessage", url, fmt.Sprint("MaxNumberOfMessages=", n))
			return join(url, withValues(parameter, findAll(received, `<ReceiptHandle>([^<]+)`)))
		}
	}
	const send, remove, change = "SendMessageBatchRequestEntry.#.", "DeleteMessageBatchRequestEntry.#.", "ChangeMessageVisibilityBatchRequestEntry.#."
	permission := join("Label=l", repeated(100, "AWSAccountId.#=000000000002"), repeated(7, "ActionName.#=SendMessage"))
	permitted := func() []string {
		items := queue()
		f.must(sqsProtocol, "AddPermission", join(items, permission)...)
		return items
	}
	redrive := built(parameterOf("SourceArn="+arnOf, func() string { queue, _ := f.deadLetters(); return queue }), "MaxNumberOfMessagesPerSecond=1")
	task := func() []string {
		return withValues("TaskHandle", findAll(f.must(sqsProtocol, "StartMessageMoveTask", redrive.items()...), `<TaskHandle>([^<]+)`))
	}
	const accessMemory = awscall.MemoryPerJSONByte * 8192
	return map[string]costRow{
		"CreateQueue":                built(parameterOf("QueueName=", f.newName), attributes, largestTags("Tag")).using(accessMemory),
		"GetQueueUrl":                fixed("QueueName=q", "QueueOwnerAWSAccountId=000000000001"),
		"ListQueues":                 fixed("MaxResults=1000", "QueueNamePrefix=n").using(listMemory),
		"DeleteQueue":                built(filled(16, "{}")),
		"PurgeQueue":                 built(filled(16, "{}")),
		"GetQueueAttributes":         fixed("QueueUrl=q", repeated(1000, "AttributeName.#=All")).using(mib),
		"SetQueueAttributes":         built(queue, attributes).using(accessMemory),
		"ListDeadLetterSourceQueues": built(parameterOf("QueueUrl=", f.deadLetterQueue), "MaxResults=1000"),

		"SendMessage":                  fixed("QueueUrl=q", "MessageBody="+searchedBody(f.maxBytes/2), numberAttributes("MessageAttribute", 10, f.maxBytes/21)),
		"SendMessageBatch":             fixed("QueueUrl=q", repeated(10, send+"Id=i#"), repeated(10, send+"MessageBody="+searchedBody(f.maxBytes/10))),
		"ReceiveMessage":               built(filled(10, searchedBody(f.maxBytes/10)), "MaxNumberOfMessages=10", "AttributeName.1=All", "MessageAttributeName.1=All"),
		"DeleteMessage":                built(locked(1, "ReceiptHandle")),
		"DeleteMessageBatch":           built(locked(10, remove+"ReceiptHandle"), repeated(10, remove+"Id=i#")),
		"ChangeMessageVisibility":      built(locked(1, "ReceiptHandle"), "VisibilityTimeout=60"),
		"ChangeMessageVisibilityBatch": built(locked(10, change+"ReceiptHandle"), repeated(10, change+"Id=i#"), repeated(10, change+"VisibilityTimeout=60")),

		"StartMessageMoveTask":  redrive,
		"ListMessageMoveTasks":  built(parameterOf("SourceArn="+arnOf, f.deadLetterQueue), "MaxResults=10").using(listMemory),
		"CancelMessageMoveTask": built(task),

		"ListQueueTags":    fixed("QueueUrl=q"),
		"TagQueue":         built(queue, largestTags("Tag")),
		"UntagQueue":       built(queue, repeated(awscall.MaxUntagKeys, "TagKey.#=#"+strings.Repeat("k", 120))),
		"AddPermission":    built(queue, permission),
		"RemovePermission": built(permitted, "Label=l"),
	}
}

func (f *costRig) snsRows() map[string]costRow {
	const wide, entry = "TopicArn=" + topics + "wide", "PublishBatchRequestEntries.member.#."
	topic, resource := parameterOf("TopicArn="+topics, f.topic), parameterOf("ResourceArn="+topics, f.topic)
	attributes := func(pairs ...string) []string {
		return attributeItems("Attributes.entry.%d.%s", "key", "value", pairs...)
	}
	toQueue := []string{"Protocol=sqs", "Endpoint=" + queues + "q"}
	subscription := func() []string {
		return withValues("SubscriptionArn", findAll(f.must(snsProtocol, "Subscribe", join(topic(), toQueue)...), `<SubscriptionArn>([^<]+)`))
	}
	pending := func() []string {
		items := topic()
		f.must(snsProtocol, "Subscribe", join(items, "Protocol=http", "Endpoint="+f.hook)...)
		return join(items, "Token="+(&snsRig{server: f.server, tokens: f.tokens}).nextToken())
	}
	structured := `{"default":"{}",` + strings.Join(each(f.maxBytes/13, func(i int) string { return fmt.Sprintf(`"%d":0`, i) }), ",") + "}"
	const accessMemory = awscall.MemoryPerJSONByte * (30 << 10)
	rows := map[string]costRow{
		"CreateTopic": built(parameterOf("Name=", f.newName), largestTags("Tags.member"),
			attributes("Policy", accessPolicy(30<<10), "ArchivePolicy", "{}", "DeliveryPolicy", "{}", "DisplayName", "d", "FifoTopic", "false")).using(accessMemory),
		"DeleteTopic":        built(topic),
		"ListTopics":         fixed("NextToken=").using(listMemory),
		"GetTopicAttributes": fixed(wide).using(listMemory),
		"SetTopicAttributes": built(topic, "AttributeName=Policy", "AttributeValue="+accessPolicy(30<<10)).using(accessMemory),

		"ListTagsForResource": built(resource),
		"TagResource":         built(resource, largestTags("Tags.member")),
		"UntagResource":       built(resource, repeated(awscall.MaxUntagKeys, "TagKeys.member.#=#"+strings.Repeat("k", 120))),
		"AddPermission":       built(topic, "Label=l", repeated(400, "AWSAccountId.member.#=000000000002"), repeated(400, "ActionName.member.#=Publish")).using(mib),
		"RemovePermission":    built(topic, "Label=l"),

		"Subscribe": built(topic, toQueue, attributes("FilterPolicy", f.largestFilterPolicy(), "DeliveryPolicy", "{}", "RedrivePolicy", "{}",
			"RawMessageDelivery", "true")).using(policyMemory),
		"ConfirmSubscription":       built(pending),
		"Unsubscribe":               built(subscription),
		"ListSubscriptions":         fixed("NextToken=").using(listMemory),
		"ListSubscriptionsByTopic":  fixed(wide).using(listMemory),
		"GetSubscriptionAttributes": built(subscription),
		"SetSubscriptionAttributes": built(subscription, "AttributeName=FilterPolicy", "AttributeValue="+f.largestFilterPolicy()).using(policyMemory),

		"Publish":      built(topic, "MessageStructure=json", "Message="+structured, "Subject=s", numberAttributes("MessageAttributes.entry", 330, f.maxBytes/2100)).using(mib),
		"PublishBatch": fixed(wide, repeated(10, entry+"Id=i#"), repeated(10, entry+"Message="+searchedBody(f.maxBytes/10))).using(fanOutMemory),
	}
	// The actions of features that cmq lacks have no permission, and read no parameter.
	for name, action := range sns.Service(sns.Config{}).Actions {
		if action.Permission == 0 {
			rows[name] = costRow{items: fixed().items, refused: true}
		}
	}
	return rows
}

// stsRows has only refused exchanges, because the test server has no issuer. The token is parsed before its issuer is looked up.
func stsRows() map[string]costRow {
	encode := base64.RawURLEncoding.EncodeToString
	token := "WebIdentityToken=" + encode([]byte(`{"alg":"RS256"}`)) + "." + encode([]byte(`{"aud":[`+strings.Repeat(`"",`, 4900)+`""]}`)) + ".AAAA"
	exchange := fixed("RoleArn=arn:aws:iam::000000000001:role/r", "RoleSessionName=session", "ExternalId=id", token)
	exchange.refused = true
	return map[string]costRow{
		"GetCallerIdentity": fixed(), "ListIdentityProviders": fixed(),
		"AssumeRole": exchange, "AssumeRoleWithWebIdentity": exchange, "ListRolesForWebIdentity": exchange, "RevokeCredentials": exchange,
	}
}
