//go:build integration

package cli_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// At a Tab key, the shell passes the words of the line. The last word is incomplete.
func TestCompletion(t *testing.T) {
	f, url := newFakeService(t)
	for _, name := range []string{"orders", "old", "mail"} {
		call(t, url, "", "queue", "create", name)
	}
	config := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(config, "cmq"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(config, "cmq", "contexts.json"), []byte(`{"contexts":{"here":{},"there":{}}}`), 0o600))
	f.lists = map[string]object{
		"ListTopic":               {"totalCount": 1, "topicList": []object{{"topicName": "news"}}},
		"ListSubscriptionByTopic": {"totalCount": 2, "subscriptionList": []object{{"subscriptionName": "desk"}, {"subscriptionName": "wire"}}},
	}
	for line, want := range map[string]string{
		"send ":                      "mail old orders",
		"send o":                     "old orders",
		"send orders ":               "",
		"receive mail ":              "",
		"queue delete m":             "mail",
		"queue create ":              "",
		"queue decide orders ":       "commit rollback",
		"queue decide orders c":      "commit",
		"queue set x --dead-letter ": "mail old orders",
		"topic publish ":             "news",
		"subscription create n":      "news",
		"subscription create news ":  "",
		"subscription show news w":   "wire",
		"context use ":               "here there",
		"send --context t":           "there",
		"send x --encoding g":        "gb18030 gbk",
		"queue list -o ":             "json table",
		"topic create t --filter ":   "keys tags",
		"bench --mode ":              "both receive send",
		"sim --mode ":                "liveness safety",
		"server --log-level ":        "debug error info warn",
		"send x --delay ":            "",
		"queue rew":                  "rewind",
	} {
		var out strings.Builder
		a := &app.App{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &strings.Builder{}, WaitTimeout: time.Minute,
			Environ: []string{"XDG_CONFIG_HOME=" + config, "CMQ_ENDPOINT=" + url, "CMQ_SECRET_ID=AKIDa", "CMQ_SECRET_KEY=b"}}
		require.Equal(t, exit.OK, cli.Run(t.Context(), a, cli.StartNode, append([]string{"__completeNoDesc"}, strings.Split(line, " ")...)), line)
		got := strings.Fields(out.String())
		require.Equal(t, ":4", got[len(got)-1], "no names of files: %s", line)
		require.ElementsMatch(t, strings.Fields(want), got[:len(got)-1], line)
	}
	_, out, _ := call(t, url, "", "__completeNoDesc", "send", "x", "--file", "")
	require.Equal(t, ":0\n", out, "shells know files")
}

// If the service hangs, is unreachable or is not configured, completion gives up and prints no error.
func TestCompletionWithoutService(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	hangs := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-release }))
	defer hangs.Close()
	defer close(release)
	for _, endpoint := range []string{hangs.URL, "http://127.0.0.1:1", "tcp://127.0.0.1:1", "", "nonsense"} {
		code, out, errs := call(t, endpoint, "", "__completeNoDesc", "send", "")
		require.Equal(t, exit.OK, code)
		require.Equal(t, ":4\n", out)
		require.NotContains(t, errs, "cmq:")
	}
}
