//go:build integration

package golden

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// record is the state that the clients of a release had observed when its program ended.
type record struct {
	Release string `json:"release"`
	Commit  string `json:"commit"`
	Program string `json:"program"` // how it was started: server or dev
	Ended   string `json:"ended"`   // stopped or killed
	Cluster string `json:"cluster"`
	Nodes   int    `json:"nodes"`
	Time    int64  `json:"time"` // end time in Unix milliseconds; the recorded messages are due at least 30 minutes after it

	Messages []*message `json:"messages"` // in the order in which they were sent
	Sessions []session  `json:"sessions"`
	Tasks    tasks      `json:"tasks"`
	Answers  []answer   `json:"answers"`

	SecretKey string `json:"secretKey,omitempty"` // of the first access key; empty: OldSecretKey

	// From level 2 on:
	Queries []query `json:"queries,omitempty"`
	Backup  bool    `json:"backup,omitempty"` // the archive has a backup of the same state, in backupDir
	Pair    *pair   `json:"pair,omitempty"`   // the archive has two linked sites, in site1 and site2, and their witness

	// From level 3 on:

	// Uses are requests that depend on the stored data and change it, in their order. Their responses come from the release, which was started again
	// after the archive was written. Some must be sent within five minutes of the scene, because SQS and SNS then forget deduplication ids.
	Uses        []query      `json:"uses,omitempty"`
	Subscriber  string       `json:"subscriber,omitempty"`  // host:port of the endpoint of SNS subscriptions
	Generations []generation `json:"generations,omitempty"` // of the backup, oldest first

	// From level 4 on:
	Issuer string `json:"issuer,omitempty"` // URL of the issuer of tokens, whose key is in issuerKeyFile

	// From level 5 on:
	LostSet      api.SetID `json:"lostSet,omitempty"`      // had no majority when the metadata was last written
	PendingPurge bool      `json:"pendingPurge,omitempty"` // of purgedQueue; it must delete none of the messages

	// From level 6 on:
	NameClaim string `json:"nameClaim,omitempty"` // of the issuer

	// In old-levels and in 0.9.0/defaults-killed:
	Logs       []replayed        `json:"logs,omitempty"`       // of all replicas, set 0 of the first node first
	IDs        map[string]string `json:"ids,omitempty"`        // by "queue Q", "topic T" or "subscription T/S"
	OnlyBackup bool              `json:"onlyBackup,omitempty"` // the archive has a backup in backupDir, and no node
}

// generation describes a generation of a backup.
type generation struct {
	Queues  int `json:"queues"`  // their number in the first account
	Queries int `json:"queries"` // the generation has the data of this many of the record's first queries
	Uses    int `json:"uses"`    // likewise
}

// Names in an archive, beside the data directories node1, node2 and so on.
const (
	secretFile = "cluster.secret" // only if the cluster has a secret
	backupDir  = "backup"
	witnessDir = "witness"

	storageKeyFile = "storage.key" // only if the data directories are encrypted
	backupKeyFile  = "backup.key"  // only if the backup is encrypted
	issuerKeyFile  = "issuer.json"
)

// issuerName is the name of record.Issuer in the configuration and in trust rules.
const issuerName = "platform"

// pair is the addresses that two linked sites have stored, as host:port.
type pair struct {
	Links   [2]string `json:"links"` // where each site is called by the other
	Witness string    `json:"witness"`

	// Diverged says that site 1 has not returned since a forced failover. Such sites have no witness.
	Diverged bool `json:"diverged,omitempty"`

	// Alone says that site 2 never returns, and is not in the archive.
	Alone bool `json:"alone,omitempty"`

	// Mirrored are the queues and topics of the record's uses. They are active at site 2.
	Mirrored []adminapi.Subject `json:"mirrored,omitempty"`
}

