package access

import (
	"context"
	"fmt"
	"html"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/iam/keystore"
	"github.com/opencmq/cmq/internal/iam/policy"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// accessFixture is a one-node cluster with a console, for tests of what its users may see and do.
type accessFixture struct {
	*nodetest.Cluster
	ctx   context.Context
	root  adminapi.Key
	users int
}

func newAccessFixture(t *testing.T, change ...nodetest.Option) *accessFixture {
	c := nodetest.Launch(t, 1, append(change, nodetest.AllowLoopback, func(o *node.Options) { o.Console = "/console/" })...)
	s := &accessFixture{Cluster: c, ctx: nodetest.Context(t)}
	c.AwaitReady()
	s.root = createKey(c, false)
	return s
}

// user creates a user with these grants, and returns a key.
func (s *accessFixture) user(grants ...adminapi.Grant) adminapi.Key {
	s.users++
	n, name := s.Node(1), fmt.Sprint("user", s.users)
	_, err := adminapi.ChangeUser.Call(s.ctx, n.AdminClient(), &adminapi.UserChange{Do: "create", User: name})
	require.NoError(s.T, err)
	for _, g := range grants {
		_, err = adminapi.ChangeUser.Call(s.ctx, n.AdminClient(), &adminapi.UserChange{Do: "grant", User: name, Grant: g})
		require.NoError(s.T, err)
	}
	key, err := adminapi.ChangeKey.Call(s.ctx, n.AdminClient(), &adminapi.KeyChange{Do: "create", User: name})
	require.NoError(s.T, err)
	return key
}

// policy stores a policy of one statement.
func (s *accessFixture) policy(name, effect, action, resource string) adminapi.Grant {
	text := fmt.Sprintf(`{"version":"2.0","statement":[{"effect":%q,"action":%q,"resource":%q}]}`, effect, action, resource)
	require.NoError(s.T, s.Node(1).Meta.Change(s.ctx, &meta.PutPolicy{Policy: api.Policy{Account: "1", Name: name, Document: text, Version: 1}}))
	return adminapi.Grant{Policy: name}
}

func (s *accessFixture) body(resp *http.Response, err error) string {
	require.NoError(s.T, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(s.T, err)
	return string(text)
}

// call sends a request, written as "Action name=value …", and returns the raw response.
func (s *accessFixture) call(key adminapi.Key, request string) string {
	fields := strings.Fields(request)
	var params []client.Param
	for _, field := range fields[1:] {
		name, value, _ := strings.Cut(field, "=")
		params = append(params, client.Param{Name: name, Value: value})
	}
	address, form := s.CMQWithKey(1, key).SignedForm(fields[0], params...)
	return s.body(nodetest.HTTPClient().Post(address, "application/x-www-form-urlencoded", strings.NewReader(form)))
}

// must sends requests that have to succeed.
func (s *accessFixture) must(key adminapi.Key, requests ...string) {
	s.T.Helper()
	for _, request := range requests {
		require.Contains(s.T, s.call(key, request), `{"code":0,`, request)
	}
}

func deadLettersTo(queue string) string {
	return ` deadLetterPolicy={"deadLetterQueue":"` + queue + `","policy":0,"maxReceiveCount":3}`
}

// deadLetter sends a message to a queue, dead-letters it, and waits until it is in the dead-letter queue.
func (s *accessFixture) deadLetter(queue, deadLetterQueue string) (id string) {
	before, q := s.active(deadLetterQueue), s.CMQWithKey(1, s.root).Queue(queue)
	id, err := q.Send(s.ctx, "order")
	require.NoError(s.T, err)
	m, err := q.Receive(s.ctx, time.Second)
	require.NoError(s.T, err)
	require.NoError(s.T, q.DeadLetter(s.ctx, m.Handle, "invalid"))
	require.Eventually(s.T, func() bool { return s.active(deadLetterQueue) > before }, nodetest.TestTimeout, 10*time.Millisecond)
	return id
}

func (s *accessFixture) active(queue string) int64 {
	_, status, err := s.Node(1).Router.QueueAttributes(s.ctx, "1", queue)
	require.NoError(s.T, err)
	return status.Active
}

// awaitJob waits until the job of a queue has ended and its messages have arrived.
func (s *accessFixture) awaitJob(queue string) {
	require.Eventually(s.T, func() bool {
		reply, err := frontend.Ask(s.ctx, s.Node(1).Router, "1", queue, &api.Job{})
		if err != nil {
			return false
		}
		job, err := api.ReadPayload[api.JobStatus](reply.Payload)
		return err == nil && job.State.Over() && job.Leaving == 0
	}, nodetest.TestTimeout, 10*time.Millisecond)
}

func (s *accessFixture) console() string {
	return "http://" + s.Machine(1).Addr.HTTP + "/console/"
}

// signIn returns a browser with a console session for each key.
func (s *accessFixture) signIn(keys ...adminapi.Key) *http.Client {
	browser := nodetest.HTTPClient()
	browser.Jar, _ = cookiejar.New(nil) // never fails
	for _, key := range keys {
		s.body(browser.PostForm(s.console()+"sign-in", url.Values{"id": {key.ID}, "secret": {key.Secret}}))
	}
	return browser
}

var pageLink = regexp.MustCompile(`href="([^"#]+)`)

// pages follows all links of the console, and returns each page and each download once.
func (s *accessFixture) pages(browser *http.Client, more ...string) map[string]string {
	seen, next := map[string]string{}, []string{s.console()}
	for _, page := range more {
		next = append(next, s.console()+page)
	}
	for ; len(next) > 0; next = next[1:] {
		at, err := url.Parse(next[0])
		require.NoError(s.T, err)
		name := at.Path + " " + at.Query().Get("as")
		if _, known := seen[name]; known || !strings.HasPrefix(next[0], s.console()) || strings.Contains(name, "/static/") {
			continue
		}
		seen[name] = s.body(browser.Get(next[0]))
		for _, link := range pageLink.FindAllStringSubmatch(seen[name], -1) {
			if to, err := at.Parse(html.UnescapeString(link[1])); err == nil {
				next = append(next, to.String())
			}
		}
	}
	return seen
}

// responses sends, once for each subject, every action of API 2.0 except those that would remove the subject, and every read of API
// 3.0.
func (s *accessFixture) responses(key adminapi.Key, subjects ...string) map[string]string {
	all := map[string]string{}
	for _, subject := range subjects {
		var cloud string
		for field := range strings.FieldsSeq(subject) {
			cloud += " " + strings.ToUpper(field[:1]) + field[1:]
		}
		queue, _, _ := strings.Cut(strings.TrimPrefix(subject, "queueName="), " ")
		requests := []string{"DescribeCmqDeadLetterSourceQueues Version=2020-02-17 DeadLetterQueueName=" + queue}
		for _, read := range []string{"Queues", "QueueDetail", "Topics", "TopicDetail", "SubscriptionDetail"} {
			requests = append(requests, "DescribeCmq"+read+" Version=2020-02-17"+cloud)
		}
		for action := frontend.CreateQueue; action < frontend.ActionEnd; action++ {
			request := action.String() + " " + subject
			switch action {
			case frontend.DeleteQueue, frontend.ClearQueue, frontend.UnbindDeadLetterQueue, frontend.Unsubscribe:
				continue
			case frontend.ListDeadLetterSourceQueues:
				request += " deadLetterQueueName=" + queue
			case frontend.ListSubscriptionByAgent:
				request += " agent=plant instance=7"
			case frontend.StartJob:
				request += " jobType=redrive"
			case frontend.SetJobState:
				request += " jobId=5 state=paused"
			case frontend.ReceiveMessage, frontend.BatchReceiveMessage:
				request += " pollingWaitSeconds=0 numOfMsg=1"
			}
			requests = append(requests, request)
		}
		for _, request := range requests {
			all[request] = s.call(key, request)
		}
	}
	return all
}

// findMarkers reports every text that has one of the markers, in any encoding.
func findMarkers(t *testing.T, who string, texts map[string]string, markers ...string) {
	t.Helper()
	for _, marker := range markers {
		encodings := encodingsOf(marker)
		for where, text := range texts {
			for _, form := range encodings {
				if strings.Contains(text, form) {
					t.Errorf("%s: %s has %s", who, where, marker)
					break
				}
			}
		}
	}
}

func (s *accessFixture) backupFiles() map[string]string {
	dir, files := s.T.TempDir(), map[string]string{}
	_, err := backup.Create(s.ctx, fixture.BackupSource(s.Node(1), func() {}), backup.Dir(dir), backup.Options{})
	require.NoError(s.T, err)
	require.NoError(s.T, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		files[strings.TrimPrefix(path, dir)] = string(data)
		return err
	}))
	return files
}

