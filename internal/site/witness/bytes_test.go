package witness

import (
	"testing"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/test/golden"
)

func TestBytes(t *testing.T) {
	forced := &cmq.Switch{Order: 1, To: 2, Forced: true, Only: []cmq.QueueID{3}, Began: 4, Heard: 5, Ended: 6, Why: "w"}
	golden.Bytes(t, "question to a witness", 1, cmq.Payload(Question{Pair: "p", Site: 7, Enrol: true, Revision: 8, Alone: true, Heeded: 9, Force: forced}))
	golden.Bytes(t, "answer of a witness", 1, cmq.Payload(Answer{Refusal: "r", Own: 7, Forced: forced, Alone: true, Silent: 8}))
	s := State{Pair: "p"}
	s.Sites[2] = Site{Forced: forced, Alone: true}
	golden.Bytes(t, "state of a witness", 1, cmq.Payload(s))
}
