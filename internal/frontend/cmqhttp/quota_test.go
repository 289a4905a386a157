package cmqhttp

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/iam/quota"
)

func withQuotas(q api.AccountQuotas) func(*Config) {
	return func(c *Config) {
		c.Quotas = quota.NewLimiter(clock.Real())
		c.Quotas.Set(map[string]*api.AccountQuotas{"alice": &q})
	}
}

// A request beyond the account's rate is refused after a delay, and the error names the quota. Other accounts are not affected.
func TestRequestQuota(t *testing.T) {
	for name, c := range map[string]struct {
		quotas api.AccountQuotas
		text   string
	}{
		"account": {api.AccountQuotas{Requests: 20}, "(10250)qps throttling: the account's quota is 20 requests a second; try again in 50 ms"},
		"queue":   {api.AccountQuotas{QueueRequests: 20}, "(10250)qps throttling: the quota of a queue is 20 requests a second; try again in 50 ms"},
	} {
		r, address := serveRig(t, withQuotas(c.quotas))
		client := dial(t, address)
		ask := func() (string, time.Duration) {
			begun := time.Now()
			client.post("DeleteQueue", "queueName=q")
			_, _, body := client.answer()
			return body, time.Since(begun)
		}
		refused, served := 0, 0
		for refused < 3 {
			answer, took := ask()
			if !strings.Contains(answer, "10250") {
				served++
				continue
			}
			refused++
			require.Contains(t, answer, `"code":4420,"message":"`+c.text+`"`, name)
			require.GreaterOrEqual(t, took, 40*time.Millisecond)
		}
		require.GreaterOrEqual(t, served, 20, name)
		for range 50 {
			require.NotContains(t, r.do("ListQueue", "SecretId=AKIDbob"), "10250")
		}
	}
}

// The connections of an account count against its quota until they are closed.
func TestConnectionQuota(t *testing.T) {
	_, address := serveRig(t, withQuotas(api.AccountQuotas{Connections: 2}))
	ask := func(c *client) string {
		c.post("ListQueue")
		_, _, body := c.answer()
		return body
	}
	first := dial(t, address)
	require.Contains(t, ask(first), `"code":0`)
	require.Contains(t, ask(first), `"code":0`)
	require.Contains(t, ask(dial(t, address)), `"code":0`)
	third := dial(t, address)
	require.Contains(t, ask(third), "the account's quota is 2 connections")
	_, err := third.conn.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF, "the client cannot choose the refused connection again")
	first.conn.Close()
	isAccepted := func() bool { return strings.Contains(ask(dial(t, address)), `"code":0`) }
	require.Eventually(t, isAccepted, 10*time.Second, time.Millisecond)
}
