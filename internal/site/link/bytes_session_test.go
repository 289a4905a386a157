package link

import (
	"testing"

	"github.com/opencmq/cmq/test/golden"
)

func TestBytesOfSession(t *testing.T) {
	golden.Bytes(t, "hello to the other site", 1, hello{session: 1, way: 2, strand: 3}.encode())
	var numbers []byte
	for _, s := range []Service{Gate, Requests, Facts, Changes, Leases, Switches, Lists, Status, Pairs, Joins} {
		numbers = append(numbers, byte(s))
	}
	golden.Bytes(t, "services and flags of frames to the other site", 1, append(numbers, flagMore, flagCompressed))
}