// message is the record of a stored message.
type message struct {
	Place    string   `json:"place"` // the queue where it can be received, or TOPIC/SUBSCRIPTION
	ID       string   `json:"id"`
	Text     string   `json:"text"`             // the start of the body
	Length   int      `json:"length,omitempty"` // length of the body, if dots pad it
	Count    int      `json:"count,omitempty"`  // number of messages that this entry stands for; see load
	Due      int64    `json:"due,omitempty"`    // Unix milliseconds, when it can be received; 0: at once
	Receives int      `json:"receives,omitempty"`
	Enqueued int64    `json:"enqueued,omitempty"` // as receives reported it, in Unix seconds; 0: it was not received
	First    int64    `json:"first,omitempty"`
	Handle   string   `json:"handle,omitempty"` // of the delivery that locks it
	Died     string   `json:"died,omitempty"`   // the source queue of a dead letter; otherwise empty
	Tags     []string `json:"tags,omitempty"`
	Key      string   `json:"key,omitempty"`
	Hidden   hidden   `json:"hidden,omitempty"`

	Headers map[string]string `json:"headers,omitempty"`
}

// hidden is the reason why a message cannot be received without a further action. It is empty for other messages.
type hidden string

const (
	prepared hidden = "prepared" // it has to be committed
	deleted  hidden = "deleted"  // its queue has to be rewound
	waiting  hidden = "waiting"  // the queue of its subscription has to be created
)

// lanes is the number of due times, a second apart, that scene.crowd uses.
const lanes = 8

func (m *message) body() string { return m.Text + strings.Repeat(".", max(m.Length-len(m.Text), 0)) }

// session is a producer session and its last request.
type session struct {
	Queue  string `json:"queue"`
	ID     string `json:"id"`
	Epoch  string `json:"epoch"`
	Number string `json:"number"`
	Body   string `json:"body"`
	MsgID  string `json:"msgId"`
}

// tasks lists the queues whose creation, change or deletion was in progress when the program was killed. The controller had recorded
// the change, but the queue's set had not applied or not confirmed it.
type tasks struct {
	Made    []string `json:"made,omitempty"`
	Changed []string `json:"changed,omitempty"` // to a VisibilityTimeout of changedTo
	Deleted []string `json:"deleted,omitempty"`
	Open    int      `json:"open,omitempty"` // number of unfinished tasks
}

const changedTo = 77 // seconds

// answer is a recorded response of the API.
type answer struct {
	Action string         `json:"action"`
	Params []client.Param `json:"params,omitempty"`
	Answer map[string]any `json:"answer"`
}

// pushStatus are the attributes of a subscription that are in no snapshot.
var pushStatus = []string{"lastSuccessTime", "lastErrorTime", "lastError", "consecutiveFailures", "failingSince", "circuitOpen",
	"currentConcurrency", "throttleEndTime", "slowdown", "oldestMsgTime"}

// survey fetches all settings and counters of all queues, topics and subscriptions. It omits fields that depend on the running
// process or on the time.
func survey(ctx context.Context, t testing.TB, c *client.Client) (all []answer) {
	ask := func(action string, params ...client.Param) map[string]any {
		var out map[string]any
		require.NoError(t, c.Call(ctx, action, params, &out), "%s %v", action, params)
		for _, name := range append(pushStatus, "requestId", "code", "message", "agents") {
			delete(out, name)
		}
		if out["activeMsgNum"] == 0. && out["inactiveMsgNum"] == 0. && out["delayMsgNum"] == 0. {
			delete(out, "minMsgTime") // the current time
		}
		all = append(all, answer{action, params, out})
		return out
	}
	page := client.Param{Name: "limit", Value: "50"}
	each := func(list map[string]any, of, name string, do func(client.Param)) {
		for _, line := range list[of].([]any) {
			do(client.Param{Name: name, Value: line.(map[string]any)[name].(string)})
		}
	}
	each(ask("ListQueue", page), "queueList", "queueName", func(queue client.Param) {
		ask("GetQueueAttributes", queue)
		ask("ListPreparedMessages", queue)
		ask("ListDeadLetterSourceQueues", client.Param{Name: "deadLetterQueueName", Value: queue.Value}, page)
	})
	each(ask("ListTopic", page), "topicList", "topicName", func(topic client.Param) {
		ask("GetTopicAttributes", topic)
		each(ask("ListSubscriptionByTopic", topic, page), "subscriptionList", "subscriptionName", func(sub client.Param) {
			ask("GetSubscriptionAttributes", topic, sub)
		})
	})
	return all
}
