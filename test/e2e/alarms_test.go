//go:build integration

package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
)

// alarmScene is a cluster, and the receiver of its webhook and heartbeat.
type alarmScene struct {
	*cluster.Cluster
	t   *testing.T
	dir string
	via *cluster.Node // the node to which commands are sent

	mu             sync.Mutex
	bodies         map[string]string   // by the notification's id
	notified       map[string][]string // statuses, by rule and subject
	beats, repeats int
}

func (s *alarmScene) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // its sender was killed
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.URL.Path == "/beat" {
		s.beats++
		return
	}
	var n struct {
		ID     string
		Alerts []struct {
			Status string
			Labels map[string]string
		}
	}
	assert.NoError(s.t, cmp.Or(client.VerifyPush(r.Header, body, time.Hour, "s3cret"), json.Unmarshal(body, &n)))
	if first, again := s.bodies[n.ID]; again {
		assert.Equal(s.t, first, string(body))
		s.repeats++
		return
	}
	s.bodies[n.ID] = string(body)
	for _, a := range n.Alerts {
		name := a.Labels["alertname"] + " " + a.Labels[a.Labels["scope"]]
		s.notified[name] = append(s.notified[name], a.Status)
	}
}

func (s *alarmScene) try(format string, args ...any) (string, error) {
	cmd := exec.CommandContext(s.t.Context(), binary, strings.Fields(fmt.Sprintf(format, args...))...)
	cmd.Dir = s.dir
	if s.via != nil {
		cmd.Env = []string{"CMQ_ADMIN=" + s.via.Admin, "CMQ_ENDPOINT=http://" + s.via.HTTP, "CMQ_SECRET_ID=" + cluster.SecretID, "CMQ_SECRET_KEY=" + cluster.SecretKey, "HOME=" + s.dir}
	}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (s *alarmScene) cmq(format string, args ...any) string {
	s.t.Helper()
	out, err := retryCommand("the queue already exists", func() (string, error) { return s.try(format, args...) })
	require.NoError(s.t, err)
	return out
}

func (s *alarmScene) until(what any, holds func() bool) {
	s.t.Helper()
	require.NoError(s.t, cluster.Eventually(5*time.Minute, func() error {
		if !holds() {
			return fmt.Errorf("still waiting for: %v", what)
		}
		return nil
	}))
}

func (s *alarmScene) await(status string, alarms ...string) {
	s.t.Helper()
	for _, name := range alarms {
		s.until(name+" "+status, func() bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return slices.Contains(s.notified[name], status)
		})
	}
}

// awaitHistory waits until the node's metrics history shows the message in the queue "slow" before the given time.
func (s *alarmScene) awaitHistory(before time.Time) {
	s.t.Helper()
	s.until("history", func() bool {
		out, _ := s.try("history queue slow --metric active --since 30m --until %d -o csv", before.Unix())
		return regexp.MustCompile(`,[1-9]\n`).MatchString(out) // a send that was repeated may be stored twice
	})
}

// removeAll runs the command remove for each id that the pattern finds in the output of the command list, until it finds none. A
// retried request may have created more than one object.
func (s *alarmScene) removeAll(list, pattern, remove string) {
	s.t.Helper()
	s.until(remove, func() bool {
		found := regexp.MustCompile(pattern).FindAllStringSubmatch(s.cmq("%s", list), -1)
		for _, match := range found {
			_, _ = s.try(remove, match[1]) // the next list shows whether it worked
		}
		return len(found) == 0
	})
}

// fillDisk writes 2 MiB a second until free is called, which removes the data.
func (s *alarmScene) fillDisk() (free func()) {
	f, err := os.Create(filepath.Join(s.dir, "ballast"))
	require.NoError(s.t, err)
	go func() {
		for range time.Tick(time.Second) {
			if _, err := f.Write(make([]byte, 2<<20)); err != nil {
				return
			}
		}
	}()
	s.t.Cleanup(func() { f.Close() })
	return func() { require.NoError(s.t, cmp.Or(f.Close(), os.Remove(f.Name()))) }
}

