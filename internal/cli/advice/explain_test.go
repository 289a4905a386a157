package advice

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
)

func TestLostSetIsNamedAndNotCalledThrottling(t *testing.T) {
	lost := (&api.LostSet{Set: 3, Nodes: []api.NodeID{4, 5}}).Refusal()
	refusal := &client.Error{Code: lost.Code, Module: lost.Module, Reason: lost.Reason, Message: lost.Text}
	for _, err := range []error{refusal, &client.TransportError{Err: refusal}} {
		problem, do := new(Command).Explain(err)
		require.Contains(t, problem, "replica set 3 has lost its majority, and waits for nodes 4, 5")
		require.Equal(t, lostSetAdvice, do)
	}
}

func TestAdviceNamesOnlyTheLimitThatIsReached(t *testing.T) {
	adviceFor := func(e *api.Error) string {
		_, do := new(Command).Explain(&client.Error{Code: e.Code, Module: e.Module, Reason: e.Reason, Message: e.Text})
		return do
	}
	ofAccount := adviceFor(api.ErrHeapFull.Because("the account's quota is %d messages", 5))
	require.NotContains(t, ofAccount, "cmq queue set")
	require.Contains(t, ofAccount, "cmq queue list")

	ofQueue := adviceFor(api.ErrHeapFull)
	require.Contains(t, ofQueue, "cmq queue set NAME --max-messages N")
	require.NotContains(t, ofQueue, "cmq account limit")
}
