package client

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// During an upgrade, an old node answers a dry run with success, and ignores the parameters that it does not know.
func TestSettingThatTheServerIgnoresIsAnError(t *testing.T) {
	for name, row := range map[string]struct {
		trial, want string
		actions     []string
	}{
		"all nodes are old": {`{"code":0}`, "nothing was changed", []string{"CheckCreateQueue"}},
		"one node is old":   {`{"code":0,"acceptedSettings":["tags"]}`, "only the other settings", []string{"CheckCreateQueue", "CreateQueue"}},
	} {
		actions := make(chan string, 2)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			response := `{"code":0}`
			if r.FormValue("Action") == "CheckCreateQueue" {
				response = row.trial
			}
			actions <- r.FormValue("Action")
			io.WriteString(w, response)
		}))
		c, err := New(server.URL, "id", "key")
		require.NoError(t, err)
		_, err = c.CreateQueue(t.Context(), "q", Settings{Tags: &Entries{Values: map[string]string{"a": "b"}}})
		require.ErrorContains(t, err, row.want, name)
		require.True(t, Unsupported(err), name)
		require.Len(t, actions, len(row.actions), name)
		for _, want := range row.actions {
			require.Equal(t, want, <-actions, name)
		}
		c.Close()
		server.Close()
	}
}

func TestAnotherServiceHasOnlyAdaptivePacing(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"code":0}`)
	}))
	defer server.Close()
	c, err := New(server.URL, "id", "key")
	require.NoError(t, err)
	defer c.Close()
	set := func(pacing string) error {
		return c.Topic("t").SetSubscription(t.Context(), "s", Subscription{Push: PushSettings{Pacing: &pacing}})
	}
	require.NoError(t, set(AdaptivePacing))
	require.True(t, Unsupported(set(FixedPacing)))
}

func TestNoJobStartsAtAServerWithoutDryRuns(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, "CheckStartJob", r.FormValue("Action"))
		io.WriteString(w, `{"code":4000,"message":"(10430)action name is not existed"}`)
	}))
	defer server.Close()
	c, err := New(server.URL, "id", "key")
	require.NoError(t, err)
	defer c.Close()
	_, err = c.Queue("q").DeleteMessages(t.Context(), JobOptions{Which: PeekOptions{IDs: "7,8", GroupID: new("a")}})
	require.True(t, Unsupported(err), "%v", err)
}
