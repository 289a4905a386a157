package sqs

import (
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// startReceive sends a receive for the queue fifo in the background. The channel gets the body of the response, or the error.
func (r *rig) startReceive(members string, result chan<- string) {
	request := r.request("POST", "/", "ReceiveMessage", fmt.Sprintf(`{"QueueUrl":%q,%s}`, fifo, members))
	go func() {
		response, err := r.client.Do(request)
		if err != nil {
			result <- err.Error()
			return
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		result <- string(body)
	}()
}

func TestFIFOPollWakesWhenAGroupIsFreed(t *testing.T) {
	for name, c := range map[string]struct {
		free func(*rig, receivedMessage)
		want string
	}{
		"by a delete":            {func(r *rig, m receivedMessage) { r.remove(m) }, "a2"},
		"by a visibility of 0":   {func(r *rig, m receivedMessage) { r.hide(m, 0) }, "a1"},
		"by the end of the lock": {func(r *rig, _ receivedMessage) { r.pass(6) }, "a1"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFIFORig(t)
			r.fill("a1 a2")
			locked := r.take(1)[0]
			r.hide(locked, 5)
			r.fake.Waiting = make(chan api.ShardID, 1)
			result := make(chan string, 1)
			r.startReceive(`"WaitTimeSeconds":20`, result)
			<-r.fake.Waiting
			c.free(r, locked)
			require.Equal(t, c.want, bodies(parse[receiveResult](t, <-result).Messages))
		})
	}
}
