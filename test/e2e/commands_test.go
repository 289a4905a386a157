//go:build integration

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/cluster"
)

// TestCommandsSurviveMishaps runs the commands that change accounts, alarms, placement and nodes twice at once, interrupts them, and kills the
// node that they talk to, while clients send and receive. No message may be lost, and every set must keep three replicas.
func TestCommandsSurviveMishaps(t *testing.T) {
	forEachMishap(t, func(t *testing.T, m mishap) {
		c := start(t, cluster.Options{Config: "monitor: {interval: 1s}\ncluster.spread: off"})
		s := &commandScene{t: t, c: c, mishap: m, ledgers: map[string]*cluster.Ledger{}}
		load := c.Load(t.Context(), "busy", s.queueWithMessages("busy"), cluster.LoadOptions{Senders: 1, Receivers: 1, Every: 200 * time.Millisecond, Size: 64})
		defer load.Stop()

		s.run(slices.Concat(s.accessChanges(), s.alarmChanges())...)
		s.run(s.placementChanges()...)
		s.changeNodes()

		load.Stop()
		for name, ledger := range s.ledgers {
			require.NoError(t, c.Drain(t.Context(), name, ledger, time.Minute), name)
			require.Empty(t, ledger.Wrong(), name)
		}
	})
}

type commandScene struct {
	mishapScene
	ledgers map[string]*cluster.Ledger // by queue
}

func (s *commandScene) queueWithMessages(name string) *cluster.Ledger {
	s.c.CreateQueue(s.t.Context(), name)
	ledger, attempt := cluster.NewLedger(), 0
	require.NoError(s.t, cluster.Retry(func() error {
		attempt++
		return ledger.Send(s.t.Context(), s.c.Client(1, true).Queue(name), []string{fmt.Sprint("a", attempt), fmt.Sprint("b", attempt)}, 64)
	}))
	s.ledgers[name] = ledger
	return ledger
}

// field is the value of the first field of this name in JSON without white space.
func (s *commandScene) field(json, name string) string {
	match := regexp.MustCompile(`"` + name + `":"?([^",}]+)`).FindStringSubmatch(json)
	require.NotNil(s.t, match, "no %s in %s", name, json)
	return match[1]
}

func (s *commandScene) accessChanges() (changes []change) {
	policy := filepath.Join(s.t.TempDir(), "policy.json")
	require.NoError(s.t, os.WriteFile(policy, []byte(`{"version":"2.0","statement":[{"effect":"allow","action":"cmqqueue:SendMessage","resource":"*"}]}`), 0o600))
	for _, name := range []string{"on", "off", "gone"} {
		s.prepare("account create account-%s", name)
		s.prepare("user create user-%s", name)
		s.prepare("policy import policy-%s %s", name, policy)
	}
	keyOn, keyOff := s.field(s.prepare("key create user-on"), "secretId"), s.field(s.prepare("key create user-off"), "secretId")
	keyGone := s.field(s.prepare("key create"), "secretId")
	s.prepare("user create keyless")
	s.queueWithMessages("shared")
	for _, line := range []string{
		"account disable account-on", "user disable user-on", "key disable " + keyOn, "user grant user-off viewer", "policy attach policy-off user-off",
		"share add busy --with account-off viewer",
	} {
		s.prepare("%s", line)
	}
	keyState := func(user string, enabled bool) func() error {
		return s.shows("user show "+user, fmt.Sprintf(`"operator":false,"enabled":%t`, enabled))
	}
	return []change{
		{"account create account-new", s.shows("account list", "account-new")},
		{"account enable account-on", s.shows("account show account-on", `"enabled":true,"queues"`)},
		{"account disable account-off", s.shows("account show account-off", `"enabled":false,"queues"`)},
		{"account limit account-on --max-queues 7", s.shows("account show account-on", `"maxQueues":7`)},
		{"account delete account-gone --yes", s.omits("account list", "account-gone")},
		{"audit messages on --account account-on", s.shows("account show account-on", `"auditsMessages":true`)},
		{"user create user-new", s.shows("user list", "user-new")},
		{"user enable user-on", s.shows("user show user-on", `"enabled":true,"policies"`)},
		{"user disable user-off", s.shows("user show user-off", `"enabled":false,"policies"`)},
		{"user grant user-on consumer", s.shows("user show user-on", `"policy":"consumer"`)},
		{"user revoke user-off viewer", s.omits("user show user-off", `"policy":"viewer"`)},
		{"user delete user-gone --yes", s.omits("user list", "user-gone")},
		{"key create keyless", s.shows("user show keyless", "secretId")},
		{"key enable " + keyOn, keyState("user-on", true)},
		{"key disable " + keyOff, keyState("user-off", false)},
		{"key delete --yes " + keyGone, s.omits("key list", keyGone)},
		{"policy import policy-new " + policy, s.shows("policy list", "policy-new")},
		{"policy attach policy-on user-on", s.shows("user show user-on", "policy-on")},
		{"policy detach policy-off user-off", s.omits("user show user-off", "policy-off")},
		{"policy delete policy-gone", s.omits("policy list", "policy-gone")},
		{"share add shared --with account-on viewer", s.shows("share list", `"shared"`)},
		{"share remove busy --with account-off", s.omits("share list", `"busy"`)},
	}
}

