package cmqhttp

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// logLines passes each line of a log to the test.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func TestOldestLongPollMakesRoomForANewConnection(t *testing.T) {
	log := make(logLines, 10)
	r, address := serveRig(t, func(c *Config) {
		c.MaxConns = 3
		c.Logger = slog.New(slog.NewTextHandler(log, nil))
	})
	r.fake.Waiting = make(chan api.ShardID, 1)
	r.ok("CreateQueue", "queueName=q")
	var polls []*client
	for range 3 {
		c := dial(t, address)
		c.post("ReceiveMessage", "queueName=q", "pollingWaitSeconds=30")
		<-r.fake.Waiting
		polls = append(polls, c)
	}

	// The first new connection has not authenticated when the second arrives, and must not be evicted for it.
	first, second := dial(t, address), dial(t, address)
	for _, evicted := range polls[:2] {
		_, header, body := evicted.answer()
		r.want(body, refusal("7000", "(10200)no message"))
		require.Equal(t, "close", header.Get("Connection"))
		evicted.closed()
	}
	for _, c := range []*client{first, second} {
		c.post("SendMessage", "queueName=q", "msgBody=x")
		_, _, body := c.answer()
		require.Contains(t, body, `"code":0`)
	}
	_, header, body := polls[2].answer()
	require.Contains(t, body, `"msgBody":"x"`)
	require.Empty(t, header.Get("Connection"))

	dial(t, address).closed() // a connection whose poll has ended is not evicted
	require.Len(t, log, 1)
	require.Contains(t, <-log, "port=http max_connections=3")
}
