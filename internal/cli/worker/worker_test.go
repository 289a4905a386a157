package worker

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/delivery/pacing"
)

func TestEachHeaderGetsAVariable(t *testing.T) {
	c, err := client.New("http://127.0.0.1:1", "AKIDa", "b")
	require.NoError(t, err)
	defer c.Close()
	list := (&Worker{q: c.Queue("q")}).messageEnv(&client.Message{Headers: `{"a_b":"3","A.b":"2","a-b":"1","a_b_2":"4","c":""}`})
	require.Subset(t, list, []string{"CMQ_HEADER_A_B=1", "CMQ_HEADER_A_B_3=2", "CMQ_HEADER_A_B_4=3", "CMQ_HEADER_A_B_2=4", "CMQ_HEADER_C="})
}

func TestProcessThatDoesNotStartCostsAReceiveOnlyIfItsMessageIsTheCause(t *testing.T) {
	for variable, want := range map[string]pacing.Result{"A=b": pacing.Unreached, "A=\x00": pacing.Failed} {
		cmd := &exec.Cmd{Path: filepath.Join(t.TempDir(), "missing"), Env: []string{variable}}
		require.Equal(t, want, resultOfCommand(cmd, -1, cmd.Run()))
	}
}