func joined(texts map[string]string) (all string) {
	for _, text := range texts {
		all += text
	}
	return all
}

// TestCredentialsAreWriteOnly plants a marker in every kind of credential and searches all that the cluster returns, logs and stores.
func TestCredentialsAreWriteOnly(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		var log fixture.LogBuffer
		clusterSecret := secret.New()
		s := newAccessFixture(t, func(o *node.Options) {
			o.Secret, o.Key.Secret = fixture.NewRingFile(t, clusterSecret).Ring, "marker-first-key"
			o.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		})
		n, operator := s.Node(1), createKey(s.Cluster, true)
		markers := []string{clusterSecret, "marker-first-key", s.root.Secret, operator.Secret}
		mark := func(kind string) string {
			markers = append(markers, "marker-"+kind)
			return "marker-" + kind
		}
		delivered := make(chan string, 1000)
		endpoint := nodetest.NewHTTPServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			user, password, _ := r.BasicAuth()
			delivered <- user + ":" + password + r.URL.RequestURI()
			w.WriteHeader(http.StatusUnauthorized) // so that the failure is logged and traced
		}))
		t.Cleanup(endpoint.Close)
		address := func(kind string) string {
			return "http://" + mark(kind+"-user") + ":" + mark(kind+"-password") + "@" + endpoint.Listener.Addr().String() + "/in?shop=7&token=" + mark(kind+"-token")
		}
		header := func(kind string) string { return ` pushHeaders={"X-Api-Key":"` + mark(kind+"-header") + `"}` }
		subscribe := "Subscribe topicName=news subscriptionName="
		s.must(s.root, "CreateQueue queueName=orders", "CreateTopic topicName=news",
			subscribe+"web protocol=http endpoint="+address("first")+" pushSecret="+mark("web-signing")+header("web"),
			"SetSubscriptionAttributes topicName=news subscriptionName=web newEndpoint="+address("web"),
			subscribe+"keyed protocol=http agent=office endpoint=http://10.0.0.1/"+header("keyed"),
			subscribe+"function protocol=function endpoint="+address("function"),
			subscribe+"remote protocol=http agent=plant endpoint="+address("remote")+" pushSecret="+mark("remote-signing"))
		channel := adminapi.NewChannel{Name: "ops", Kind: api.ChannelWebhook, Secret: mark("channel-signing")}
		channel.Address = address("channel") + "&x=" + mark("channel-other")
		_, err := adminapi.ChangeAlarms.Call(s.ctx, n.AdminClient(), &adminapi.AlarmChange{Do: adminapi.PutChannel, Channel: channel})
		require.NoError(t, err)
		_, err = adminapi.ChangeAlarms.Call(s.ctx, n.AdminClient(), &adminapi.AlarmChange{Do: adminapi.TestChannel, Name: "ops"})
		findMarkers(t, "operator", map[string]string{"channel test": fmt.Sprint(err)}, markers...)
		<-delivered
		require.Empty(t, findLeaks(s.Cluster, &log, markers...), "credentials are encrypted before they are written")

		// Release 0.2.0 stored URLs in plaintext.
		_, err = n.Meta.Commit(s.ctx, &meta.Subscribe{Owner: "1", Topic: "news", Name: "old", Settings: fixture.ToHTTP(address("old"))})
		require.NoError(t, err)
		require.Eventually(t, func() bool { return len(findLeaks(s.Cluster, &log, "marker-old-password")) == 0 }, 10*keystore.UseCheckInterval, keystore.UseCheckInterval)

		// Writing back the values that were read must not change any credential.
		shown := "http://***@" + endpoint.Listener.Addr().String() + "/in?shop=7&token=***"
		web, err := s.CMQWithKey(1, s.root).Topic("news").Subscription(s.ctx, "web")
		require.NoError(t, err)
		require.Equal(t, shown, web.Endpoint)
		require.NoError(t, s.CMQWithKey(1, s.root).Topic("news").SetSubscription(s.ctx, "web", web.Subscription))
		s.must(s.root, "SetSubscriptionAttributes topicName=news subscriptionName=web protocol=http endpoint="+shown)
		const modify = "ModifyCmqSubscriptionAttribute Version=2020-02-17 TopicName=news SubscriptionName=web NotifyContentFormat=SIMPLIFIED"
		require.NotContains(t, s.call(s.root, modify), "Error")
		form := url.Values{
			"pushSecret": {""}, "rateLimit": {"50"}, "notifyStrategy": {"EXPONENTIAL_DECAY_RETRY"}, "notifyContentFormat": {"SIMPLIFIED"}, "confirm": {""},
		}
		s.body(s.signIn(s.root).PostForm(s.console()+"topic/news/subscription/web", form))
		topic := n.Meta.Table().Topic("1", "news")
		stored, _ := n.Vault.Subscription("news", n.Meta.Table().Subscription(topic.ID, "web"))
		require.Equal(t, []any{50, []string{"marker-web-signing", "marker-web-header"}}, []any{stored.Push.Rate, stored.Push.Secrets()})
		require.Contains(t, s.call(s.root, subscribe+"copy protocol=http endpoint="+shown), "write the real credential")

		id, err := s.CMQWithKey(1, s.root).Topic("news").Publish(s.ctx, "hello", client.PublishOptions{})
		require.NoError(t, err)
		missing := map[string]bool{}
		for _, kind := range []string{"web", "function", "old"} {
			missing[fmt.Sprintf("marker-%s-user:marker-%[1]s-password/in?shop=7&token=marker-%[1]s-token", kind)] = true
		}
		for len(missing) > 0 {
			select {
			case credentials := <-delivered:
				delete(missing, credentials)
			case <-s.ctx.Done():
				require.Empty(t, missing, "deliveries")
			}
		}

		const agentList = "ListSubscriptionByAgent agent=plant instance=7"
		for _, agent := range []adminapi.Key{s.root, s.user(adminapi.Grant{Policy: "consumer", Topic: "news"})} {
			require.Regexp(t, "marker-remote-password.*marker-remote-signing", s.call(agent, agentList), "an agent needs the credentials")
		}
		const officeList = "ListSubscriptionByAgent agent=office instance=8 agentLevel=9"
		require.Contains(t, s.call(s.root, officeList), "marker-keyed-header")
		receiver := s.user(s.policy("receives", "allow", "cmqtopic:ReceiveSubscriptionMessage", "*"))
		require.Contains(t, s.call(receiver, officeList), "has credentials")
		for _, preset := range policy.Presets() {
			key := s.user(adminapi.Grant{Policy: preset.Name})
			markers = append(markers, key.Secret)
			subject := "queueName=orders topicName=news msgId=" + id + " subscriptionName="
			findMarkers(t, preset.Name, s.responses(key, subject+"web", subject+"remote"), markers...)
			if preset.CanBeScoped() && preset.Name != policy.Sender { // a sender sees no queue or topic
				pages := s.pages(s.signIn(key), "trace?id="+id)
				require.Regexp(t, `/in\?shop=7|/\*\*\*`, joined(pages), "the pages of subscriptions were visited")
				findMarkers(t, preset.Name, pages, markers...)
			}
		}
		pages := s.pages(s.signIn(s.root, operator))
		require.Contains(t, pages, "/console/alarms/channels ")
		findMarkers(t, "root and operator", pages, markers...)
		files := s.backupFiles()
		require.Contains(t, joined(files), "remote", "the search can read a backup")
		findMarkers(t, "backup", files, markers...)
		assert.Empty(t, findLeaks(s.Cluster, &log, markers...))
	})
}

