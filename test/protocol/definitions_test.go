package protocol

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/connection"
	"github.com/opencmq/cmq/internal/cli/definitions"
	"github.com/opencmq/cmq/test/support/tier"
)

func settingTables() map[string]api.SettingTable {
	limits := new(api.DefaultLimits())
	return map[string]api.SettingTable{
		"queue":        api.QueueTable(new(api.QueueSettings), new(api.QueueAttributes), limits),
		"topic":        api.TopicTable(new(api.TopicSettings), new(api.Topic), limits),
		"subscription": api.SubscriptionTable(new(api.SubscriptionSettings), new(api.Subscription), limits),
	}
}

// withEmptyServer runs a test with all clients of a new server in memory.
func withEmptyServer(t *testing.T, test func(*snsRig)) {
	inMemory(t, func(s *server) {
		s.client = &http.Client{Transport: &http.Transport{DialContext: s.dial}}
		defer s.client.CloseIdleConnections()
		test(&snsRig{server: s, key: s.root, region: "eu-west-1", sqs: &sqsRig{server: s, key: s.root, service: "sqs"}})
	})
}

func (s *server) api3(action string, items ...string) string {
	r := s.cmq()
	response, err := s.client.Do(r.request("POST", "/", r.sign("POST", fields(append(items, "Action="+action, "Version=2020-02-17")...)).Encode()))
	require.NoError(s.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(s.t, err)
	return string(body)
}

func (s *server) sdk(options ...client.Option) *client.Client {
	options = append(options, client.WithHTTPClient(s.client)) // it knows the network of the deployment
	c, err := client.New("http://"+s.host, s.root.ID, s.root.Secret, options...)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { c.Close() })
	return c
}

// export does what cmq export does.
func (s *server) export() string {
	all, err := definitions.Fetch(s.t.Context(), s.sdk(), nil)
	require.NoError(s.t, err)
	var file bytes.Buffer
	require.NoError(s.t, all.WriteYAML(&file))
	return file.String()
}

// apply does what cmq apply does, and returns its output.
func (s *server) apply(file string) string {
	out, err := s.tryApply(file)
	require.NoError(s.t, err)
	return out
}

// tryApply is like apply, but returns the error if the file is refused before any change.
func (s *server) tryApply(file string) (string, error) {
	want, err := definitions.Read([]string{"-"}, false, func(string) ([]byte, error) { return []byte(file), nil })
	if err != nil {
		return "", err
	}
	var out, problems bytes.Buffer
	plan, err := definitions.NewPlan(s.t.Context(), want, definitions.Config{
		Client: s.sdk(), NewDryRunClient: func() (*client.Client, error) { return s.sdk(client.WithDryRun()), nil },
		Command: new(advice.Command), Stdout: &out, Stderr: &problems,
	})
	require.NoError(s.t, err)
	if err := plan.CheckFeasible(); err != nil {
		return "", err
	}
	err = plan.Apply(s.t.Context())
	require.NoError(s.t, err, problems.String())
	return out.String(), nil
}

// ofTheCluster matches the members of responses that say when and where a resource was created, and what has happened to it since.
var ofTheCluster = regexp.MustCompile(`(?i)^(requestId|(queue|topic|subscription)Id|.*Time|.*Timestamp|SubscriptionArn|DeadLetterSource|` +
	`agents|lastError|consecutiveFailures|failingSince|circuitOpen|currentConcurrency|slowdown|blocked|paused)$`)

func withoutClusterState(value any) any {
	switch v := value.(type) {
	case map[string]any:
		maps.DeleteFunc(v, func(name string, member any) bool {
			return withoutClusterState(member) == nil || ofTheCluster.MatchString(name)
		})
	case []any:
		for _, item := range v {
			withoutClusterState(item)
		}
	}
	return value
}

