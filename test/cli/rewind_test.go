//go:build integration

package cli_test

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/api"
)

func TestRewindPassesAStuckMessageAndCountsWhatItRestores(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	n.run("queue", "create", "q", "--rewind", "1h")
	n.run("send", "q", "stuck")
	n.run("receive", "q", "--visibility-timeout", "12h")
	n.Advance(2 * time.Hour)
	ids := strings.Fields(n.run("send", "q", "one", "two"))
	n.run("receive", "q", "--limit", "16", "--delete")

	require.JSONEq(t, `{"name":"q","id":"`+ids[1]+`","restored":1}`, n.run("queue", "rewind", "q", "--id", ids[1], "-o", "json"))
	for _, want := range []string{"messages restored: 1\n", "messages restored: 0; "} {
		_, out, errs := n.try("", "queue", "rewind", "q", "--to", n.Now().Add(-time.Minute).Format(time.RFC3339))
		require.Len(t, strings.Fields(out), 3, errs)
		require.Contains(t, errs, want)
	}
}

func TestRewindOfTheWholeWindowIsRepeatedIfASecondHasBegun(t *testing.T) {
	f, server := newFakeService(t)
	var starts []string
	f.intercept = func(form url.Values) object {
		if form.Get("Action") != "RewindQueue" {
			return nil
		}
		starts = append(starts, form.Get("startConsumeTime"))
		if len(starts) > 1 {
			return object{}
		}
		arrived := time.Now().Unix()
		assert.Eventually(t, func() bool { return time.Now().Unix() > arrived }, time.Minute, 20*time.Millisecond)
		return refuse(4000, 10680, api.ErrRewindTime.Text)
	}
	mustRun(t, server, "queue", "rewind", "q", "--to", "24h")
	require.Len(t, starts, 2)
	require.Less(t, starts[0], starts[1])
}
