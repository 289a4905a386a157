package console

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// Tests of a console without a node.

type oneKey api.AccessKey

func (k *oneKey) Key(id string) (*api.AccessKey, bool) { return (*api.AccessKey)(k), id == k.ID }

func (*oneKey) EndedSessions(string) api.EndedSessions { return api.EndedSessions{} }

func (*oneKey) EndSession(context.Context, string, api.ConsoleSession) error { return nil }

func TestSessionExpiresOvernight(t *testing.T) {
	key, evening := &api.AccessKey{ID: "id", Secret: "secret", Enabled: true}, time.Now()
	c := &Console{config: Config{Keys: (*oneKey)(key), SessionKeys: func() [][]byte { return nil }}}
	cookie := c.newSessionCookie(key, evening)
	valid := func(cookie string, now time.Time) bool {
		key, _ := c.verifySession(cookie, now)
		return key != nil
	}
	require.True(t, valid(cookie, evening.Add(11*time.Hour)))
	require.False(t, valid(cookie, evening.Add(12*time.Hour)))
	require.False(t, valid("9"+cookie, evening), "nobody makes a session longer")
	require.False(t, valid(cookie[:strings.LastIndex(cookie, ".")], evening), "the nonce is required")
}

// idleMonitor is a Monitor without alarms and samples.
type idleMonitor struct{}

func (idleMonitor) ActiveAlarms() []*api.Alarm                           { return nil }
func (idleMonitor) CurrentValue(api.Subject, api.Metric) (float64, bool) { return 0, false }
func (idleMonitor) IsDeadLetterQueue(api.QueueID) bool                   { return false }

// TestClusterWithoutAMajority checks that the cluster page still shows which nodes respond, and that it shows the progress of a
// replica move once there is a majority again.
func TestClusterWithoutAMajority(t *testing.T) {
	state := adminapi.State{Node: 1, Nodes: []adminapi.Node{{ID: 1}, {ID: 2}, {ID: 3}}, Sets: []adminapi.Set{{Voters: []api.NodeID{1, 2, 3}}}, Disk: adminapi.Disk{FullIn: new(int64(7200))}}
	answers := map[string]any{adminapi.GetState.Path: state, "/cluster/node/1" + adminapi.GetState.Path: state}
	key := &api.AccessKey{ID: "id", Secret: "secret", Enabled: true, Owner: api.Operators}
	c := New(Config{Path: "/", Monitor: idleMonitor{}, Keys: (*oneKey)(key), SessionKeys: func() [][]byte { return nil }, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Admin: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if answer, there := answers[r.URL.Path]; there {
				_, _ = w.Write(api.Payload(answer))
			} else {
				http.Error(w, "no <leader>", http.StatusServiceUnavailable)
			}
		})})
	page := func(path string) string {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil)
		r.AddCookie(&http.Cookie{Name: c.newPageRequest(w, r).cookieName(operatorCookie), Value: c.newSessionCookie(key, time.Now())})
		c.ServeHTTP(w, r)
		return w.Body.String()
	}
	require.Regexp(t, `(?s)no &lt;leader&gt;.*2 of 3 nodes are unreachable.*class="alarm critical".*full in 2 h`, page("/cluster"))
	require.Contains(t, page("/cluster/support"), "as=zip")

	answers[adminapi.ListNodes.Path] = adminapi.Nodes{
		Nodes: []adminapi.Member{{Node: 1, Draining: true, Sets: []api.SetID{1}}}, Changing: []adminapi.Move{{Set: 1, Bytes: 8, Copied: 2}},
	}
	answers[adminapi.GetEncryption.Path] = adminapi.EncryptionStatus{Key: "k", Plaintext: 4}
	answers[adminapi.GetLevels.Path] = adminapi.Levels{Level: api.FloorLevel, Next: api.FloorLevel + 1}
	require.Contains(t, page("/cluster/node/1"), `<progress max="8" value="2"`)
	require.Contains(t, page("/cluster/support"), "<button>Re-encrypt")
	require.Contains(t, page("/cluster/upgrade"), `<button class="main">Finalize the upgrade`)

	answers[adminapi.FinalizeUpgrade.Path] = adminapi.Levels{Level: api.FloorLevel + 1, Behind: []api.SetID{1}}
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/cluster/upgrade", nil)
	r.PostForm = url.Values{"confirm": {""}}
	r.Form = r.PostForm
	v := c.newPageRequest(w, r)
	v.operator = key
	require.ErrorContains(t, v.finalize(), "when they have a leader: 1")

	delete(answers, adminapi.FinalizeUpgrade.Path)
	v.showError(v.finalize())
	require.Equal(t, http.StatusBadGateway, w.Code, "a proxy would repeat a 503, although the change may have been made")
}

// staleKeys is a key on a node that can lose contact with the majority.
type staleKeys struct {
	*oneKey
	stale bool
}

func (k *staleKeys) Loaded() bool { return !k.stale }

func (k *staleKeys) Absent(string) bool { return false }

func TestMajorityIsLostWhileAFormActs(t *testing.T) {
	key := &api.AccessKey{ID: "id", Secret: "secret", Enabled: true, Owner: api.Operators}
	keys := &staleKeys{oneKey: (*oneKey)(key)}
	admin := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == adminapi.GetState.Path {
			_, _ = w.Write(api.Payload(adminapi.State{Node: 1, Nodes: []adminapi.Node{{ID: 1}, {ID: 2}, {ID: 3}}}))
			return
		}
		keys.stale = true
		http.Error(w, "no leader", http.StatusServiceUnavailable)
	}
	c := New(Config{
		Path: "/", Monitor: idleMonitor{}, Keys: keys, LastKnownKeys: keys.oneKey, Admin: http.HandlerFunc(admin),
		SessionKeys: func() [][]byte { return nil }, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/cluster/upgrade", nil)
	r.PostForm = url.Values{"confirm": {""}}
	name := c.newPageRequest(w, r).cookieName(operatorCookie)
	r.AddCookie(&http.Cookie{Name: name, Value: c.newSessionCookie(key, time.Now())})
	c.ServeHTTP(w, r)
	require.Equal(t, http.StatusBadGateway, w.Code)
	require.Regexp(t, `(?s)may or may not have taken effect.*o leader.*id="outage".*<table>`, w.Body.String())
}
