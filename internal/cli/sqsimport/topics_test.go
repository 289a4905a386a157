package sqsimport

import (
	"fmt"
	"html"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/sqsclient"
)

type fakeTopic struct {
	attributes, tags map[string]string
	subscriptions    []map[string]string // their attributes
}

func (f *fakeSQS) topicARN(name string) string { return topicPrefix(f.arn(name)) }

func (f *fakeSQS) subscribe(topic, protocol, endpoint string, attributes map[string]string) map[string]string {
	t := f.topics[topic]
	s := map[string]string{"SubscriptionArn": fmt.Sprint(f.topicARN(topic), ":", len(t.subscriptions)), "Protocol": protocol, "Endpoint": endpoint}
	maps.Copy(s, attributes)
	t.subscriptions = append(t.subscriptions, s)
	return s
}

// serveQuery serves STS and SNS. Lists have pages of two entries.
func (f *fakeSQS) serveQuery(w http.ResponseWriter, r *http.Request) {
	action := r.FormValue("Action")
	arn := r.FormValue("TopicArn") + r.FormValue("ResourceArn") + r.FormValue("SubscriptionArn")
	name, number, _ := strings.Cut(strings.TrimPrefix(arn, f.topicARN("")), ":")
	t, code := f.topics[name], ""
	if f.before != nil {
		code = f.before(action)
	}
	if arn != "" && t == nil {
		code = "NotFound"
	}
	if code != "" {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, "<E><Error><Code>%s</Code></Error></E>", code)
		return
	}
	element := func(name string, content ...string) string {
		return "<" + name + ">" + strings.Join(content, "") + "</" + name + ">"
	}
	entries := func(list, entry, keyName, valueName string, all map[string]string) (text string) {
		for key, value := range all {
			text += element(entry, element(keyName, key), element(valueName, html.EscapeString(value)))
		}
		return element(list, text)
	}
	page := func(list string, members []string) string {
		rest := members[len(r.FormValue("NextToken")):]
		if len(rest) <= 2 {
			return element(list, rest...)
		}
		return element(list, rest[:2]...) + element("NextToken", r.FormValue("NextToken"), "++")
	}
	given := func(format, keyName, valueName string) map[string]string {
		all := make(map[string]string)
		for i := 1; r.Form.Has(fmt.Sprintf(format, i, keyName)); i++ {
			all[r.FormValue(fmt.Sprintf(format, i, keyName))] = r.FormValue(fmt.Sprintf(format, i, valueName))
		}
		return all
	}
	var result string
	var members []string
	switch attributes := given("Attributes.entry.%d.%s", "key", "value"); action {
	case "GetCallerIdentity":
		result = element("Account", f.account)
	case "ListTopics":
		for _, name := range slices.Sorted(maps.Keys(f.topics)) {
			members = append(members, element("member", element("TopicArn", f.topicARN(name))))
		}
		result = page("Topics", members)
	case "ListSubscriptionsByTopic":
		for _, s := range t.subscriptions {
			members = append(members, element("member",
				element("SubscriptionArn", s["SubscriptionArn"]), element("Protocol", s["Protocol"]), element("Endpoint", s["Endpoint"])))
		}
		result = page("Subscriptions", members)
	case "GetTopicAttributes":
		result = entries("Attributes", "entry", "key", "value", t.attributes)
	case "ListTagsForResource":
		result = entries("Tags", "member", "Key", "Value", t.tags)
	case "GetSubscriptionAttributes":
		result = entries("Attributes", "entry", "key", "value", t.subscriptions[number[0]-'0'])
	case "CreateTopic":
		f.topics[r.FormValue("Name")] = &fakeTopic{attributes: attributes, tags: given("Tags.member.%d.%s", "Key", "Value")}
	case "Subscribe":
		f.subscribe(name, r.FormValue("Protocol"), r.FormValue("Endpoint"), attributes)
	}
	fmt.Fprint(w, element("R", element(action+"Result", result)))
}