func (s *commandScene) alarmChanges() []change {
	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	s.t.Cleanup(hook.Close)
	s.queueWithMessages("watched")
	s.prepare("alarm rule set backlog --metric active --above 0 --match watched")
	s.prepare("alarm rule set rule-gone --metric active --above 1000000")
	s.prepare("alarm channel set channel-gone webhook %s", hook.URL)
	silence := s.field(s.prepare("alarm silence --rule rule-gone --comment silence-gone"), "id")
	var firing string
	require.NoError(s.t, cluster.Eventually(time.Minute, func() error {
		out, err := s.ask("alarm list")
		if match := regexp.MustCompile(`"id":(\d+),"rule":"backlog"`).FindStringSubmatch(out); match != nil {
			firing = match[1]
			return nil
		}
		return fmt.Errorf("the alarm does not fire: %v %s", err, out)
	}))
	return []change{
		{"alarm rule set rule-new --metric active --above 1000000", s.shows("alarm rule list", "rule-new")},
		{"alarm rule delete rule-gone", s.omits("alarm rule list", "rule-gone")},
		{"alarm channel set channel-new webhook " + hook.URL, s.shows("alarm channel list", "channel-new")},
		{"alarm channel delete channel-gone", s.omits("alarm channel list", "channel-gone")},
		{"alarm silence --match nothing --comment silence-new", s.shows("alarm silences", "silence-new")},
		{"alarm unsilence " + silence, s.omits("alarm silences", `"id":`+silence+",")},
		{"alarm ack --comment handled " + firing, s.shows("alarm list", "handled")},
	}
}

// activeOn returns a check for change.done: exactly these sets accept new messages of the queue or topic, and no move is in
// progress.
func (s *commandScene) activeOn(kind, name string, sets ...api.SetID) func() error {
	return func() error {
		out, err := s.ask(kind + " shards " + name)
		var layout adminapi.Layout
		if err != nil || json.Unmarshal([]byte(out), &layout) != nil {
			return fmt.Errorf("%v: %s", err, out)
		}
		var active []api.SetID
		for _, shard := range layout.Shards {
			if !shard.Sealed {
				active = append(active, shard.Set)
			}
		}
		slices.Sort(active)
		if !slices.Equal(active, sets) {
			return fmt.Errorf("%s %s is active on sets %v, not on %v", kind, name, active, sets)
		}
		return nil
	}
}

