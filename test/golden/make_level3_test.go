//go:build integration

package golden

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cluster/hosting"
	"github.com/opencmq/cmq/test/support/cluster"
)

// level3 runs one server with everything that level 3 stores, and kills it.
func (m *maker) level3() {
	f := m.singleServer("")
	f.subscriber = new(subscriber)
	endpoint := httptest.NewServer(f.subscriber)
	m.t.Cleanup(endpoint.Close)
	m.r.Subscriber = endpoint.Listener.Addr().String()
	m.playParts(f, func() {
		f.standardQueue()
		f.deadLetters()
		f.fifoQueue()
		f.signedEnvelope()
		f.httpSubscriptions()
		f.fifoTopic()
		f.priorities()
		f.administrators()
	})
	f.add(query{Action: "ListJob"}, `"notDeadMsgNum":1`)
	m.killSingleServer(f)
}

// singleServer starts one server with additional settings.
func (m *maker) singleServer(config string) *features {
	m.r.Program, m.r.Ended, m.r.Cluster, m.r.Nodes, m.r.Backup = "server", "killed", "e2e", 1, true
	c := m.startSite(m.dir, 1, 1, config)
	return &features{scene: newScene(m.t, m.ctx, c.SDK(false), nil, m.r), servers: c, issuer: m.issuer}
}

// playParts plays three parts with snapshots between them, like maker.features. A generation of the backup follows each.
func (m *maker) playParts(f *features, play func(), backupFlags ...string) {
	f.awaitMetadataPurge()
	for _, part := range []string{"first", "second", "third"} {
		if part != "first" {
			m.awaitSnapshots([]string{f.at().admin})
		}
		f.part = part
		play()
		f.servers.Run(append([]string{"backup", "create", filepath.Join(m.dir, backupDir), "--keep", "3"}, backupFlags...)...)
		queues, err := f.c.ListQueues(m.ctx, client.ListOptions{})
		f.ok(err)
		m.r.Generations = append(m.r.Generations, generation{Queues: queues.Total, Queries: len(m.r.Queries), Uses: len(m.r.Uses)})
	}
}

// awaitMetadataPurge waits until set 0 has purged its log, as it does about a second after the server starts. The two
// snapshots of the purge must not follow the first part. They would displace a snapshot that the first backup pins, and
// the later backups would not pin the snapshots of their own parts. The server could then be killed with a third one.
func (f *features) awaitMetadataPurge() {
	admin := &adminapi.Client{URL: "http://" + f.at().admin}
	purged := func(s adminapi.Set) bool { return s.Set == api.ControllerSet && s.First > hosting.BootIndex+1 }
	f.ok(cluster.Eventually(time.Minute, func() error {
		state, err := adminapi.GetState.Call(f.ctx, admin, nil)
		if err == nil && !slices.ContainsFunc(state.Sets, purged) {
			err = errors.New("set 0 has not purged its log")
		}
		return err
	}))
}

// killSingleServer records the responses to the queries, and kills the server.
func (m *maker) killSingleServer(f *features) {
	f.add(query{Path: adminapi.GetEncryption.Path, Ignore: []string{"without"}}, `"clear":0`)
	for i := range m.r.Queries {
		recordResponse(m.ctx, m.t, &m.r.Queries[i], f.at())
	}
	m.r.Time = time.Now().UnixMilli()
	f.servers.KillAll()
	m.restart = func() [2]addresses {
		restart(f.servers)
		return [2]addresses{f.at()}
	}
}

func restart(clusters ...*cluster.Cluster) {
	for _, c := range clusters {
		c.Start(c.Nodes[0])
	}
	for _, c := range clusters {
		c.WaitReady(c.Nodes[0])
	}
}