func TestTopicsAndSubscriptionsAreCopiedOrListed(t *testing.T) {
	withRig(t, func(r *rig) {
		ofTopic := func(f *fakeSQS) map[string]string {
			return map[string]string{"DisplayName": "<Orders>", "SignatureVersion": "2", "Policy": `{"Resource":"` + f.topicARN("orders") + `"}`}
		}
		ofSubscription := func(f *fakeSQS) map[string]string {
			return map[string]string{
				"RawMessageDelivery": "true", "FilterPolicy": `{"from":["` + r.from.arn("x") + `"]}`,
				"RedrivePolicy": `{"deadLetterTargetArn":"` + f.arn("undelivered") + `"}`,
			}
		}
		for _, name := range []string{"billing", "undelivered", "unselected"} {
			r.fill(name, nil, 1)
		}
		orders := &fakeTopic{attributes: ofTopic(r.from), tags: map[string]string{"team": "shop"}}
		orders.attributes["ArchivePolicy"] = `{"MessageRetentionPeriod":"30"}`
		r.from.topics = map[string]*fakeTopic{"a": {}, "b": {}, "orders": orders}
		r.from.subscribe("orders", "sqs", r.from.arn("billing"), ofSubscription(r.from))
		r.from.subscribe("orders", "https", "https://hook.test/a?token=secret", nil)
		r.from.subscribe("orders", "https", "https://u:****@hook.test/b", nil)
		r.from.subscribe("orders", "lambda", "arn:aws:lambda:r:1:function:f", nil)
		r.from.subscribe("orders", "email", "a@b.test", map[string]string{"SubscriptionArn": "PendingConfirmation"})
		r.from.subscribe("orders", "sqs", "arn:aws:sqs:r:999999999999:theirs", nil)
		r.from.subscribe("orders", "sqs", r.from.arn("unselected"), nil)
		r.config.Names = []string{"billing"}

		for _, want := range []string{Created, Exists} {
			require.Equal(r, QueueReport{Name: "undelivered", Definition: want, Remaining: Counts{Ready: 1}}, r.run()["undelivered"])
			require.Empty(r, r.report.Problems())
			require.Equal(r, []TopicReport{{Name: "orders", Definition: want}}, r.report.Topics)
			require.Equal(r, []SubscriptionReport{{"orders", "sqs", "billing", want, ""}, {"orders", "https", "https://hook.test/a", want, ""}}, r.report.Subscriptions)
			for name, reason := range map[string]string{
				"orders":                        "cmq keeps messages for up to 15 days",
				"orders -> https://hook.test/b": "hides the credentials",
				"orders -> arn:aws:lambda:r:1:function:f":     "the protocol lambda",
				"orders -> a@b.test":                          "not confirmed",
				"orders -> arn:aws:sqs:r:999999999999:theirs": "another account",
				"orders -> unselected":                        "not part of this import",
			} {
				require.Contains(r, r.leftBehind()[name], reason, name)
			}
		}
		copied := r.to.topics["orders"]
		require.Equal(r, []any{ofTopic(r.to), orders.tags, 2}, []any{copied.attributes, copied.tags, len(copied.subscriptions)})
		require.Subset(r, copied.subscriptions[0], ofSubscription(r.to))
		require.Equal(r, []string{r.to.arn("billing"), "https://hook.test/a?token=secret"}, []string{copied.subscriptions[0]["Endpoint"], copied.subscriptions[1]["Endpoint"]})

		copied.subscriptions[1]["FilterPolicy"] = `{"a":[1]}`
		r.config.Names = nil
		r.run()
		require.Len(r, r.to.topics, 3)
		require.Len(r, copied.subscriptions, 3)
		require.Len(r, r.report.Problems(), 1)
		require.Contains(r, r.report.Problems()[0], `FilterPolicy is {"a":[1]} instead of not set`)
	})
}

func TestImportCopiesAnArchivePolicyAndStartsNoReplay(t *testing.T) {
	withRig(t, func(r *rig) {
		const week = `{"MessageRetentionPeriod":"7"}`
		r.fill("billing", nil, 0)
		r.from.topics = map[string]*fakeTopic{"orders": {attributes: map[string]string{"ArchivePolicy": week}}}
		r.from.subscribe("orders", "sqs", r.from.arn("billing"), map[string]string{
			"ReplayPolicy": `{"PointType":"Timestamp","StartingPoint":"2027-01-01T00:00:00Z"}`, "ReplayStatus": "Completed",
		})
		r.run()
		copied := r.to.topics["orders"]
		require.Equal(r, week, copied.attributes["ArchivePolicy"])
		require.NotContains(r, copied.subscriptions[0], "ReplayPolicy")
		require.Contains(r, r.leftBehind()["orders"], "archived messages are not copied")
		require.Contains(r, r.leftBehind()["orders -> billing"], "an import starts no replay")

		delete(copied.attributes, "ArchivePolicy") // as if it was added after the first import
		r.run()
		require.Empty(r, r.report.Problems())
		require.NotContains(r, copied.attributes, "ArchivePolicy")
	})
}

func TestTopicsThatCannotBeListedAreReported(t *testing.T) {
	for _, row := range []struct {
		code     string
		names    []string
		problems int
	}{
		{"AuthorizationError", nil, 1},
		{"Throttling", nil, 1},
		{"AuthorizationError", []string{"q"}, 0}, // no topic is selected
		{"InvalidAction", nil, 0},                // the source has no SNS
	} {
		withRig(t, func(r *rig) {
			r.fill("q", nil, 1)
			r.from.before, r.config.Names = refuse("ListTopics", row.code), row.names
			require.EqualValues(r, 1, r.run()["q"].Moved)
			require.Contains(r, r.leftBehind()["*"], row.code)
			require.Len(r, r.report.Problems(), row.problems, row.code)
			r.config.RequireTopics = true
			_, err := r.try(r.Context())
			require.ErrorContains(r, err, row.code)
		})
	}
}

func TestSubscriptionWithAnotherARNOfItsTopicIsOfTheSameAccount(t *testing.T) {
	s := sqsclient.Subscription{ARN: "arn:aws:sns:old:1:events:id", Protocol: "sqs", Endpoint: "arn:aws:sqs:old:1:work"}
	require.Equal(t, "work", ownQueue(s, "arn:aws:sns:new:2:events"))
	s.Endpoint = "arn:aws:sqs:old:3:work"
	require.Empty(t, ownQueue(s, "arn:aws:sns:new:2:events"))
}

func TestDeliveryPolicyEqualsItsFormWithDefaults(t *testing.T) {
	const have = `{"http":{"numRetries":3,"minDelayTarget":20}}`
	require.True(t, topicKind.equalValues("DeliveryPolicy", `{"http":{"numRetries":3,"throttle":null}}`, have))
	require.False(t, topicKind.equalValues("DeliveryPolicy", `{"http":{"numRetries":4}}`, have))
	require.False(t, topicKind.equalValues("FilterPolicy", `{"http":{"numRetries":3}}`, have))

	require.True(t, topicKind.equalValues("DeliveryPolicy", `{"http":{"disableSubscriptionOverrides":false}}`, `{"http":{}}`))
	const partial = `{"healthyRetryPolicy":{}}`
	require.True(t, subscriptionKind.equalValues("DeliveryPolicy", `{"healthyRetryPolicy":{"numRetries":3}}`, partial))
	require.False(t, subscriptionKind.equalValues("DeliveryPolicy", `{"healthyRetryPolicy":{"numRetries":4}}`, partial))
}