// Each built-in alarm fires once and clears once. In between the leader is killed and restarts with an empty disk; it must then have
// the earlier metrics history again.
//
// The soak test keeps the default rules, except for the one-hour threshold of old-messages. It needs a temporary directory that no
// other process fills. In the usual run the rules wait only seconds, and the two rules that take a minute to provoke are left out.
func TestBuiltInAlarms(t *testing.T) {
	t.Parallel()
	full := cluster.Size(t, "CMQ_E2E_ALARMS", 6) == 8
	s := &alarmScene{t: t, dir: t.TempDir(), bodies: map[string]string{}, notified: map[string][]string{}}
	receiver := httptest.NewServer(s)
	t.Cleanup(receiver.Close)
	s.cmq("cert ca")
	s.cmq("cert server localhost")
	s.Cluster = start(t, cluster.Options{Config: fmt.Sprintf(
		"monitor: {interval: 1s}\nstorage: {segment_bytes: 1MiB}\n"+
			"tls: {cert_file: %s/server.pem, key_file: %[1]s/server-key.pem, required: false}", s.dir)})
	s.via = s.Nodes[0]
	renew := func(days int) {
		s.cmq("cert server localhost --days %d", days)
		for _, n := range s.Nodes {
			if n.Pid() != 0 {
				s.Signal(n, syscall.SIGHUP)
			}
		}
	}
	s.cmq("alarm channel set ops webhook %s --signing-secret s3cret", receiver.URL)
	s.cmq("alarm channel set outside heartbeat %s/beat", receiver.URL)
	s.cmq("alarm rule set old-messages --match slow --above 1s")
	alarms := []string{"dead-letters dead", "old-messages slow", "undecided-transactions tx", "key-expiring 1", "certificate-expiring 1", "certificate-expiring 2", "certificate-expiring 3"}
	freeDisk := func() {}
	if full {
		s.cmq("queue create short --retention 4m")
		s.cmq("send short x")
		alarms, freeDisk = append(alarms, "messages-expiring short", "disk-filling 1", "disk-filling 2", "disk-filling 3"), s.fillDisk()
	} else {
		for _, rule := range []string{"dead-letters", "old-messages", "undecided-transactions", "certificate-expiring", "disk-filling --disabled", "replica-missing --disabled"} {
			s.cmq("alarm rule set %s --for 0s --clear-for 3s", rule)
		}
	}

	for _, line := range []string{
		"queue create slow", "send slow x", "queue create dead", "queue create work --dead-letter dead --max-receives 1 --visibility-timeout 1s", "send work x",
		"queue create tx --transactional --first-query 1s --max-queries 1",
	} {
		s.cmq("%s", line)
	}
	sdk, tx := s.SDK(false), s.SDK(true).Queue("tx")
	s.until("a dead letter", func() bool {
		_, _ = sdk.Queue("work").Receive(t.Context(), 0) // the message becomes a dead letter even if the response is lost
		dead, err := sdk.Queue("dead").Attributes(t.Context())
		return err == nil && dead.ActiveMsgNum > 0
	})
	_, err := cluster.RetryValue(func() (string, error) { return tx.SendPrepared(t.Context(), "x", 0) })
	require.NoError(t, err)
	s.cmq("key create --expires 3d")
	s.cmq("alarm rule set certificate-expiring --below 100d")
	renew(90)
	s.await("firing", alarms...)
	for _, s.via = range s.Nodes {
		s.awaitHistory(time.Now().Add(time.Hour))
	}

	leader, killed := s.Leader(0), time.Now()
	s.Kill(leader)
	s.via, alarms = s.Nodes[leader.ID%3], append(alarms, fmt.Sprint("replica-missing ", leader.ID))
	if !full { // with a shorter wait, the rule would fire for any node that a busy machine delays
		s.cmq("alarm rule set replica-missing --disabled=false --match %d", leader.ID)
	}
	s.await("firing", alarms...)
	s.until("the alarms in cmq cluster status", func() bool {
		status, _ := s.try("cluster status")
		return strings.Contains(status, "alarm certificate-expiring (warning): 3 firing")
	})
	list, _ := s.try("alarm list")
	t.Logf("node %d led set 0 and was killed:\n%s", leader.ID, list)

	s.cmq("queue clear slow --yes")
	s.cmq("queue clear dead --yes")
	s.removeAll("queue undecided tx -o json", `"msgId": ?"(\d+)"`, "queue decide tx rollback %s")
	s.removeAll("key list", `(AKID\w{8,})`, "key delete %s --yes") // the cluster's own key has a shorter id
	freeDisk()
	if full {
		s.cmq("queue clear short --yes")
	}
	renew(365)
	require.NoError(t, os.RemoveAll(leader.Dir))
	s.Start(leader)
	s.await("resolved", alarms...)
	s.via = leader
	s.awaitHistory(killed.Truncate(10 * time.Second))

	s.mu.Lock()
	defer s.mu.Unlock()
	require.ElementsMatch(t, alarms, slices.Collect(maps.Keys(s.notified)))
	if !full {
		alarms = alarms[:len(alarms)-1] // a busy machine may also delay the restarted node
	}
	for _, name := range alarms {
		require.Equal(t, []string{"firing", "resolved"}, s.notified[name], name)
		t.Logf("%-26s %v", name, s.notified[name])
	}
	require.Positive(t, s.beats)
	t.Logf("%d notifications, %d repeated, %d heartbeats; node %d has its history again", len(s.bodies), s.repeats, s.beats, leader.ID)
}