// withoutIneffective removes the values that the APIs accept although they have no effect, and that an export omits.
func withoutIneffective(value any) any {
	switch v := value.(type) {
	case map[string]any:
		protocol := cmp.Or(v["protocol"], v["Protocol"])
		isTransactional := cmp.Or(v["transaction"], v["Transaction"]) == true || v["transaction"] == 1.0
		maps.DeleteFunc(v, func(name string, member any) bool {
			withoutIneffective(member)
			switch strings.ToLower(name) {
			case "notifystrategy":
				return protocol == "queue"
			case "notifycontentformat":
				return protocol == "function" && (member == "JSON" || member == "SIMPLIFIED")
			case "queuedelay":
				return strings.HasPrefix(fmt.Sprint(v["notifyContentFormat"]), "SNS")
			case "firstqueryinterval", "maxquerycount", "transactionpolicy":
				return !isTransactional
			}
			return false
		})
	case []any:
		for _, item := range v {
			withoutIneffective(item)
		}
	}
	return value
}

// readBack returns what each protocol says about each queue, topic and subscription. The keys begin with the protocol and the kind.
func (r *snsRig) readBack() map[string]any {
	all, ctx, sdk, cmq := make(map[string]any), r.t.Context(), r.sdk(), r.cmq()
	add := func(key string, response any) {
		text, isJSON := response.(string)
		if !isJSON {
			text = string(api.Payload(response))
		}
		require.NotContains(r.t, text, `"Error"`, key)
		all[key] = withoutIneffective(withoutClusterState(parse[any](r.t, text)))
	}
	queueList, err := connection.AllQueues(ctx, sdk, "")
	require.NoError(r.t, err)
	for _, q := range queueList {
		add("2.0 queue "+q.Name, cmq.ok("GetQueueAttributes", "queueName="+q.Name))
		add("3.0 queue "+q.Name, r.api3("DescribeCmqQueueDetail", "QueueName="+q.Name))
		add("SQS queue "+q.Name, r.sqs.attributes(q.Name))
		add("SQS tags "+q.Name, r.sqs.ok("ListQueueTags", `{"QueueUrl":%q}`, q.Name))
	}
	topicList, err := connection.AllTopics(ctx, sdk, client.ListOptions{})
	require.NoError(r.t, err)
	for _, t := range topicList {
		add("2.0 topic "+t.Name, cmq.ok("GetTopicAttributes", "topicName="+t.Name))
		add("3.0 topic "+t.Name, r.api3("DescribeCmqTopicDetail", "TopicName="+t.Name))
		add("SNS topic "+t.Name, r.topic(topics+t.Name))
		add("SNS tags "+t.Name, r.ok("ListTagsForResource", "ResourceArn", topics+t.Name).Result.Tags)
		subscriptions, err := connection.AllSubscriptions(ctx, sdk.Topic(t.Name), "")
		require.NoError(r.t, err)
		for _, s := range subscriptions {
			add("2.0 subscription "+t.Name+" "+s.Name, cmq.ok("GetSubscriptionAttributes", "topicName="+t.Name, "subscriptionName="+s.Name))
			add("3.0 subscription "+t.Name+" "+s.Name, r.api3("DescribeCmqSubscriptionDetail", "TopicName="+t.Name, "SubscriptionName="+s.Name, "Limit=1"))
		}
		var seen []string // sorted, because SNS has no names
		for _, s := range r.ok("ListSubscriptionsByTopic", "TopicArn", topics+t.Name).Result.Subscriptions {
			attributes := map[string]string{"State": s.ARN, "Endpoint": s.Endpoint}
			if strings.HasPrefix(s.ARN, "arn:") {
				attributes = r.subscription(s.ARN)
				delete(attributes, "SubscriptionArn")
			}
			seen = append(seen, string(api.Payload(attributes)))
		}
		add("SNS subscriptions "+t.Name, slices.Sorted(slices.Values(seen)))
	}
	return all
}

// needNoCopy are the settings, besides secrets, that an export alone does not copy. standardWebhooks needs a secret; see
// TestHiddenHeadersSurviveExportAndApply.
var needNoCopy = []string{"awsRules", "paused", "newEndpoint", "standardWebhooks"}

