package access

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/support/nodetest"
)

const permissionDenied = "(10461)"

// TestEveryWayIntoAQueueNeedsSendMessage checks that a user who may do everything except SendMessage on one queue cannot get a
// message into that queue.
func TestEveryWayIntoAQueueNeedsSendMessage(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		s := newAccessFixture(t)
		s.must(s.root, "CreateQueue queueName=failed", "CreateQueue queueName=salaries"+deadLettersTo("failed"),
			"CreateQueue queueName=orders"+deadLettersTo("failed"), "CreateQueue queueName=slow", "CreateTopic topicName=news",
			"Subscribe topicName=news subscriptionName=pay protocol=queue endpoint=salaries filterTag.1=pay",
			"Subscribe topicName=news subscriptionName=order protocol=queue endpoint=orders filterTag.1=order",
			"BatchSendMessage queueName=slow msgBody.1=a msgBody.2=b msgBody.3=c",
			"StartJob queueName=slow jobType=move jobId=5 targetQueueName=salaries messagesPerSecond=1 searchWord=nothing")
		s.deadLetter("salaries", "failed")
		s.deadLetter("orders", "failed")
		manager := s.user(adminapi.Grant{Policy: "manager"}, s.policy("no-salaries", "deny", "cmqqueue:SendMessage", "qcs::tdmq:::queue/salaries"))
		for _, request := range []string{
			"SendMessage queueName=salaries msgBody=x",
			"BatchSendMessage queueName=salaries msgBody.1=x",
			"OpenSession queueName=salaries sessionId=7",
			"ConfirmTransaction queueName=salaries msgId.1=1 state=1",
			"StartJob queueName=failed jobType=redrive",
			"StartJob queueName=failed jobType=redrive sourceQueueName=salaries",
			"StartJob queueName=failed jobType=move targetQueueName=salaries",
			"SetJobState queueName=slow jobId=5 state=running",
			"CreateQueue queueName=new" + deadLettersTo("salaries"),
			"SetQueueAttributes queueName=orders" + deadLettersTo("salaries"),
			"Subscribe topicName=news subscriptionName=new protocol=queue endpoint=salaries",
			"SetSubscriptionAttributes topicName=news subscriptionName=order deadLetterQueueName=salaries",
			"SetSubscriptionAttributes topicName=news subscriptionName=PAY filterTag.1=order",
			"ClearSubscriptionFilterTags topicName=news subscriptionName=pay",
			"SendCmqMsg Version=2020-02-17 QueueName=salaries MsgContent=x",
			"CreateCmqSubscribe Version=2020-02-17 TopicName=news SubscriptionName=new Protocol=queue Endpoint=salaries",
			"ModifyCmqQueueAttribute Version=2020-02-17 QueueName=orders DeadLetterQueueName=salaries Policy=0 MaxReceiveCount=3",
		} {
			assert.Regexp(t, `\(10461\)|UnauthorizedOperation`, s.call(manager, request), request)
		}
		browser := s.signIn(manager)
		for _, form := range []url.Values{{"do": {"redrive"}}, {"do": {"redrive"}, "source": {"salaries"}}, {"do": {"move"}, "target": {"salaries"}}} {
			form.Set("confirm", "")
			assert.True(t, strings.Contains(s.body(browser.PostForm(s.console()+"queue/failed/jobs", form)), "cmqqueue:SendMessage"), "console: %v", form)
		}
		s.must(manager, "ClearSubscriptionFilterTags topicName=news subscriptionName=order", "StartJob queueName=failed jobType=redrive sourceQueueName=orders")
		s.awaitJob("failed")
		require.Equal(t, []int64{0, 1}, []int64{s.active("salaries"), s.active("orders")})
	})
}

