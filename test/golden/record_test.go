package golden

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

// record is what the clients of a release knew when its program ended.
type record struct {
	Release string `json:"release"`
	Commit  string `json:"commit"`
	Program string `json:"program"` // how it was started: server or dev
	Ended   string `json:"ended"`   // stopped or killed
	Cluster string `json:"cluster"`
	Nodes   int    `json:"nodes"`
	Time    int64  `json:"time"` // Unix milliseconds, when it ended. Whatever is to happen later is due half an hour after it at the earliest

	Messages []*message `json:"messages"` // in the order in which they were sent
	Sessions []session  `json:"sessions"`
	Tasks    tasks      `json:"tasks"`
	Answers  []answer   `json:"answers"`

	// From level 2 on:
	Queries []query `json:"queries,omitempty"`
	Backup  bool    `json:"backup,omitempty"` // the archive has a backup of the same state, in backupDir
	Pair    *pair   `json:"pair,omitempty"`   // the archive has two linked sites, in site1 and site2, and their witness
}

// Names in an archive, beside the data directories node1, node2 and so on.
const (
	secretFile = "cluster.secret" // only if the cluster has a secret
	backupDir  = "backup"
	witnessDir = "witness"
)

// pair is the addresses that two linked sites have stored, as host:port.
type pair struct {
	Links   [2]string `json:"links"` // where each site is called by the other
	Witness string    `json:"witness"`
}

// message is one that is stored.
type message struct {
	Place    string   `json:"place"` // the queue where it can be received, or TOPIC/SUBSCRIPTION
	ID       string   `json:"id"`
	Text     string   `json:"text"`             // the body begins with it
	Length   int      `json:"length,omitempty"` // and goes on with dots, if it is longer
	Count    int      `json:"count,omitempty"`  // it stands for so many, see load
	Due      int64    `json:"due,omitempty"`    // Unix milliseconds, when it can be received; 0: at once
	Receives int      `json:"receives,omitempty"`
	Enqueued int64    `json:"enqueued,omitempty"` // what receives said, Unix seconds; 0: it was not received
	First    int64    `json:"first,omitempty"`
	Handle   string   `json:"handle,omitempty"` // of the delivery that locks it
	Died     string   `json:"died,omitempty"`   // the queue where it was before; empty: it is no dead letter
	Tags     []string `json:"tags,omitempty"`
	Key      string   `json:"key,omitempty"`
	Hidden   hidden   `json:"hidden,omitempty"`

	Headers map[string]string `json:"headers,omitempty"`
}

// hidden is why a message cannot be received before something is done; empty: it can.
type hidden string

const (
	prepared hidden = "prepared" // it has to be committed
	deleted  hidden = "deleted"  // its queue has to be rewound
	waiting  hidden = "waiting"  // the queue of its subscription has to be made
)

// lanes is how many moments a crowd is due at, a second apart.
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

// tasks are queues whose making, changing and deleting had begun when the program was killed: the controller knows of it, the queue's
// set does not, or has not said so.
type tasks struct {
	Made    []string `json:"made,omitempty"`
	Changed []string `json:"changed,omitempty"` // to a VisibilityTimeout of changedTo
	Deleted []string `json:"deleted,omitempty"`
	Open    int      `json:"open,omitempty"` // how many of them were not done
}

const changedTo = 77 // seconds

// answer is what the service said to a question.
type answer struct {
	Action string         `json:"action"`
	Params []client.Param `json:"params,omitempty"`
	Answer map[string]any `json:"answer"`
}

// survey asks for all settings and counters of all queues, topics and subscriptions. What a running program says of itself, or of the
// time, is left out.
func survey(ctx context.Context, t testing.TB, c *client.Client) (all []answer) {
	ask := func(action string, params ...client.Param) map[string]any {
		var out map[string]any
		require.NoError(t, c.Call(ctx, action, params, &out), "%s %v", action, params)
		for _, name := range []string{"requestId", "code", "message", "agents"} {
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
