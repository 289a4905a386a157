package protocol

import (
	"encoding/pem"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// generator creates random queues, topics and subscriptions through every protocol. The server refuses many random combinations, and
// those are simply not created.
type generator struct {
	*snsRig
	random         *rand.Rand
	queues, topics []string
	names          int
	ca             string
	wanted         []string // kinds and names of settings that the next requests prefer
}

func newGenerator(r *snsRig, seed uint64) *generator {
	tls := httptest.NewTLSServer(nil)
	defer tls.Close()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: tls.Certificate().Raw})
	return &generator{snsRig: r, random: rand.New(rand.NewPCG(seed, 0)), ca: string(ca), queues: []string{"q"}, topics: []string{"t"}}
}

func (g *generator) oneOf(values ...string) string { return values[g.random.IntN(len(values))] }

func (g *generator) sometimes() bool { return g.random.IntN(4) == 0 }

// round makes some requests of each kind.
func (g *generator) round() {
	for range 10 {
		for _, step := range []func(){g.createQueue, g.createTopic, g.subscribe, g.subscribe, g.subscribe, g.changeQueue, g.changeQueue} {
			step()
		}
	}
	g.deleteDeadLetterQueue()
}

// deleteDeadLetterQueue leaves two new queues and a subscription with a RedrivePolicy whose queue is deleted.
func (g *generator) deleteDeadLetterQueue() {
	dead := g.name(true)
	fifo := api.HasFIFOSuffix(dead)
	g.createBySQS(dead, nil)
	for range 2 {
		g.names++
		source := fmt.Sprint("source", g.names)
		if fifo {
			source += api.FIFOSuffix
		}
		g.createBySQS(source, map[string]string{"RedrivePolicy": fmt.Sprintf(`{"deadLetterTargetArn":%q,"maxReceiveCount":%d}`, queues+dead, 1+g.random.IntN(9))})
		g.queues = append(g.queues, source)
	}
	g.ok("Subscribe", to(topics+"t", "sqs", fmt.Sprint(queues, "subscriber", g.names),
		"RedrivePolicy", `{"deadLetterTargetArn": "`+queues+dead+`"}`)...)
	g.sqs.ok("DeleteQueue", `{"QueueUrl":%q}`, dead)
}

// createBySQS creates a queue, which is FIFO if its name says so.
func (r *snsRig) createBySQS(name string, attributes map[string]string) {
	all := make(map[string]string)
	maps.Copy(all, attributes)
	if api.HasFIFOSuffix(name) {
		all["FifoQueue"] = "true"
	}
	r.sqs.ok("CreateQueue", `{"QueueName":%q,"Attributes":%s}`, name, api.Payload(all))
}

// name returns a new name. With aws, it may be one that CMQ's API refuses.
func (g *generator) name(aws bool) string {
	g.names++
	form := g.oneOf("n%d", "N-%d", "n%d.fifo")
	if aws && g.sometimes() {
		form = g.oneOf("%d", "-%d", strings.Repeat("n", 70)+"%d")
	}
	return fmt.Sprintf(form, g.names)
}

// text returns a value that YAML or a flag could misread.
func (g *generator) text() string {
	return g.oneOf("a", "A", "", "yes", "007", "1.0", "null", "~", "<<", "a=b", "a-", " a ", "a: #b", "a\nb\n", "\n\ta", "“值”", "${aws:username}", `{"a": 1}`)
}

func (g *generator) tags() map[string]string {
	tags := make(map[string]string)
	for range 1 + g.random.IntN(3) {
		tags[g.text()] = g.text()
	}
	delete(tags, "")
	return tags
}

const (
	allowPolicy = `{"Version": "2012-10-17",` + "\n" + ` "Statement": [{"Effect": "Allow", "Principal": "*", "Action": "*"}]}`
	denyPolicy  = `{"Statement":[{"Effect":"Deny","Principal":"*","Action":"*","Condition":{"Bool":{"aws:SecureTransport":"false"}}}]}`
)