// unusedSettings returns the rows that no response of API 2.0 has. Responses omit the settings that are not in use.
func unusedSettings(responses map[string]any) (unused []string) {
	used := make(map[string]bool)
	for key, response := range responses {
		if words := strings.Fields(key); words[0] == "2.0" {
			for name := range response.(map[string]any) {
				used[words[1]+" "+name] = true
			}
		}
	}
	for kind, table := range settingTables() {
		for _, row := range table {
			if !used[kind+" "+row.Name] && !row.Secret && !slices.Contains(needNoCopy, row.Name) {
				unused = append(unused, kind+" "+row.Name)
			}
		}
	}
	return unused
}

// TestExportAndApplyCopyEverything creates random resources until every row of the table of settings is in use. TestEveryFieldIsASetting
// extends the result to every field of the model.
func TestExportAndApplyCopyEverything(t *testing.T) {
	for seed := range tier.Size[uint64](1, 10) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			withEmptyServer(t, func(original *snsRig) {
				original.hook = original.endpoint(func(http.ResponseWriter, *http.Request) {})
				original.createQueue("q")
				original.ok("CreateTopic", "Name", "t")
				g := newGenerator(original, seed)
				var want map[string]any
				for round := 0; round == 0 || len(g.wanted) > 0; round++ {
					require.Less(t, round, 20, "no resource has these settings: %v", g.wanted)
					g.round()
					want = original.readBack()
					g.wanted = unusedSettings(want)
				}
				file := original.export()
				withEmptyServer(t, func(other *snsRig) {
					other.apply(file)
					got := other.readBack()
					for _, key := range slices.Sorted(maps.Keys(want)) {
						require.Equal(t, want[key], got[key], key)
					}
					require.Len(t, got, len(want))
					require.Equal(t, "nothing to change\n", other.apply(file))
				})
			})
		})
	}
}

// withoutRow are the fields of the model that no row of the table of settings points to, by the reason why an export need not have them.
var withoutRow = map[string]string{
	"the cluster assigns it": "Topic.ID Topic.Owner Topic.Creator Topic.Set Topic.Placed Topic.Version Topic.Created Topic.Modified Topic.SharedBy Topic.SharedPreset " +
		"Subscription.ID Subscription.Topic Subscription.Owner Subscription.Version Subscription.Created Subscription.Modified " +
		"Subscription.SNS.SNSIdentity.UUID Subscription.SNS.SNSIdentity.BaseURL Subscription.SNS.SNSIdentity.Principal " +
		"Subscription.SNS.Confirmation.Token Subscription.SNS.Confirmation.Since Subscription.Push.Agents Subscription.Push.Status " +
		"Subscription.Push.WebhookSalt Topic.HistorySince Topic.Dedup.SinceCreation " +
		"Queue.ShardAttributes.Site.Home Topic.Site.Home Queue.ShortNumbers " +
		"Queue.ShardAttributes.Assignment.Active Queue.ShardAttributes.Assignment.Homes " +
		"Queue.ShardAttributes.Assignment.Created " +
		"Queue.ShardAttributes.PurgedBefore Queue.ShardAttributes.SpareFloor Subscription.DuplicateOf",
	"it identifies the resource": "Topic.Name Subscription.Name Subscription.Protocol Subscription.Endpoint",
	"it orders one replay, which a copy of the definitions must not repeat": "Subscription.Push.ReplayFrom",
	"a compound setting has it": "Queue.ShardAttributes.DeadLetter.Queue Queue.ShardAttributes.DeadLetter.Policy " +
		"Queue.ShardAttributes.DeadLetter.MaxReceiveCount Queue.ShardAttributes.DeadLetter.MaxTimeToLive Queue.ShardAttributes.Site.Mode Topic.Site.Mode " +
		"Queue.SQS.Awaited.Queue Queue.SQS.Awaited.MaxReceiveCount",
	"a row has a copy of it": "Subscription.Push.DeadLetter Subscription.Push.DeadLetterName Subscription.SNS.Stored Topic.SNS.Stored " +
		"Subscription.SNS.SNSIdentity.TopicARN Subscription.SNS.Confirmation.State Subscription.SNS.Confirmation.Authenticated",
	"it is the effect of an AWS attribute": "Queue.SQS.RequireTLS Queue.SQS.Sources Topic.SNS.RequireTLS Topic.SNS.SignWithSHA256 Topic.SNS.Delivery " +
		"Subscription.SNS.Delivery",
}

