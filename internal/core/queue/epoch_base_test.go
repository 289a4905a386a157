package queue

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestRenumberingBeginsAtTheFirstDeadLetterAndKeepsTheOrder(t *testing.T) {
	const base, jobTarget = 1 << 40, 2
	s := New(0, api.ShardAttributes{DeadLetter: api.DeadLetterPolicy{Queue: 1}})
	s.Arrive(0, 7)
	s.main.addLive(0, 7)
	s.main.cursor = 7
	s.addToTransferList(transferRun{seq: 1, n: 3, to: jobTarget})
	s.addToTransferList(transferRun{seq: 4, n: 2, givenUp: true, why: "malformed"})
	s.addToTransferList(transferRun{seq: 6, n: 1, to: jobTarget})
	s.deadLetter(run{seq: 0, n: 1})

	s.AdvanceToEpochBase(base)
	s.RenumberDeadLetters()

	require.Equal(t, &transferList{n: 7, next: base + 4, runs: []transferRun{
		{number: 0, seq: 1, n: 3, to: jobTarget},
		{number: base, seq: 4, n: 2, givenUp: true, why: "malformed"},
		{number: base + 2, seq: 6, n: 1, to: jobTarget},
		{number: base + 3, seq: 0, n: 1},
	}}, s.transfers)
	s.Forget(base - 1) // the job's target has received higher numbers from the old site
	require.EqualValues(t, 4, s.TransferCount())
}