func TestJobsObeyDenialsOnTheirQueue(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		s := newAccessFixture(t)
		s.must(s.root, "CreateQueue queueName=salaries", "CreateQueue queueName=mine")
		manager, onSalaries := adminapi.Grant{Policy: "manager"}, "qcs::tdmq:::queue/salaries"
		noReceive := s.user(manager, s.policy("no-receive", "deny", "cmqqueue:ReceiveMessage", onSalaries))
		noDelete := s.user(manager, s.policy("no-delete", "deny", "cmqqueue:DeleteMessage", onSalaries))
		onlyJobs := s.user(adminapi.Grant{Policy: "producer"}, s.policy("jobs", "allow", "cmqqueue:StartJob", "*"))
		const start = "StartJob queueName=salaries jobType="
		const move, remove, redrive = start + "move targetQueueName=mine", start + "delete searchWord=x", start + "redrive"
		assert.Contains(t, s.call(noReceive, move), "cmqqueue:ReceiveMessage on queue salaries")
		for _, request := range []string{move, remove, redrive} {
			assert.Contains(t, s.call(noDelete, request), "cmqqueue:DeleteMessage on queue salaries", request)
		}
		for request, user := range map[string]adminapi.Key{move: onlyJobs, remove: noReceive, redrive: noReceive} {
			s.must(user, request)
			s.awaitJob("salaries")
		}
		const set = "SetJobState queueName=salaries jobId=5 state="
		s.must(s.root, "BatchSendMessage queueName=salaries msgBody.1=a msgBody.2=b msgBody.3=c", move+" jobId=5 messagesPerSecond=1")
		s.must(noReceive, set+"paused")
		assert.Contains(t, s.call(noReceive, set+"running"), permissionDenied)
		assert.Contains(t, s.call(noDelete, set+"running"), permissionDenied)
		s.must(noDelete, set+"cancelled")
	})
}

func TestNewTagEndsPollsAndAppliesInEveryProtocol(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		s := newAccessFixture(t)
		s.must(s.root, "CreateQueue queueName=orders")
		document := `{"version":"2.0","statement":[{"effect":"deny","action":"*","resource":"*","condition":{"string_equal":{"qcs:resource_tag":"env&prod"}}}]}`
		_, err := adminapi.ChangePolicy.Call(s.ctx, s.Node(1).AdminClient(), &adminapi.PolicyChange{Do: "import", Name: "careful", Document: document})
		require.NoError(t, err)
		user := s.user(adminapi.Grant{Policy: "manager"}, adminapi.Grant{Policy: "careful"})
		polled := make(chan string, 1)
		go func() { polled <- s.call(user, "ReceiveMessage queueName=orders pollingWaitSeconds=20") }()
		require.Eventually(t, func() bool { return s.Node(1).Polls.Open() == 1 }, nodetest.TestTimeout, time.Millisecond)

		tags := &api.MapChange{Set: api.NewTextMap(map[string]string{"env": "prod"})}
		_, err = s.Node(1).Router.SetQueueAttributes(s.ctx, "1", "orders", api.QueueSettings{SQS: api.SQSSettings{Tags: tags}})
		require.NoError(t, err)
		require.Eventually(t, func() bool { return s.Node(1).Polls.Open() == 0 }, time.Second, time.Millisecond)
		require.Contains(t, <-polled, "no message")
		for _, request := range []string{"ReceiveMessage queueName=orders", "DeleteCmqQueue Version=2020-02-17 QueueName=orders"} {
			assert.Regexp(t, `\(10461\)|UnauthorizedOperation`, s.call(user, request), request)
		}
		assert.NotContains(t, s.body(s.signIn(user).Get(s.console()+"queues")), "queue/orders")
	})
}