func TestEveryFieldIsASetting(t *testing.T) {
	var model struct {
		Queue        api.QueueAttributes
		Topic        api.Topic
		Subscription api.Subscription
	}
	rows := slices.Concat(model.Queue.Table(), api.TopicTable(new(api.TopicSettings), &model.Topic, new(api.Limits)),
		api.SubscriptionTable(new(api.SubscriptionSettings), &model.Subscription, new(api.Limits)))
	exempt := strings.Fields(strings.Join(slices.Collect(maps.Values(withoutRow)), " "))
	var visit func(path string, v reflect.Value)
	visit = func(path string, v reflect.Value) {
		hasRow := slices.ContainsFunc(rows, func(row api.Setting) bool {
			return row.Value == v.Addr().Interface() || row.IsSet == v.Addr().Interface()
		})
		switch {
		case hasRow || slices.Contains(exempt, path):
		case v.Kind() == reflect.Struct && v.NumField() > 0 && v.Type().Field(0).IsExported():
			for i := range v.NumField() {
				visit(strings.TrimPrefix(path+"."+v.Type().Field(i).Name, "."), v.Field(i))
			}
		default:
			t.Errorf("%s has no row in the table of settings, so cmq export would lose it; see docs/develop/extending.md", path)
		}
	}
	visit("", reflect.ValueOf(&model).Elem())
}

func TestApplyReplacesTagsAndAttributesWithTheirEffects(t *testing.T) {
	withEmptyServer(t, func(r *snsRig) {
		r.apply("queues: {q: {tags: {a: 1, b: 2}, aws-attributes: {Policy: " + denyPolicy + "}}}")
		r.cmq().refuses(api.ErrDenied(""), "SendMessage", "queueName=q", "msgBody=x")
		require.Equal(t, "nothing to change\n", r.apply("queues: {q: {}}"))
		require.Contains(t, r.apply("queues: {q: {tags: {b: 3}, aws-attributes: {}}}"), "tags {b=3} (was {a=1, b=2})")
		require.JSONEq(t, `{"Tags":{"b":"3"}}`, r.sqs.ok("ListQueueTags", `{"QueueUrl":"q"}`))
		r.cmq().ok("SendMessage", "queueName=q", "msgBody=x")
	})
}

func TestAwaitedDeadLetterPolicyIsAppliedComparedAndBound(t *testing.T) {
	withEmptyServer(t, func(r *snsRig) {
		const file = "queues: {q: {awaited-dead-letter: dead, max-receives: 4}}"
		attributes := func() string { return r.cmq().ok("GetQueueAttributes", "queueName=q") }
		r.apply("queues: {other: {}, q: {dead-letter: other, max-receives: 4}}")
		require.Contains(t, r.apply(file), "dead-letter none (was other), awaited-dead-letter dead (was none)")
		require.JSONEq(t, `{"deadLetterTargetArn":"`+queues+`dead","maxReceiveCount":4}`, r.sqs.attributes("q")["RedrivePolicy"])
		require.NotContains(t, attributes(), `"deadLetterPolicy"`)
		require.Equal(t, "nothing to change\n", r.apply("queues: {q: {}}"))
		require.Contains(t, r.apply(strings.Replace(file, "4", "5", 1)), "max-receives 5 (was 4)")
		require.Contains(t, r.apply(`queues: {q: {dead-letter: ""}}`), "awaited-dead-letter none (was dead)")
		require.NotContains(t, r.sqs.attributes("q"), "RedrivePolicy")

		r.apply(file)
		r.createQueue("dead")
		require.Contains(t, attributes(), `"deadLetterPolicy"`)
		require.NotContains(t, attributes(), "awaited")
		require.Equal(t, "nothing to change\n", r.apply(file))
		r.apply(strings.Replace(file, "4", "5", 1))
		require.Contains(t, attributes(), `"deadLetterPolicy"`, "the queue exists, so the policy applies at once")
	})
}

