package route

import (
	"testing"

	"github.com/opencmq/cmq/test/golden"
)

func TestBytesOfRelay(t *testing.T) {
	golden.Bytes(t, "relayed request", 1, encodeRelayed(2, []byte{3, 4}))
}