// awsValues returns some attributes of SQS or SNS, as names and values in turn.
func (g *generator) awsValues(kind string) (attributes []string) {
	queue := queues + g.oneOf(g.queues...)
	all := map[string][][]string{
		"queue": {
			{"VisibilityTimeout", "0", "7"}, {"DelaySeconds", "3"}, {"MaximumMessageSize", "2000"}, {"MessageRetentionPeriod", "4000"},
			{"ReceiveMessageWaitTimeSeconds", "5"}, {"Policy", allowPolicy, denyPolicy}, {"KmsMasterKeyId", "alias/a"},
			{"KmsDataKeyReusePeriodSeconds", "600"}, {"SqsManagedSseEnabled", "true"}, {"RedrivePolicy", `{"deadLetterTargetArn":"` + queue + `","maxReceiveCount":4}`},
			{"RedriveAllowPolicy", `{"redrivePermission":"denyAll"}`, `{"redrivePermission":"byQueue","sourceQueueArns":["` + queue + `"]}`},
			{"ContentBasedDeduplication", "true"}, {"DeduplicationScope", "messageGroup"}, {"FifoThroughputLimit", "perMessageGroupId"},
		},
		"topic": {
			{"DisplayName", "yes", "a: b"}, {"Policy", allowPolicy, denyPolicy}, {"SignatureVersion", "1", "2"}, {"TracingConfig", "Active"},
			{"DeliveryPolicy", `{"http": {"defaultHealthyRetryPolicy": {"numRetries": 7}, "disableSubscriptionOverrides": false}}`},
			{"KmsMasterKeyId", "alias/a"}, {"SQSSuccessFeedbackSampleRate", "10"}, {"ContentBasedDeduplication", "true"},
			{"FifoThroughputScope", "Topic", "MessageGroup"},
		},
		"subscription": {
			{"RawMessageDelivery", "true"}, {"FilterPolicy", `{"a": [1, "b"]}`}, {"FilterPolicyScope", "MessageBody"},
			{"CmqSigningCertHost", "sns.us-east-1.amazonaws.com"},
			{"RedrivePolicy", `{"deadLetterTargetArn": "` + queue + `"}`}, {"DeliveryPolicy", `{"throttlePolicy": {"maxReceivesPerSecond": 9}}`},
		},
	}
	for _, a := range all[kind] {
		if g.sometimes() {
			attributes = append(attributes, a[0], g.oneOf(a[1:]...))
		}
	}
	return attributes
}

// value returns the parameters of API 2.0 for a random value of a setting.
func (g *generator) value(kind string, row *api.Setting) []string {
	var text string
	switch samples := map[string][]string{
		"filterPolicy": {`{"a": [1]}`}, "ca": {g.ca}, "agent": {"edge"}, "region": {"ap-south-1"}, "deadLetterQueueName": g.queues,
		"filterTag": {"007", "a,b"}, "bindingKey": {"#", "a.*"}, "filterHeader": {"h", "h=yes"},
	}[row.Name]; {
	case row.Secret, row.Section == api.EndpointSection, row.Name == "standardWebhooks": // see needNoCopy
		return nil
	case row.Name == "pushHeaders":
		text = `{"content-type":"application/json; charset=utf-8"}`
	case row.Name == "sitePolicy":
		return strings.Fields(g.oneOf("sitePolicy=sync", "sitePolicy=sync siteDown=go-on"))
	case row.Name == "deadLetterPolicy":
		text = fmt.Sprintf(`{"deadLetterQueue":%q,%s}`, g.oneOf(g.queues...), g.oneOf(`"policy":0,"maxReceiveCount":3`, `"policy":1,"maxTimeToLive":301`))
	case row.Name == "awaitedDeadLetterPolicy":
		text = fmt.Sprintf(`{"deadLetterQueue":%q,"policy":0,"maxReceiveCount":5}`, g.name(true))
	case row.Name == "awaitedDeadLetterQueueName":
		text = g.name(true)
	case row.Name == "tags":
		text = string(api.Payload(g.tags()))
	case row.Name == "awsAttributes":
		text = map[string]string{"subscription": `{"DeliveryPolicy":"{}"}`}[kind]
		if text == "" {
			text = `{"KmsMasterKeyId":"b"}`
		}
	case row.Choices != nil:
		text = row.Choices[g.random.IntN(len(row.Choices))].Value
	case row.Type == api.SwitchSetting:
		text = "1"
	case row.IsNumber():
		text = strconv.FormatInt(row.Range.Min+g.random.Int64N(min(row.Range.Max-row.Range.Min+1, 2000)), 10)
	case row.Type == api.ListSetting:
		return []string{row.Name + ".1=" + g.oneOf(samples...)}
	default:
		require.NotEmpty(g.t, samples, "the generator needs values for the setting %s", row.Name)
		text = g.oneOf(samples...)
	}
	return []string{row.Name + "=" + text}
}