func TestAwaitedDeadLetterQueueOfASubscriptionIsAppliedComparedAndBound(t *testing.T) {
	withEmptyServer(t, func(r *snsRig) {
		apply := func(setting string) string {
			return r.apply("topics: {t: {subscriptions: {s: {queue: q, " + setting + "}}}}")
		}
		r.apply("queues: {q: {}, dead: {}, other: {}}")
		apply("dead-letter: dead")
		r.sqs.ok("DeleteQueue", `{"QueueUrl":"dead"}`)
		require.Contains(t, r.export(), " awaited-dead-letter: dead")
		require.Contains(t, apply(`dead-letter: ""`), "awaited-dead-letter none (was dead)")
		require.NotContains(t, r.export(), "dead-letter: dead")

		apply("awaited-dead-letter: other")
		require.Contains(t, r.export(), " dead-letter: other", "the queue exists, so it is used at once")
		apply("awaited-dead-letter: later")
		require.NotContains(t, r.export(), "dead-letter: other")
		r.createQueue("later")
		require.Contains(t, r.export(), " dead-letter: later")
		require.NotContains(t, r.export(), "awaited")
		require.Equal(t, "nothing to change\n", apply("awaited-dead-letter: later"))

		require.Contains(t, r.cmq().do("SetSubscriptionAttributes", "topicName=t", "subscriptionName=s",
			"deadLetterQueueName=other", "awaitedDeadLetterQueueName=dead"), "only one dead-letter queue")
	})
}

func TestPolicyKeepsAwaitingAQueueThatItCannotUse(t *testing.T) {
	withEmptyServer(t, func(r *snsRig) {
		const file = `queues:
  a: {awaited-dead-letter: ordered, max-receives: 1}
  b: {awaited-dead-letter: closed, max-receives: 1}
  c: {dead-letter: closed, max-receives: 1}
  ordered: {fifo: true}
  closed: {aws-attributes: {RedriveAllowPolicy: {redrivePermission: denyAll}}}`
		r.apply(file)
		for _, queue := range []string{"a", "b"} {
			require.Contains(t, r.cmq().ok("GetQueueAttributes", "queueName="+queue), "awaitedDeadLetterPolicy", queue)
		}
		require.Equal(t, "nothing to change\n", r.apply(file))
	})
}

func TestInvalidDeadLetterQueueInAFileIsRefused(t *testing.T) {
	withEmptyServer(t, func(r *snsRig) {
		for settings, want := range map[string]string{
			"dead-letter: daed, max-receives: 1":                         "neither in the cluster nor in the file",
			"dead-letter: daed, max-receives: 1, aws-rules: true":        "neither in the cluster nor in the file",
			"awaited-dead-letter: Q, max-receives: 1":                    "its own dead-letter queue",
			"awaited-dead-letter: a b, max-receives: 1":                  "not a valid name",
			"awaited-dead-letter: a, max-ttl: 1h":                        "together with max-receives",
			"awaited-dead-letter: a, dead-letter: dead, max-receives: 1": "without dead-letter",
		} {
			_, err := r.tryApply("queues: {dead: {}, q: {" + settings + "}}")
			require.ErrorContains(t, err, want, settings)
		}
	})
}

func TestAppliedSubscriptionDeliversEnvelopesAndIsKnownToSNS(t *testing.T) {
	withEmptyServer(t, func(r *snsRig) {
		const file = "queues: {q: {}}\ntopics: {t: {subscriptions: {%s: {queue: q, format: sns, region: eu-west-1}}}}"
		r.apply(fmt.Sprintf(file, "a"))
		require.Equal(t, r.listedARN(), r.subscribe(topicT, "sqs", queues+"q"))
		require.Equal(t, "nothing to change\n", r.apply(fmt.Sprintf(file, "b")), "another cluster has another name for it")
		r.cmq().refuses(api.ErrUnsupported(""), "Subscribe", "topicName=t", "subscriptionName=b", "protocol=queue", "endpoint=q", "notifyContentFormat=SNS")
		r.ok("Publish", "TopicArn", topicT, "Message", "hello")
		r.awaitIdle()
		var envelope struct{ TopicArn, Message, Signature string }
		require.NoError(t, json.Unmarshal([]byte(r.receive("q", 1)[0].Body), &envelope))
		require.Equal(t, []string{topicT, "hello"}, []string{envelope.TopicArn, envelope.Message})
		require.NotEmpty(t, envelope.Signature)
	})
}

