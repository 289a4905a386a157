//go:build integration

package console_test

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/policy"
	"github.com/opencmq/cmq/internal/observe/alarm/runbook"
)

var runbookLink = regexp.MustCompile(`<a href="` + regexp.QuoteMeta(runbook.Base) + `[^"]*"`)

// consoleAddresses returns the matches of addresses, without the links to runbooks.
func consoleAddresses(page string) [][]string {
	return addresses.FindAllStringSubmatch(runbookLink.ReplaceAllString(page, "<a"), -1)
}

func TestOperatorSeesWhichNodesAreDownWithoutAMajority(t *testing.T) {
	t.Parallel()
	s := openCluster(t, 3, enableMonitoring).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "orders")
	revokedKey := s.newKey(`,"operator":true`)
	revoked := s.signedInAs(revokedKey)
	s.asOperator(adminapi.ChangeKey.Path, fmt.Sprintf(`{"do":"disable","id":%q}`, revokedKey.ID))
	user := s.signedInAs(key)
	stranger := *s
	stranger.browser = s.newBrowser()

	send := s.form("queue/orders/send", "Send message", "body", "hello")

	s.cluster.Stop(3)
	page := s.awaitText("cluster/node/3", "Node 3 does not respond.")
	require.Contains(t, page, `href="`+runbook.Base+`node-lost.md"`)
	require.NotContains(t, page, "Safe to stop now")
	require.Contains(t, s.page("cluster/node/1"), "Safe to stop now")
	s.awaitText("cluster", "<b>node 3 does not answer</b>")

	s.cluster.Stop(2)
	s.awaitText("sites/charts", "Node 1 cannot reach these nodes: 2, 3")
	for _, path := range []string{"", "cluster", "cluster/node/2", "alarms", "access", "queue/orders"} {
		page := s.pageWithStatus(http.StatusServiceUnavailable, path)
		require.Contains(t, page, "Node 1 cannot reach these nodes: 2, 3", path)
		require.Contains(t, page, `href="`+runbook.Base+`majority-lost.md"`, path)
		_, content, _ := strings.Cut(page, "<main")
		require.NotContains(t, content, "<form", path)
		require.Contains(t, content, "<td>at least ", path)
	}
	status, page := s.post("cluster/node/2", "do", "keep")
	require.Regexp(t, `(?s)Nothing was sent or changed\..*Node 1 cannot reach these nodes: 2, 3`, page)
	require.Equal(t, http.StatusServiceUnavailable, status)
	_, page = s.press(send)
	require.Regexp(t, `(?s)Nothing was sent or changed\..*cannot reach.*queue/orders/send\?draft=`, page)
	_, page = user.press(send)
	require.NotContains(t, page, "cannot reach")
	for name, other := range map[string]*testConsole{"revoked": revoked, "user": user, "stranger": &stranger} {
		page := other.pageWithStatus(http.StatusServiceUnavailable, "cluster")
		require.NotContains(t, page, "cannot reach", name)
		require.Contains(t, page, "cmq cluster status", name)
	}

	s.cluster.Restart(2)
	s.awaitText("cluster", `id="cluster"`)
}

// reachablePages follows all links from the start page, and returns the paths of the pages that open. It enters the
// names q and t wherever a page asks for the name of a queue or topic.
func (s *testConsole) reachablePages() map[string]bool {
	root, paths := s.address+"/console/", []string{""}
	known, reached := map[string]bool{}, map[string]bool{}
	for i := 0; i < len(paths); i++ {
		response, err := s.browser.Head(root + paths[i]) // to learn where a redirect leads
		require.NoError(s.t, err)
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			continue
		}
		here := response.Request.URL
		reached[strings.TrimPrefix(here.Path, "/console/")] = true
		page := s.page(paths[i])
		var targets []string
		for _, m := range consoleAddresses(page) {
			there, err := here.Parse(html.UnescapeString(m[2]))
			require.NoError(s.t, err)
			path := strings.TrimPrefix(there.Path, "/console/")
			if m[1] == "href" && isAboutMessages.MatchString(path) {
				targets = append(targets, path)
			}
		}
		for _, kind := range []string{"queue", "topic"} {
			if strings.Contains(page, `<input type="hidden" name="kind" value="`+kind+`">`) {
				targets = append(targets, "find?"+url.Values{"kind": {kind}, "q": {kind[:1]}}.Encode())
			}
		}
		for _, path := range targets {
			if !known[path] {
				known[path] = true
				paths = append(paths, path)
			}
		}
	}
	return reached
}

