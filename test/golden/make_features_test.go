//go:build integration

package golden

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/oidc/oidctest"
	"github.com/opencmq/cmq/test/support/cluster"
)

// features uses what the levels from 2 on store in one cluster, and records queries that show it.
type features struct {
	*scene
	servers *cluster.Cluster
	hook    string // URL of a server that accepts notifications of alarms

	subscriber *subscriber
	issuer     *oidctest.Issuer
}

func (f *features) at() addresses {
	at := addressesOf(f.servers)
	at.subscriber = f.subscriber
	return at
}

// features runs three nodes with a cluster secret, makes a backup, and kills the nodes. It uses each feature in three phases (parts), and a snapshot
// follows each of the first two. So the feature's data is in both snapshots that a replica keeps, in the log between them, and in the log after them.
func (m *maker) features() {
	m.r.Program, m.r.Ended, m.r.Cluster, m.r.Nodes, m.r.Backup = "server", "killed", "e2e", 3, true
	began := time.Now()
	c := m.startSite(m.dir, 3, 1, "")
	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	m.t.Cleanup(hook.Close)
	f := &features{scene: newScene(m.t, m.ctx, c.SDK(false), nil, m.r), servers: c, hook: hook.URL}
	for _, part := range []string{"first", "second", "third"} {
		if part != "first" {
			m.awaitSnapshots([]string{c.Nodes[0].Admin, c.Nodes[1].Admin, c.Nodes[2].Admin})
		}
		f.part = part
		f.accounts()
		f.alarms()
		f.headers()
		f.jobs()
		f.relocations()
	}
	f.silence()
	f.clusterQueries(began)
	for i := range m.r.Queries {
		recordResponse(m.ctx, m.t, &m.r.Queries[i], addressesOf(c))
	}
	m.r.Answers = survey(m.ctx, m.t, f.c)
	c.Run("backup", "create", filepath.Join(m.dir, backupDir))
	m.r.Time = time.Now().UnixMilli()
	c.KillAll()
}

// startSite starts a cluster that has a secret and can be linked. Its data directories and a copy of the secret are in dir.
func (m *maker) startSite(dir string, nodes, site int, config string) *cluster.Cluster {
	c := cluster.Start(m.t, cluster.Options{
		Binary: m.binary, Nodes: nodes, Site: site, Config: settings + "monitor: {interval: 2s}\n" + config,
		Dir: func(id int) string { return filepath.Join(dir, fmt.Sprint("node", id)) },
	})
	m.copySecret(c, dir)
	return c
}

// copySecret writes the cluster's secret into dir.
func (m *maker) copySecret(c *cluster.Cluster, dir string) {
	secret, err := os.ReadFile(c.Nodes[0].SecretFile())
	require.NoError(m.t, err)
	require.NoError(m.t, os.WriteFile(filepath.Join(dir, secretFile), secret, 0o600))
}

// setting returns the first group of a pattern in the configuration of the first node.
func setting(c *cluster.Cluster, pattern string) (value string) {
	c.Edit(c.Nodes[0], func(yaml string) string {
		value = regexp.MustCompile(pattern).FindStringSubmatch(yaml)[1]
		return yaml
	})
	return value
}

func addressesOf(c *cluster.Cluster) addresses {
	return addresses{http: c.Nodes[0].HTTP, admin: c.Nodes[0].Admin, now: time.Now}
}

// recordResponse runs a query against the release and stores the response in it. The response must contain all texts of q.wanted.
func recordResponse(ctx context.Context, t testing.TB, q *query, at addresses) {
	require.NoError(t, cluster.Eventually(time.Minute, func() (err error) {
		q.Response, err = q.run(ctx, at)
		text := string(toJSON(q.Response))
		for _, wanted := range q.wanted {
			if err == nil && !strings.Contains(text, wanted) {
				err = fmt.Errorf("%v: the response lacks %s: %s", q, wanted, text)
			}
		}
		return err
	}))
}

