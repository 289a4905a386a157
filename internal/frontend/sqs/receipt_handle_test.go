package sqs

import (
	"encoding/base64"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/test/support/awsclient"
)

// withHyphens returns a handle in the form that is accepted, but no longer issued.
func withHyphens(h receiptHandle) string {
	f := codec.Writer([]byte{receiptVersion})
	h.fields(&f)
	return base64.RawURLEncoding.EncodeToString(codec.AppendChecksum(f.Out, 0))
}

func TestBothFormsOfAHandleAreValid(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		h := receiptHandle{queue: 1, handle: api.Handle(random.Int64()), received: random.Int64()}
		escaped := h.text()
		require.NotContains(t, escaped, "-")
		for _, text := range []string{withHyphens(h), escaped} {
			decoded, valid := decodeReceiptHandle(text)
			require.True(t, valid, text)
			require.Equal(t, h, decoded)
		}
	}
}

func TestHandlesHaveNoHyphensButOldOnesDelete(t *testing.T) {
	const all = `"AttributeNames":["All"],"MessageAttributeNames":["All"],"MessageSystemAttributeNames":["All"]`
	r, hyphens := newRig(t), false
	for i := range 120 {
		r.clock.Advance(time.Second)
		r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"x"}`)
		request := r.request("POST", "/", "ReceiveMessage", `{"QueueUrl":"q",`+all+"}")
		request.Header.Set("User-Agent", "Go-http-client/1.1")
		_, body := r.send(request)
		handle := parse[receiveResult](t, body).Messages[0].ReceiptHandle
		require.Regexp(t, `^\w+$`, handle)
		if i%2 == 0 {
			decoded, _ := decodeReceiptHandle(handle)
			handle = withHyphens(decoded)
			hyphens = hyphens || strings.Contains(handle, "-")
		}
		r.ok("DeleteMessage", `{"QueueUrl":"q","ReceiptHandle":%q}`, handle)
	}
	require.True(t, hyphens)
	require.Equal(t, "0 0 0", r.aws().Counts("q"))
}

// A message that was received below level 3 may still be locked when the cluster has been upgraded.
func TestHandleWithoutAReceiptDeletesOnce(t *testing.T) {
	r := newRig(t)
	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"x"}`)
	h, _ := decodeReceiptHandle(r.receive("q")[0].ReceiptHandle)
	h.receipt = api.Receipt{}
	r.ok("DeleteMessage", awsclient.DeleteOne, "q", withHyphens(h))
	r.fails("404 ReceiptHandleIsInvalid", "DeleteMessage", awsclient.DeleteOne, "q", withHyphens(h))
	require.Equal(t, "0 0 0", r.aws().Counts("q"))
}