var isAboutMessages = regexp.MustCompile(`^(queue|topic|new-queue)`)

func TestEachPresetReachesItsActionsByLinks(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "q")
	s.postAccepted("topics", "name", "t")
	s.postAccepted("topic/t/subscribe", "subscription", "s", "protocol", "queue", "endpoint", "q")
	pages := map[string]string{ // by action
		"GetQueueAttributes": "queue/q", "SendMessage": "queue/q/send", "ReceiveMessage": "queue/q/receive",
		"PeekMessage": "queue/q/messages", "StartJob": "queue/q/jobs", "SetQueueAttributes": "queue/q/settings",
		"ClearQueue": "queue/q/clear", "DeleteQueue": "queue/q/delete", "CreateQueue": "new-queue",

		"GetTopicAttributes": "topic/t", "PublishMessage": "topic/t/publish", "Subscribe": "topic/t/subscribe",
		"SetTopicAttributes": "topic/t/settings", "SetSubscriptionAttributes": "topic/t/subscription/s",
		"SetSubscriptionMessageState": "topic/t/subscription/s/messages",
	}
	for i, preset := range policy.Presets() {
		scopes := []string{""}
		if preset.CanBeScoped() {
			scopes = append(scopes, `,"queue":"q","topic":"t"`, `,"queue":"q*","topic":"t*"`)
		}
		for j, scope := range scopes {
			who := fmt.Sprintf(`,"user":"u%d-%d"`, i, j)
			s.asOperator(adminapi.ChangeUser.Path, `{"do":"create"`+who+`}`)
			grant := fmt.Sprintf(`{"do":"grant","grant":{"policy":%q%s}%s}`, preset.Name, scope, who)
			s.asOperator(adminapi.ChangeUser.Path, grant)
			user := s.signedInAs(s.newKey(who))
			reached := user.reachablePages()
			for action, path := range pages {
				resource := "q"
				if strings.HasPrefix(path, "topic") {
					resource = "t"
				}
				answer := user.page("why?action=" + action + "&resource=" + resource)
				require.Regexp(t, `<b>(Allowed|Denied)\.</b>`, answer, action)
				if strings.Contains(answer, "<b>Allowed.</b>") && !reached[path] {
					t.Errorf("%s%s allows %s, but no link leads to %s", preset.Name, scope, action, path)
				}
			}
		}
	}
}

func TestSenderSendsAndPublishesWithoutSeeingOtherNames(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "orders")
	s.postAccepted("new-queue", "name", "payroll")
	s.postAccepted("topics", "name", "news", "filter", "keys")
	s.postAccepted("topic/news/subscribe", "subscription", "s", "protocol", "queue", "endpoint", "payroll", "keys", "#")
	s.asOperator(adminapi.ChangeUser.Path, `{"do":"create","user":"shop"}`)
	s.asOperator(adminapi.ChangeUser.Path,
		`{"do":"grant","user":"shop","grant":{"policy":"sender","queue":"orders","topic":"news"}}`)
	shop := s.signedInAs(s.newKey(`,"user":"shop"`))
	for _, path := range []string{"", "queues", "topics", "topic/news"} {
		require.NotContains(t, shop.page(path), "payroll", path)
	}
	require.Contains(t, shop.page("find?q=orders"), `name="body"`)
	shop.postAccepted("queue/orders/send", "body", "1")
	require.Contains(t, shop.postAccepted("topic/news/publish", "body", "1", "key", "a.b"), "was published.")
	require.Contains(t, shop.postRefused("topic/news/publish", "do", "preview", "key", "a.b"), "GetTopicAttributes")
	shop.pageWithStatus(http.StatusForbidden, "queue/payroll")
	shop.pageWithStatus(http.StatusForbidden, "topic/news/settings")
	shop.pageWithStatus(http.StatusNotFound, "find?kind=queue&q=a/b")
}