// add adds a query, which is run at the end of the scene. The texts must be in its response, so that an empty response is not recorded unnoticed.
func (f *features) add(q query, wanted ...string) {
	q.wanted = wanted
	f.r.Queries = append(f.r.Queries, q)
}

// use is like add for a request that changes the data; see record.Uses.
func (f *features) use(q query, wanted ...string) {
	q.wanted = wanted
	f.r.Uses = append(f.r.Uses, q)
}

// name returns a name that is unique to the current part.
func (s *scene) name(base string) string { return base + "-" + s.part }

func (s *scene) createQueue(base string, settings client.Settings) string {
	_, err := s.c.CreateQueue(s.ctx, s.name(base), settings)
	s.ok(err)
	return s.name(base)
}

// run runs an operator's command, whose arguments are separated by spaces.
func (f *features) run(format string, args ...any) {
	f.servers.Run(strings.Fields(fmt.Sprintf(format, args...))...)
}

func (f *features) createKey(change adminapi.KeyChange) *accessKey {
	change.Do = "create"
	key, err := callAdmin[accessKey](f.ctx, f.at(), adminapi.ListKeys.Path, change)
	f.ok(err)
	return &key
}

const policy = `{"version": "2.0", "statement": [
	{"effect": "allow", "action": "cmqqueue:*", "resource": "*", "condition": {"ip_equal": {"qcs:ip": "127.0.0.0/8"}}},
	{"effect": "deny", "action": "cmqqueue:*", "resource": "qcs::tdmq:::queue/private"}]}`

// accounts creates an account with quotas, users, a policy, keys and a share. Its queries show what each key may do.
func (f *features) accounts() {
	shop := f.name("shop")
	f.run("account create %s --max-queues 2 --max-topics 3 --max-connections 400 --max-requests 5000 "+
		"--max-queue-requests 4000 --max-bytes 10M --max-messages 9000", shop)
	f.run("audit messages on --account %s", shop)
	root := f.createKey(adminapi.KeyChange{Account: shop})
	c, err := client.New("http://"+f.servers.Nodes[0].HTTP, root.ID, root.Secret)
	f.ok(err)
	defer c.Close()
	for _, queue := range []string{"orders", "private"} {
		_, err = c.CreateQueue(f.ctx, queue, client.Settings{})
		f.ok(err)
		_, err = c.Queue(queue).BatchSend(f.ctx, []string{queue + " of " + shop, "another", "a third"}, 0)
		f.ok(err)
	}
	file := filepath.Join(f.t.TempDir(), "policy.json")
	f.ok(os.WriteFile(file, []byte(policy), 0o600))
	f.servers.Run("policy", "import", "not-private", file, "--account", shop)
	for _, command := range []string{
		"user create anna", "user grant anna viewer --queue ord*", "user create ben", "policy attach not-private ben",
		"user create carl --guest-of 1", "user grant carl manager", "share add orders consumer --with 1 --as " + f.name("shared"),
	} {
		f.run("%s --account %s", command, shop)
	}
	anna := f.createKey(adminapi.KeyChange{Account: shop, User: "anna", Expires: time.Now().Add(90 * 24 * time.Hour)})
	ben := f.createKey(adminapi.KeyChange{Account: shop, User: "ben"})
	disabled := f.createKey(adminapi.KeyChange{Account: shop, User: "ben"})
	ofDisabledUser := f.createKey(adminapi.KeyChange{Account: shop, User: "carl"})
	operator := f.createKey(adminapi.KeyChange{Operator: true})
	f.run("key disable %s", disabled.ID)
	f.run("user disable carl --account %s", shop)

	orders, private := params("queueName", "orders"), params("queueName", "private")
	f.add(query{Key: root, Action: "PeekMessage", Params: private}, "private of "+shop)
	f.add(query{Key: root, Action: "CreateQueue", Params: params("queueName", "beyond-the-quota")}, fails)
	f.add(query{Key: anna, Action: "GetQueueAttributes", Params: orders}, `"activeMsgNum":3`)
	f.add(query{Key: anna, Action: "GetQueueAttributes", Params: private}, fails)
	f.add(query{Key: anna, Action: "PeekMessage", Params: orders}, fails)
	f.add(query{Key: ben, Action: "PeekMessage", Params: orders}, "orders of "+shop)
	f.add(query{Key: ben, Action: "PeekMessage", Params: private}, fails)
	f.add(query{Key: disabled, Action: "PeekMessage", Params: orders}, fails)
	f.add(query{Key: ofDisabledUser, Action: "PeekMessage", Params: orders}, fails)
	f.add(query{Action: "PeekMessage", Params: params("queueName", f.name("shared"))}, "orders of "+shop)
	f.add(query{Action: "SendMessage", Params: params("queueName", f.name("shared"), "msgBody", "from a consumer")}, fails)
	f.add(query{Key: operator, Path: adminapi.ListUsers.Path + "?account=" + shop}, "anna", "ord*", "not-private", "guest")
	f.add(query{Path: adminapi.ListPolicies.Path + "?account=" + shop, Ignore: []string{"about"}, Grows: true}, "ip_equal")
}

