package cmqhttp

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/frontend"
)

// exhaust leaves no room in the pool until free is called.
func exhaust(pool *frontend.Pool) (free func()) {
	other := pool.Of("other")
	held := []frontend.Reservation{other.Await(1 << 20)}
	for !pool.Exceeded() {
		held = append(held, other.Count(64<<10))
	}
	return func() {
		for _, r := range held {
			r.Free()
		}
	}
}

func postOf(form, headers string) string {
	const format = "POST / HTTP/1.1\r\nHost: %s\r\n%sContent-Length: %d\r\n\r\n%s"
	return fmt.Sprintf(format, testHost, headers, len(form), form)
}

func signedPost(parameters ...string) string {
	return postOf(sign("POST", testHost, "/", fields(parameters...)).Encode(), "")
}

func TestBodyWithoutMemoryIsDiscardedAndItsConnectionContinues(t *testing.T) {
	t.Parallel()
	memory := frontend.NewMemory(0)
	r, address := serveRig(t, func(c *Config) { c.Memory = memory })
	defer exhaust(memory.Buffers)()
	c := dial(t, address)
	c.write(postOf("x="+strings.Repeat("x", 60_000), "User-Agent: SDK_GO_CMQ_1.0\r\n") + signedPost("Action=ListQueue"))
	_, _, answer := c.answer()
	require.Contains(t, fmt.Sprint(answer), "request_memory")
	require.Contains(t, fmt.Sprint(answer), "retryAfterMs")
	_, _, answer = c.answer()
	r.want(answer, noQueues)
}

func TestSendWaitsForMemoryWhileOtherRequestsPass(t *testing.T) {
	t.Parallel()
	memory := frontend.NewMemory(0)
	_, address := serveRig(t, func(c *Config) { c.Memory = memory })
	producer, consumer := dial(t, address), dial(t, address)
	consumer.write(signedPost("Action=CreateQueue", "queueName=jobs"))
	consumer.answer()
	free := exhaust(memory.Copies)
	producer.write(signedPost("Action=SendMessage", "queueName=jobs", "msgBody=waited"))
	consumer.write(signedPost("Action=ReceiveMessage", "queueName=jobs", "pollingWaitSeconds=0"))
	_, _, answer := consumer.answer()
	require.Contains(t, fmt.Sprint(answer), "(10200)")
	free()
	_, _, answer = producer.answer()
	require.Contains(t, fmt.Sprint(answer), "msgId")
}