func TestSubscriptionPageHasItsActions(t *testing.T) {
	t.Parallel()
	const path = "topic/news/subscription/erp"
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "orders")
	s.postAccepted("topics", "name", "news")
	s.postAccepted("topic/news/subscribe", "subscription", "erp", "protocol", "queue", "endpoint", "orders")
	for _, action := range []string{"test", "pause", "unsubscribe"} {
		require.Contains(t, s.page(path), `<button name="do" value="`+action+`"`)
	}
	require.Regexp(t, `(?s)<section class="done" role="status">.*id="facts"`, s.postAccepted(path, "do", "test"))
	require.Regexp(t, `(?s)id="facts".*value="resume"`, s.postAccepted(path, "do", "pause"))
	require.Contains(t, s.confirm("", path, "do", "unsubscribe"), "This topic has no subscriptions yet.")
}

func TestSearchesFindWhatPagesShow(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.asOperator(adminapi.ChangeUser.Path, `{"do":"create","user":"anna"}`)
	s.asOperator(adminapi.ChangeUser.Path, `{"do":"grant","user":"anna","grant":{"policy":"manager"}}`)
	s.signedInAs(s.newKey(`,"user":"anna"`)).postAccepted("new-queue", "name", "orders")
	s.postAccepted("queue/orders/send", "body", "wanted", "header", "tenant=42\ntotal:Number=17")
	s.postAccepted("queue/orders/send", "body", "unrelated", "header", "tenant=43\ntotal:Number=18")
	for _, header := range []string{"tenant=42", "tenant = 42", "total:Number=17"} {
		page := s.page("queue/orders/messages?header=" + url.QueryEscape(header))
		require.Contains(t, page, "wanted", header)
		require.NotContains(t, page, "unrelated", header)
	}

	s.awaitText("audit?search=first/anna", "<td>first/anna")
	require.Regexp(t, `(?s)class="bad".*name="account" value="nobody"`, s.page("audit?account=nobody"))
}

func TestFIFOQueueIsSharedUnderADefaultName(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "orders.fifo", "fifo", "true")
	s.asOperator(adminapi.ChangeAccount.Path, `{"do":"create","account":"shop"}`)
	page := s.postAccepted("access/shares",
		"do", "share", "kind", "queue", "name", "orders.fifo", "with", "shop", "preset", "producer")
	require.Contains(t, page, `<td class="wide">orders</td>`)
}

func TestOneMessageIsDeletedWhileAJobRuns(t *testing.T) {
	t.Parallel()
	s := openFurnished(t)
	id := sentID(t, s.postAccepted("queue/busy/send", "body", "unwanted"))
	f := s.form("queue/busy/message/"+id, "Delete")
	s.pressAccepted(s.confirmationIn(f, s.pressAccepted(f)))
	require.Contains(t, s.page("trace?id="+id), `<li class="deleted">`)
	require.Contains(t, s.page("queue/busy/jobs"), "job-running")
}

func TestNewAccountGetsAnAdministratorWithoutTheShell(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	signInWithNewKey := func(page string) *testConsole {
		printed := regexp.MustCompile(`CMQ_SECRET_ID=(\w+) CMQ_SECRET_KEY=(\w+)`).FindStringSubmatch(page)
		return s.signedInAs(api.AccessKey{ID: printed[1], Secret: printed[2]})
	}
	created := s.postAccepted("access/accounts", "do", "create", "name", "shop")
	refusal := signInWithNewKey(created).pageWithStatus(http.StatusUnauthorized, "access/shares")
	require.Contains(t, refusal, "account-admin under Access")
	f := s.form(s.follow(created, "Create an administrator"), "Create user and key", "user", "lead")
	require.Contains(t, signInWithNewKey(s.pressAccepted(f)).page("access/shares"), "shop")
}