// alarms lets an alarm fire for a queue of the part's account, waits for its notification, and acknowledges it. The alarm stays active, because
// nothing receives from that queue.
func (f *features) alarms() {
	channel, rule := f.name("ops"), f.name("backlog")
	f.run("alarm rule set dead-letters --disabled") // see silence
	f.run("alarm rule set disk-filling --disabled") // it depends on the machine
	f.run("alarm channel set %s webhook %s/token --signing-secret 0123456789abcdef", channel, f.hook)
	f.run("alarm rule set %s --account %s --match ord* --metric active --above 2 --clear 1 --clear-for 1h --severity critical --channel %s --advice look",
		rule, f.name("shop"), channel)
	f.run("alarm rule set old-messages --above 20d --except batch-*")
	var id uint64
	f.ok(cluster.Eventually(2*time.Minute, func() error {
		all, err := callAdmin[adminapi.Alarms](f.ctx, f.at(), adminapi.ListAlarms.Path+"?rule="+rule, nil)
		if err != nil {
			return err
		}
		sent := slices.ContainsFunc(all.Channels, func(c api.AlarmChannel) bool { return c.Name == channel && !c.LastSent.IsZero() })
		if len(all.Active) == 0 || !sent {
			return fmt.Errorf("the alarm has not fired, or was not sent: %+v", all)
		}
		id = all.Active[0].ID
		return nil
	}))
	f.run("alarm ack %d --comment known", id)
}

// silence makes sure that a program which opens the data sends no notification, because by then the port of the channels may belong to any process.
// New alarms are silenced, and the active ones never clear.
func (f *features) silence() {
	f.servers.Run("alarm", "silence", "--for", "90d", "--comment", "the test that opens this data must not send notifications")
	all, err := callAdmin[adminapi.Alarms](f.ctx, f.at(), adminapi.ListAlarms.Path, nil)
	f.ok(err)
	for _, alarm := range all.Active {
		require.Contains(f.t, alarm.Rule, "backlog-", "this alarm could clear")
	}
}