func TestInvalidTagsAndAttributesAreRefused(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		const awaited = `SetQueueAttributes queueName=q awaitedDeadLetterPolicy={"deadLetterQueue":"d","maxReceiveCount":1,"maxTimeToLive":300,`
		const subscribe = "Subscribe topicName=t subscriptionName=s protocol=queue endpoint=q "
		for request, want := range map[string]string{
			`SetQueueAttributes queueName=q tags=[]`:                                "must be a JSON object",
			`SetQueueAttributes queueName=q tags={"aws:a":"b"}`:                     "must not begin with aws:",
			`SetQueueAttributes queueName=q awsAttributes={"DelaySeconds":"1"}`:     "is not among Policy",
			`SetQueueAttributes queueName=q awsAttributes={"Policy":"x"}`:           "Policy must be a JSON object",
			`SetQueueAttributes queueName=q visibilityTimeout=0`:                    "out of range",
			`SetTopicAttributes topicName=t awsAttributes={"FifoTopic":"true"}`:     "a setting of its own",
			`SetTopicAttributes topicName=t awsAttributes={"SignatureVersion":"3"}`: "must be 1 or 2",
			awaited + `"policy":1}`: "its policy must be 0",
			awaited + `"policy":0} deadLetterPolicy={"deadLetterQueue":"d","policy":0,"maxReceiveCount":1}`: "only one dead-letter policy",
			subscribe + `region=eu-west-1`:                                       "needs the format SNS",
			subscribe + `notifyContentFormat=SNS region=a:b`:                     "out of range",
			subscribe + `notifyContentFormat=SNS confirmation=pending`:           "only a URL or a mail address",
			subscribe + `notifyContentFormat=SNS awsAttributes={"Endpoint":"x"}`: "the ARN of the subscription's queue",
		} {
			words := strings.Fields(request)
			require.Contains(t, r.cmq().do(words[0], words[1:]...), want, request)
		}
	})
}

func TestAPI3StoresAndFiltersTags(t *testing.T) {
	withEmptyServer(t, func(r *snsRig) {
		for _, kind := range []string{"Queue", "Topic"} {
			for _, name := range []string{"a", "b"} {
				r.api3("CreateCmq"+kind, kind+"Name="+name, "Tags.0.TagKey=team", "Tags.0.TagValue="+name)
			}
			list := r.api3("DescribeCmq"+kind+"s", "Filters.0.Name=tag:team", "Filters.0.Values.0=b")
			require.Contains(t, list, `"TotalCount":1`)
			require.Contains(t, list, `"Tags":[{"TagKey":"team","TagValue":"b"}]`)
		}
		require.JSONEq(t, `{"Tags":{"team":"a"}}`, r.sqs.ok("ListQueueTags", `{"QueueUrl":"a"}`))
	})
}

func TestFIFONameAlwaysDeduplicates(t *testing.T) {
	withEmptyServer(t, func(r *snsRig) {
		r.cmq().ok("CreateQueue", "queueName=a.fifo", "fifo=1")
		r.cmq().ok("CreateQueue", "queueName=b.fifo", "fifo=1", "shards=2", "dedupWindowSeconds=0")
		r.cmq().ok("CreateQueue", "queueName=c.fifo", "fifo=1", "dedupWindowSeconds=9")
		r.cmq().ok("SetQueueAttributes", "queueName=c.fifo", "dedupWindowSeconds=0")
		const released = "queues: {d.fifo: {fifo: true, dedup-window: 0s, dedup-per-group: false, shards: 2}}"
		r.apply(released)
		require.Equal(t, "nothing to change\n", r.apply(released))
		for _, queue := range []string{"a.fifo", "b.fifo", "c.fifo", "d.fifo"} {
			for range 2 {
				r.sqs.ok("SendMessage", `{"QueueUrl":%q,"MessageBody":"x","MessageGroupId":"g","MessageDeduplicationId":"d"}`, queue)
			}
			require.Equal(t, "1", r.sqs.attributes(queue)["ApproximateNumberOfMessages"], queue)
		}
	})
}