func TestRefusedResendDoesNotNameAHiddenQueue(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		s := newAccessFixture(t)
		s.must(s.root, "CreateQueue queueName=failed", "CreateQueue queueName=salaries maxMsgSize=1024", "CreateTopic topicName=news",
			"Subscribe topicName=news subscriptionName=pay protocol=queue endpoint=salaries deadLetterQueueName=failed"+
				" notifyContentFormat=SNS_RAW",
			"PublishMessage topicName=news msgBody="+strings.Repeat("x", 1025))
		require.Eventually(t, func() bool { return s.active("failed") == 1 }, 48*time.Hour, time.Second)
		user := s.user(adminapi.Grant{Policy: "manager"}, s.policy("no-salaries", "deny", "*", "qcs::tdmq:::queue/salaries"))
		id := regexp.MustCompile(`"msgId":"(\d+)"`).FindStringSubmatch(s.call(user, "PeekMessage queueName=failed"))[1]
		page := s.body(s.signIn(user).PostForm(s.console()+"queue/failed/message/"+id+"/edit", url.Values{"body": {strings.Repeat("x", 1025)}}))
		require.Contains(t, page, "queue accepts 1024")
		require.NotContains(t, page, "salaries")
	})
}

func TestAPI3RefusalsHaveCodeAndDetails(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		s := newAccessFixture(t)
		s.must(s.root, "CreateQueue queueName=salaries maxMsgSize=2048", "CreateTopic topicName=news maxMsgSize=1024",
			"Subscribe topicName=news subscriptionName=pay protocol=queue endpoint=salaries")
		const version = " Version=2020-02-17"
		manager := s.user(adminapi.Grant{Policy: "manager", Topic: "news"})
		assert.Contains(t, s.call(manager, "ClearCmqSubscriptionFilterTags TopicName=news SubscriptionName=pay"+version), `"Code":"UnauthorizedOperation"`)
		body := strings.Repeat("x", 3000)
		const refusal = "(10230)exceed maximum message size"
		assert.Contains(t, s.call(s.root, "SendCmqMsg QueueName=salaries MsgContent="+body+version),
			refusal+": the message has 3000 bytes; queue salaries accepts 2048")
		assert.Contains(t, s.call(s.root, "PublishCmqMsg TopicName=news MsgContent="+body+version),
			refusal+": the message has 3000 bytes; topic news accepts 1024")
		assert.Contains(t, s.call(s.root, "SendMessage queueName=salaries msgBody="+body), `"`+refusal+`"`, "API 2.0 keeps the published text")
	})
}

// TestRedriveSkipsForbiddenQueues redrives dead letters from a queue that is not the dead-letter queue of their sources.
func TestRedriveSkipsForbiddenQueues(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		s := newAccessFixture(t)
		s.must(s.root, "CreateQueue queueName=orders-failed", "CreateQueue queueName=orders-parked", "CreateQueue queueName=salaries"+deadLettersTo("orders-failed"),
			"CreateQueue queueName=orders"+deadLettersTo("orders-failed"))
		deny := s.policy("no-salaries", "deny", "cmqqueue:SendMessage", "qcs::tdmq:::queue/salaries")
		for i, grants := range [][]adminapi.Grant{{{Policy: "manager"}, deny}, {{Policy: "manager", Queue: "orders*"}}} {
			manager := s.user(grants...)
			s.must(s.root, "ClearQueue queueName=orders", "ClearQueue queueName=orders-parked")
			for j := range 3 * i { // now most queues are forbidden
				s.must(s.root, fmt.Sprint("CreateQueue queueName=other", j))
			}
			s.deadLetter("salaries", "orders-failed")
			s.deadLetter("orders", "orders-failed")
			s.must(manager, "StartJob queueName=orders-failed jobType=move targetQueueName=orders-parked")
			s.awaitJob("orders-failed")
			s.must(manager, "StartJob queueName=orders-parked jobType=redrive")
			s.awaitJob("orders-parked")
			require.Equal(t, []int64{0, 1, 1}, []int64{s.active("salaries"), s.active("orders"), s.active("orders-parked")})
			require.Contains(t, s.call(manager, "ListJob"), `"sourceGoneMsgNum":1`)
		}
	})
}