// headers sends messages with headers: at once, delayed, through a subscription that filters by a header, and to a dead-letter queue with a reason.
func (f *features) headers() {
	failed := f.createQueue("failed", client.Settings{})
	queue := f.createQueue("tagged", client.Settings{DeadLetter: &client.DeadLetterPolicy{Queue: failed, MaxReceiveCount: 5}})
	headers := map[string]string{"region": "eu", "part": f.part}
	send := func(text string, delay time.Duration) *message {
		m := f.note(message{Place: queue, Text: text, Headers: headers})
		var err error
		m.ID, err = f.c.Queue(queue).SendWith(f.ctx, text, client.SendOptions{Headers: headers, Delay: delay})
		f.ok(err)
		return m
	}
	deleted, dead := send("is deleted", 0), send("is given up", 0)
	f.receive(queue, 2, maxLock)
	f.delete(deleted)
	f.ok(f.c.Queue(queue).DeadLetter(f.ctx, dead.Handle, "no such customer"))
	*dead = message{Place: failed, ID: dead.ID, Text: dead.Text, Headers: headers, Died: queue}
	send("stays", 0)
	send("was delayed", time.Second)

	topic := f.name("events")
	_, err := f.c.CreateTopic(f.ctx, topic, client.TopicSettings{})
	f.ok(err)
	f.subscribe(topic, "europe", client.Subscription{Protocol: client.ToQueue, Endpoint: queue, FilterHeaders: []string{"region=eu"}})
	f.subscribe(topic, "plant", client.Subscription{
		Protocol: client.ToHTTP, Endpoint: f.hook, Push: client.PushSettings{Secret: new("sealed-" + f.part + "-0123456789"), Agent: new("plant")},
	})
	id := f.publish(topic, "event", client.PublishOptions{Headers: headers})
	f.note(message{Place: queue, ID: id, Text: "event " + f.part, Headers: headers})
	waiting := f.note(message{Place: topic + "/plant", ID: id, Text: "event " + f.part, Headers: headers})
	f.awaitActive(queue, 3)
	f.awaitActive(failed, 1)
	f.run("topic move %s --to %d --pin", topic, f.nextSet(waiting))

	f.add(query{Action: "PeekMessage", Params: params("queueName", failed)}, "no such customer", "region")
	f.add(query{Action: "TraceMessage", Params: params("msgId", deleted.ID), NotInBackup: true}, `"received"`, `"deleted"`, cluster.SecretID)
	f.add(query{Action: "TraceMessage", Params: params("msgId", dead.ID), NotInBackup: true}, `"died"`, "no such customer")
	f.addLayout("topic", topic)
}

func (s *scene) awaitActive(queue string, want int64) {
	s.ok(cluster.Eventually(time.Minute, func() error {
		a, err := s.c.Queue(queue).Attributes(s.ctx)
		if err == nil && a.ActiveMsgNum != want {
			err = fmt.Errorf("queue %s has %d messages, not %d", queue, a.ActiveMsgNum, want)
		}
		return err
	}))
}

// jobs leaves a finished job of each type. The second part also leaves a job paused when it has moved some messages.
func (f *features) jobs() {
	target, buried := f.createQueue("target", client.Settings{}), f.createQueue("buried", client.Settings{})
	source := f.createQueue("source", client.Settings{DeadLetter: &client.DeadLetterPolicy{Queue: buried, MaxReceiveCount: 5}})
	finish := func(job *client.Job, err error) {
		f.ok(err)
		f.ok(awaitJob(f.ctx, f.c, job.Queue, func(j client.Job) bool { return j.State == client.JobDone }))
	}
	f.send(source, 1, 0)
	dead := f.receive(source, 1, maxLock)[0]
	f.ok(f.c.Queue(source).DeadLetter(f.ctx, dead.Handle, "try again"))
	f.awaitActive(buried, 1)
	finish(f.c.Queue(buried).Redrive(f.ctx, client.JobOptions{}))
	*dead = message{Place: target, ID: dead.ID, Text: dead.Text}
	finish(f.c.Queue(source).MoveMessages(f.ctx, target, client.JobOptions{}))
	unwanted := f.send(target, 2, 0)[0]
	finish(f.c.Queue(target).DeleteMessages(f.ctx, client.JobOptions{Which: client.PeekOptions{Word: unwanted.Text}}))
	f.forget(unwanted)
	if f.part != "second" {
		return
	}
	slow := f.createQueue("slow", client.Settings{})
	for _, m := range f.send(slow, 6, 0) {
		m.Place = target
	}
	job, err := f.c.Queue(slow).MoveMessages(f.ctx, target, client.JobOptions{Rate: 1})
	f.ok(err)
	f.ok(awaitJob(f.ctx, f.c, slow, func(j client.Job) bool { return j.Moved+j.Leaving > 0 }))
	_, err = f.c.Queue(slow).PauseJob(f.ctx, job.ID)
	f.ok(err)
	f.ok(awaitJob(f.ctx, f.c, slow, func(j client.Job) bool { return j.State == client.JobPaused && j.Leaving == 0 && j.Moved < 6 }))
}

