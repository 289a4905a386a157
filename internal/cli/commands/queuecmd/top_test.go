package queuecmd

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

var orders = &client.LoadList{Total: 7, Sum: client.Load{Active: 12}, Queues: []client.QueueLoad{
	{
		Name: "orders-of-the-day\x1b[2J", Known: true,
		Active: 12345, OldestAge: time.Hour, ArrivedPerSecond: 3.25, EmptyPerSecond: 1,
	},
	{Name: "b"},
}}

// visible returns the lines of a frame without terminal escape sequences.
func visible(frame string) []string {
	return strings.Split(regexp.MustCompile("\x1b\\[\\d?[HKJm]").ReplaceAllString(frame, ""), "\r\n")
}

func TestTopFitsTheScreen(t *testing.T) {
	top := &topScreen{o: client.LoadOptions{SortBy: client.ByEmpty}, latest: orders}
	require.Equal(t, []string{
		"00:00:00  queues 7  ready 12  in flight 0  delayed 0  in/s 0  deleted/s 0",
		"NAME                      READY  IN FLIGHT  DELAYED  DEAD-LETTERED  OLDEST  IN/S  RECEIVED/S  DELETED/S  WAIT  EMPTY/S",
		`orders-of-the-day\x1b[2J  12345          0        0              0    1h0m   3.2           0          0     -      1.0`,
		"b                             ?          ?        ?              ?       ?     ?           ?          ?     ?        ?",
		"q: quit; < and >: change the sort column",
	}, visible(top.frame(120, 24)))
	for width := range 120 {
		for _, line := range visible(top.frame(max(width, 20), 24)) {
			require.LessOrEqual(t, len([]rune(line)), max(width, 20))
		}
	}
	require.Equal(t, []string{"00:00:00  queues 7  ready 12  …", "NAME             READY  EMPTY/S", "orders-of-the-…  12345      1.0"},
		visible(top.frame(31, 4))[:3])
	top.lastErr = errors.New("refused\x1b[2J")
	require.Equal(t, `no answer since 00:00:00: refused\x1b[2J`, visible(top.frame(80, 24))[0])
}

// TestTopRefreshes checks that cmq top refreshes at every tick, sorts by key press, and quits on q even while a request is pending.
func TestTopRefreshes(t *testing.T) {
	asked := make(chan client.LoadOptions)
	answer := make(chan error)
	top := &topScreen{o: client.LoadOptions{SortBy: client.ByName}, fetch: func(ctx context.Context, o client.LoadOptions) (*client.LoadList, error) {
		asked <- o
		select {
		case err := <-answer:
			return orders, err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}}
	var screen strings.Builder
	keys, ticks, ended := make(chan byte), make(chan time.Time), make(chan error)
	go func() {
		ended <- top.run(t.Context(), &screen, func() (int, int) { return 80, 10 }, keys, ticks)
	}()
	require.Equal(t, client.LoadOptions{SortBy: "name", Limit: 7}, <-asked)
	for _, key := range []byte("\x1b[C") {
		keys <- key
	}
	answer <- nil
	require.Equal(t, "active", (<-asked).SortBy)
	answer <- errors.New("gone")
	ticks <- time.Time{}
	require.Equal(t, "active", (<-asked).SortBy)
	keys <- 'q'
	require.NoError(t, <-ended)
	require.Equal(t, 2, strings.Count(screen.String(), "\x1b[H"))
	require.Contains(t, screen.String(), "no answer since")

	go func() {
		top.latest = nil
		ended <- top.run(t.Context(), &screen, func() (int, int) { return 80, 10 }, keys, ticks)
	}()
	<-asked
	answer <- errors.New("nobody there")
	require.EqualError(t, <-ended, "nobody there")
}