// TestAgentWithoutPermissionForCredentials checks that such an agent delivers the subscriptions without credentials, and learns
// which permission it is missing for the others.
func TestAgentWithoutPermissionForCredentials(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		s := newAccessFixture(t)
		const list = "ListSubscriptionByAgent agent=plant instance=7"
		s.must(s.root, "CreateTopic topicName=news", "Subscribe topicName=news subscriptionName=shop protocol=http endpoint=http://127.0.0.1:1/ agent=plant")
		consumer := adminapi.Grant{Policy: "consumer"}
		agent, denied := s.user(consumer), s.user(consumer, s.policy("no-list", "deny", "cmqtopic:ListSubscriptionByAgent", "*"))
		require.Contains(t, s.call(agent, list), `"subscriptionName":"shop"`)
		require.Contains(t, s.call(denied, list), `"subscriptionList":[]`)
		s.must(s.root, "SetSubscriptionAttributes topicName=news subscriptionName=shop pushSecret=0123456789abcdef")
		refusal := s.call(agent, list)
		require.Contains(t, refusal, permissionDenied)
		require.Contains(t, refusal, "cmq user grant "+agent.UserNumber+" consumer --topic news")
		require.Contains(t, s.call(s.user(s.policy("list", "allow", "cmqtopic:ListSubscriptionByAgent", "*")), list), "0123456789abcdef")
	})
}

// TestEndedSessionStaysEnded uses copies of the cookies, because a browser's own cookies are deleted.
func TestEndedSessionStaysEnded(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		s := newAccessFixture(t)
		key := s.user(adminapi.Grant{Policy: "viewer"})
		cookies := func(browser *http.Client) []*http.Cookie {
			address, err := url.Parse(s.console())
			require.NoError(t, err)
			return browser.Jar.Cookies(address)
		}
		accepted := func(cookies []*http.Cookie) bool {
			request, err := http.NewRequest(http.MethodGet, s.console()+"queues", nil)
			require.NoError(t, err)
			for _, cookie := range cookies {
				request.AddCookie(cookie)
			}
			response, err := nodetest.HTTPClient().Do(request)
			s.body(response, err)
			return response.StatusCode == http.StatusOK
		}
		n, bystander := s.Node(1), cookies(s.signIn(s.root))
		var ended [][]*http.Cookie
		for what, change := range map[string]func(do string) error{
			"key": func(do string) error {
				_, err := adminapi.ChangeKey.Call(s.ctx, n.AdminClient(), &adminapi.KeyChange{Do: do, ID: key.ID})
				return err
			},
			"user": func(do string) error {
				_, err := adminapi.ChangeUser.Call(s.ctx, n.AdminClient(), &adminapi.UserChange{Do: do, User: key.User})
				return err
			},
		} {
			session := cookies(s.signIn(key))
			require.True(t, accepted(session), what)
			require.NoError(t, change("disable"))
			require.NoError(t, change("enable"))
			assert.False(t, accepted(session), "the %s was disabled and enabled", what)
			ended = append(ended, session)
		}
		leaving, staying := s.signIn(key), cookies(s.signIn(key))
		ended = append(ended, cookies(leaving))
		s.body(leaving.PostForm(s.console()+"sign-out", nil))
		restartAndWait(s.Cluster, 1, func(*node.Options) {})
		for i, session := range ended {
			assert.False(t, accepted(session), "session %d after a restart", i)
		}
		require.True(t, accepted(staying), "a sign-out ends only its own session")
		require.True(t, accepted(bystander), "other keys keep their sessions")
	})
}

func TestShareNeedsANamedAccount(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		s := newAccessFixture(t)
		shop, err := adminapi.ChangeAccount.Call(s.ctx, s.Node(1).AdminClient(), &adminapi.AccountChange{Do: "create", Account: "shop"})
		require.NoError(t, err)
		s.must(*shop.Key, "CreateQueue queueName=orders")
		_, err = adminapi.ChangeShare.Call(s.ctx, s.Node(1).AdminClient(), &adminapi.ShareChange{Do: "share", Queue: "orders", Owner: "shop", Preset: "consumer"})
		require.ErrorContains(t, err, "name the account that gets access")
	})
}