// cmqRequest sends a request of API 2.0 or 3.0 with random settings, and reports whether it has succeeded.
func (g *generator) cmqRequest(kind, action, api3Action string, items ...string) bool {
	api3, table := g.sometimes(), settingTables()[kind]
	for i := range table {
		row := &table[i]
		chosen := g.random.IntN(10) == 0 || slices.Contains(g.wanted, kind+" "+row.Name) && g.random.IntN(2) == 0
		if !chosen || api3 && !row.Published {
			continue
		}
		items = append(items, g.value(kind, row)...)
		if kind == "subscription" && row.Section == api.MetadataSection {
			items = append(items, "notifyContentFormat=SNS")
		}
	}
	if !api3 {
		return strings.HasPrefix(g.cmq().do(action, items...), `{"code":0,`)
	}
	for i, item := range items {
		items[i] = strings.ToUpper(item[:1]) + strings.Replace(item[1:], ".1=", ".0=", 1)
	}
	if kind != "subscription" {
		items = append(items, "Tags.0.TagKey=k", "Tags.0.TagValue="+g.text())
	}
	return !strings.Contains(g.api3(api3Action, items...), `"Error"`)
}

func fifoParameter(name string) string {
	if api.HasFIFOSuffix(name) {
		return "fifo=1"
	}
	return "trace=0" // API 3.0 has no parameter fifo
}

func (g *generator) createQueue() {
	aws := g.random.IntN(2) == 0
	name := g.name(aws)
	created := !aws && g.cmqRequest("queue", "CreateQueue", "CreateCmqQueue", "queueName="+name, fifoParameter(name))
	if aws {
		created = g.sqsRequest("CreateQueue", map[string]any{"QueueName": name, "tags": g.tags()}, api.HasFIFOSuffix(name))
	}
	if created {
		g.queues = append(g.queues, name)
	}
}

// changeQueue makes states that no single request creates, such as a dead-letter queue that no longer allows its sources.
func (g *generator) changeQueue() {
	name := g.oneOf(g.queues...)
	if g.sometimes() {
		g.cmqRequest("queue", "SetQueueAttributes", "ModifyCmqQueueAttribute", "queueName="+name)
	} else {
		g.sqsRequest("SetQueueAttributes", map[string]any{"QueueUrl": name}, false)
	}
}

func (g *generator) sqsRequest(action string, input map[string]any, fifo bool) bool {
	attributes := make(map[string]string)
	for pair := range slices.Chunk(g.awsValues("queue"), 2) {
		attributes[pair[0]] = pair[1]
	}
	if fifo {
		attributes["FifoQueue"] = "true"
	}
	input["Attributes"] = attributes
	response, _ := g.sqs.send(g.sqs.request("POST", "/", action, string(api.Payload(input))))
	return response.StatusCode == 200
}

func (g *generator) createTopic() {
	aws := g.random.IntN(2) == 0
	name := g.name(aws)
	created := !aws && g.cmqRequest("topic", "CreateTopic", "CreateCmqTopic", "topicName="+name, fifoParameter(name))
	if aws {
		parameters := named(name, append(g.awsValues("topic"), "FifoTopic", strconv.FormatBool(api.HasFIFOSuffix(name)))...)
		created = g.aws().Post("sns", "CreateTopic", append(parameters, "Tags.member.1.Key", g.text(), "Tags.member.1.Value", g.text())...).Status == 200
	}
	if created {
		g.topics = append(g.topics, name)
	}
}

func (g *generator) subscribe() {
	g.names++
	topic, queue, hook := g.oneOf(g.topics...), g.oneOf(g.queues...), fmt.Sprint(g.hook, g.names)
	secure := strings.Replace(hook, "http:", "https:", 1)
	if g.random.IntN(3) > 0 {
		to := strings.Fields(g.oneOf("queue "+queue, "http "+hook, "http "+secure, "function "+hook))
		g.cmqRequest("subscription", "Subscribe", "CreateCmqSubscribe", "topicName="+topic, fmt.Sprint("subscriptionName=s", g.names), "protocol="+to[0], "endpoint="+to[1])
		return
	}
	otherRegion := strings.Replace(queues, "eu-west-1", "us-west-2", 1)
	endpoint := strings.Fields(g.oneOf("sqs "+queues+queue, "sqs "+otherRegion+queue, "http "+hook, "email a@example.com", "email-json a@example.com", "sms +15555550100"))
	g.aws().Post("sns", "Subscribe", to(topics+topic, endpoint[0], endpoint[1], g.awsValues("subscription")...)...)
}