// priorities leaves a fair queue that has all settings for groups, with a message of each priority and a group at its limit.
func (f *features) priorities() {
	queue := f.createQueue("fair", client.Settings{
		MaxInFlightPerGroup: new(1), MaxGroups: new(5000), DedupWindow: new(24 * time.Hour), MaxDedupIDs: new(6000),
		RetryDelay: new(time.Hour), MaxRetryDelay: new(2 * time.Hour), VisibilityTimeout: new(maxLock),
	})
	send := func(group, text string, priority client.Priority) {
		id, err := f.c.Queue(queue).SendWith(f.ctx, text, client.SendOptions{GroupID: group, DedupID: strings.ReplaceAll(text, " ", "-"), Priority: priority})
		f.ok(err)
		if priority == client.PriorityHigh {
			f.use(query{Action: "SendMessage", Params: params("queueName", queue, "msgBody", "a duplicate", "groupId", group, "dedupId", text)}, id)
		}
	}
	send("busy", "is locked", client.PriorityNormal)
	_, err := f.c.Queue(queue).Receive(f.ctx, 0)
	f.ok(err)
	send("busy", "waits for its group", client.PriorityNormal)
	all := []client.Priority{client.PriorityLow, client.PriorityNormal, client.PriorityHigh, client.PriorityUrgent}
	for i, priority := range all {
		send(fmt.Sprint("group", i), fmt.Sprint("message", i), priority)
	}

	f.add(query{Action: "GetQueueAttributes", Params: params("queueName", queue)}, `"maxGroups":5000`, `"maxRetryDelaySeconds":7200`)
	f.add(query{Action: "ListMessageGroups", Params: params("queueName", queue)}, "urgent", "busy")
	receive := query{Action: "ReceiveMessage", Params: params("queueName", queue), Ignore: []string{"receiptHandle", "firstDequeueTime", "nextVisibleTime"}}
	for range all {
		f.use(receive, `"groupId":"group`)
	}
	f.use(receive, `"module"`)
}

// administrator creates an account with an administrator, and returns the account's number and the administrator's key.
func (f *features) administrator(account string) (number string, key *accessKey) {
	number = cluster.Ask[struct{ ID string }](f.servers, "account", "create", account)[0].ID
	f.run("user create lead --account %s", account)
	f.run("user grant lead account-admin --account %s", account)
	return number, f.createKey(adminapi.KeyChange{Account: account, User: "lead"})
}

// runAs is like run, with the key of an account's user.
func (f *features) runAs(key *accessKey, format string, args ...any) {
	n := f.servers.Nodes[0]
	line := fmt.Sprintf(format, args...) + fmt.Sprintf(" --endpoint http://%s --secret-id %s --secret-key %s", n.HTTP, key.ID, key.Secret)
	cmd := exec.CommandContext(f.ctx, n.Binary, strings.Fields(line)...)
	cmd.Env = []string{"HOME=" + f.t.TempDir()}
	out, err := cmd.CombinedOutput()
	require.NoError(f.t, err, "%s: %s", line, out)
}

// administrators lets an account's administrator manage users, a queue and an alarm rule, and offer the queue to another account. It also deletes
// an account, whose name the cluster keeps.
func (f *features) administrators() {
	teamNumber, team := f.administrator(f.name("team"))
	partnerNumber, partner := f.administrator(f.name("partner"))
	for _, command := range []string{
		"user create anna", "user create former", "user delete former --yes", "queue create news", "queue set news --delay 7s",
		"share add news producer --with " + partnerNumber, "alarm rule set hooks --scope subscription --metric failing --above 10m",
	} {
		f.runAs(team, "%s", command)
	}
	f.run("account create %s", f.name("former"))
	f.run("account delete %s --yes", f.name("former"))

	f.add(query{Key: team, Path: adminapi.ListUsers.Path}, "anna", "account-admin")
	f.add(query{Key: partner, Path: adminapi.ListShares.Path}, `"offered":true`, f.name("team"))
	f.add(query{Key: team, Path: adminapi.ListAlarms.Path, Ignore: []string{"total", "advice", "firing"}, Grows: true}, "hooks", "failing")
	f.add(query{Key: team, Path: adminapi.ListAuditRecords.Path + "?only=changes", Grows: true}, "former", "lead", `"7"`)
	f.add(query{Path: adminapi.ListAuditRecords.Path + "?account=" + f.name("former"), Grows: true}, "DeleteAccount")
	send := query{Key: partner, Action: "SendMessage", Params: params("queueName", "shared", "msgBody", "from the partner"), Ignore: []string{"msgId"}}
	f.add(send, `"module"`)
	accept := adminapi.ShareChange{Do: "accept", Queue: "news", Owner: teamNumber, As: "shared"}
	f.use(query{Key: partner, Path: adminapi.ChangeShare.Path, Body: toJSON(accept)}, "producer")
	f.use(send, `"code":0`)
	grant := adminapi.UserChange{Do: "grant", User: "anna", Grant: adminapi.Grant{Policy: "viewer"}}
	f.use(query{Key: team, Path: adminapi.ChangeUser.Path, Body: toJSON(grant)}, "viewer")
}
