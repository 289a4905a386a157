package command

import (
	"fmt"
	"testing"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/test/golden"
)

func TestBytes(t *testing.T) {
	for _, op := range everyOp() {
		for level := cmq.FirstLevel; level <= cmq.NewestLevel; level++ {
			b := NewBuilder()
			b.Reset(Header{Level: level, Proposer: 31, Number: 32})
			b.Add(op)
			golden.Bytes(t, fmt.Sprintf("batch with an operation of kind %d", op.Number()), version+level, b.Finish(33))
		}
	}
}