func (s *commandScene) placementChanges() []change {
	for _, name := range []string{"copied", "sealed", "split", "merged", "pinned", "unpinned"} {
		s.queueWithMessages(name)
		s.prepare("queue move %s --to 1 --copy", name)
	}
	for _, name := range []string{"moved-topic", "pinned-topic", "unpinned-topic"} {
		s.c.CreateTopic(s.t.Context(), name)
		s.prepare("topic move %s --to 1", name)
	}
	s.prepare("queue split merged --to 1,2")
	s.prepare("queue pin unpinned")
	s.prepare("topic pin unpinned-topic")
	// The subscription's endpoint is a queue that gets no messages; it makes the topic's move carry more than an empty shard.
	require.NoError(s.t, cluster.Subscribe(s.t.Context(), s.c.SDK(false).Topic("moved-topic"), "sub", client.Subscription{Protocol: client.ToQueue, Endpoint: "pinned"}))
	return []change{
		{"queue move copied --to 2 --copy", s.activeOn("queue", "copied", 2)},
		{"queue move sealed --to 3 --seal", s.activeOn("queue", "sealed", 3)},
		{"queue split split --to 2,3", s.activeOn("queue", "split", 2, 3)},
		{"queue merge merged --to 2", s.activeOn("queue", "merged", 2)},
		{"queue pin pinned", s.shows("queue shards pinned", `"pinned":true`)},
		{"queue unpin unpinned", s.shows("queue shards unpinned", `"pinned":false`)},
		{"topic move moved-topic --to 3", s.activeOn("topic", "moved-topic", 3)},
		{"topic pin pinned-topic", s.shows("topic shards pinned-topic", `"pinned":true`)},
		{"topic unpin unpinned-topic", s.shows("topic shards unpinned-topic", `"pinned":false`)},
	}
}

// nodeIs returns a check for change.done: want accepts the node, and every set has at least three replicas. want gets nil for a node
// that is not in the cluster.
func (s *commandScene) nodeIs(id api.NodeID, want func(*adminapi.Member) bool) func() error {
	return func() error {
		out, err := s.ask("node list")
		var nodes []adminapi.Member
		if err != nil || json.Unmarshal([]byte(out), &nodes) != nil {
			return fmt.Errorf("%v: %s", err, out)
		}
		var found *adminapi.Member
		replicas := map[api.SetID]int{}
		for _, n := range nodes {
			for _, set := range n.Sets {
				replicas[set]++
			}
			if n.Node == id {
				found = &n
			}
		}
		for set, count := range replicas {
			if count < 3 {
				s.t.Errorf("set %d has %d replicas", set, count)
			}
		}
		if !want(found) {
			return fmt.Errorf("node %d is not as wanted: %s", id, out)
		}
		return nil
	}
}

func (s *commandScene) changeNodes() {
	removed := func(n *adminapi.Member) bool { return n == nil }
	draining := func(n *adminapi.Member) bool { return n != nil && n.Draining }
	inUse := func(n *adminapi.Member) bool { return n != nil && !n.Draining }

	// A node that the cluster expects is not listed, but the next node gets a higher number.
	s.run(change{"node add 127.0.0.1:9", func() error {
		var nodes adminapi.Nodes
		if err := (operator{s.c}).askUntilOK(adminapi.ListNodes.Path, nil, &nodes); err != nil || nodes.Next <= 4 {
			return fmt.Errorf("no number is reserved: %v", err)
		}
		return nil
	}})
	s.join()
	s.run(change{"node drain 3", s.nodeIs(3, draining)})
	s.run(change{"node keep 3", s.nodeIs(3, inUse)})
	s.run(change{"node replace 3 4", s.nodeIs(3, removed)})
	s.c.Kill(s.c.Nodes[2])

	s.join()
	s.prepare("node drain 5")
	s.prepare("node status --wait")
	s.run(change{"node remove 5", s.nodeIs(5, removed)})
	s.c.Kill(s.c.Nodes[4])
	s.prepare("node status --replicas 3")
}

// join starts a new node, and waits until it can take replicas.
func (s *commandScene) join() {
	n := s.c.Join()
	require.NoError(s.t, cluster.Eventually(time.Minute, s.nodeIs(api.NodeID(n.ID), func(n *adminapi.Member) bool { return n != nil && n.Answers && n.Room > 0 })))
}