// nextSet returns a set other than the one that stored the message.
func (f *features) nextSet(m *message) uint64 { return cluster.SetOf(f.t, m.ID)%3 + 1 }

// relocations splits a queue, merges another, and moves one by sealing and one by copying. Each has a locked message from before the relocation.
func (f *features) relocations() {
	for _, r := range []struct{ name, command string }{
		{"split", "split %s --to 1,2,3"}, {"merged", "merge %s --to %d"}, {"sealed", "move %s --to %d --seal"}, {"copied", "move %s --to %d --copy"},
	} {
		queue := f.createQueue(r.name, client.Settings{})
		if r.name == "merged" {
			f.run("queue split %s --to 1,2,3 --pin", queue)
		}
		first := f.send(queue, 4, 0)[0]
		f.receive(queue, 1, maxLock)
		command := strings.NewReplacer("%s", queue, "%d", strconv.FormatUint(f.nextSet(first), 10)).Replace(r.command)
		f.run("queue %s --pin", command)
		f.send(queue, 6, 0)
		f.addLayout("queue", queue)
	}
}

func (f *features) addLayout(kind, name string) {
	ignore := []string{"leader", "inPerSecond", "outPerSecond", "busy", "admins"}
	f.add(query{Path: adminapi.GetPlacement.Path + "?" + kind + "=" + name, Ignore: ignore}, `"pinned":true`)
}

// clusterQueries adds the queries that cover all parts.
func (f *features) clusterQueries(began time.Time) {
	f.add(query{Path: adminapi.ListAccounts.Path}, "shop-third", `"maxBytes"`, "auditsMessages")
	f.add(query{Path: adminapi.ListKeys.Path, Ignore: []string{"lastUsed"}}, "expires", `"operator":true`, `"enabled":false`)
	f.add(query{Path: adminapi.ListShares.Path}, "shared-third")
	f.add(query{Path: adminapi.GetEncryption.Path, Ignore: []string{"without"}}, `"clear":0`, `"secrets"`)
	f.add(query{Path: adminapi.ListRelocations.Path, Ignore: []string{"leader", "load"}}, "split-third", "copied-third")
	f.add(query{Action: "ListJob"}, "redrive", "move", "delete", "paused")
	f.add(query{Action: "ListSubscriptionByAgent", Params: params("agent", "plant", "instance", "1"), Ignore: []string{"agents", "version"}},
		"sealed-third-0123456789")
	// A later release may add built-in rules and change their advice.
	f.add(query{Path: adminapi.ListAlarms.Path, Ignore: []string{"total", "advice", "firing", "currentValue"}, Grows: true},
		"backlog-third", "known", "batch-*", "lastSent", "must not send")
	f.add(query{Path: adminapi.ListAlarmEvents.Path, Grows: true}, "backlog-first", "backlog-third")
	f.add(query{Path: adminapi.GetAuditLog.Path, Grows: true}, "CreateAccount", "copied-third")

	period := url.Values{"from": {began.Add(-time.Hour).UTC().Format(time.RFC3339)}, "to": {time.Now().Add(time.Hour).UTC().Format(time.RFC3339)}}
	f.add(query{Path: adminapi.GetUsage.Path + "?per=hour&by=queue&" + period.Encode(), Ignore: []string{"byteSeconds"}, Grows: true},
		"tagged-first", "copied-third")

	// The period of the history ends before the steps that the nodes may still be writing.
	end := time.Now().Add(-30 * time.Second).Truncate(10 * time.Second)
	f.add(query{Path: adminapi.QueryHistory.Path, NotInBackup: true, Ignore: []string{"oldest"}, Body: toJSON(adminapi.HistoryQuery{
		Subjects: []api.Subject{
			{Scope: api.ScopeQueue, Name: "tagged-first"}, {Scope: api.ScopeQueue, Name: "split-first"},
			{Scope: api.ScopeCluster}, {Scope: api.ScopeNode, Name: "2"},
		},
		From: began.Truncate(10 * time.Second).UTC(), To: end.UTC(),
	})}, "3,3]")
}