// TestHiddenQueueIsNeverNamed connects a hidden queue in every possible way with queues and topics that users may see, and searches
// all responses to these users for its name.
func TestHiddenQueueIsNeverNamed(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		s := newAccessFixture(t)
		s.must(s.root, "CreateQueue queueName=payroll-failed", "CreateQueue queueName=open-failed",
			"CreateQueue queueName=open"+deadLettersTo("payroll-failed"), "CreateQueue queueName=payroll"+deadLettersTo("open-failed"),
			"CreateTopic topicName=news",
			"Subscribe topicName=news subscriptionName=forward protocol=queue endpoint=payroll deadLetterQueueName=payroll-failed",
			"Subscribe topicName=news subscriptionName=missing protocol=queue endpoint=payroll-later filterTag.1=never",
			"Subscribe topicName=news subscriptionName=remote protocol=http endpoint=http://127.0.0.1:1/ agent=plant deadLetterQueueName=payroll-failed")
		arrived, left := s.deadLetter("payroll", "open-failed"), s.deadLetter("open", "payroll-failed")
		published, err := s.CMQWithKey(1, s.root).Topic("news").Publish(s.ctx, "hello", client.PublishOptions{})
		require.NoError(t, err)
		s.must(s.root, "BatchSendMessage queueName=open msgBody.1=a msgBody.2=b msgBody.3=c",
			"StartJob queueName=open jobType=move jobId=5 targetQueueName=payroll messagesPerSecond=1", "SetJobState queueName=open jobId=5 state=paused",
			"StartJob queueName=open-failed jobType=delete jobId=5 sourceQueueName=payroll searchWord=nothing")
		subjects := []string{
			"queueName=open topicName=news subscriptionName=forward msgId=" + published,
			"queueName=open-failed topicName=news subscriptionName=missing msgId=" + arrived,
			"queueName=open topicName=news subscriptionName=remote msgId=" + left,
		}
		deny := s.policy("no-payroll", "deny", "*", "qcs::tdmq:::queue/payroll*")
		for _, preset := range policy.Presets() {
			if !preset.CanBeScoped() || preset.Name == policy.Sender { // a sender sees no queue or topic
				findMarkers(t, preset.Name, s.responses(s.user(adminapi.Grant{Policy: preset.Name}, deny), subjects...), "payroll")
				continue
			}
			key := s.user(adminapi.Grant{Policy: preset.Name, Queue: "open*", Topic: "news"})
			pages, responses := s.pages(s.signIn(key), "trace?id="+arrived), s.responses(key, subjects...)
			require.Contains(t, pages, "/console/queue/open/dead-letters ")
			require.Contains(t, joined(responses), `"jobType":"move"`)
			findMarkers(t, preset.Name, pages, "payroll")
			findMarkers(t, preset.Name, responses, "payroll")
		}
		manager := s.user(adminapi.Grant{Policy: "manager", Queue: "open*"})
		for _, request := range []string{
			"SetJobState queueName=open jobId=5 state=running", "DeleteQueue queueName=open-failed", "UnbindDeadLetterQueue queueName=open",
		} {
			require.NotContains(t, s.call(manager, request), "payroll", request)
		}
		viewer := s.user(adminapi.Grant{Policy: "viewer"})
		require.Contains(t, s.call(viewer, "ListJob"), `"targetQueueName":"payroll"`)
		require.Contains(t, s.call(viewer, "GetSubscriptionAttributes topicName=news subscriptionName=forward"), `"endpoint":"payroll"`)
	})
}
