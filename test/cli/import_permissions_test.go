//go:build integration

package cli_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestImportDryRunChecksThePermissionsToSubscribe(t *testing.T) {
	t.Parallel()
	server := cmqtest.Start(t)
	s := inProcess(t, server)
	s.mustCall("sqs", "CreateQueue", "QueueName", "q")
	topic := s.mustCall("sns", "CreateTopic", "Name", "t")["TopicArn"]
	s.mustCall("sns", "Subscribe", "TopicArn", topic, "Protocol", "sqs", "Endpoint", queueARN("q"))
	s.cmq("account create shop")
	s.cmq("user create anna --account shop")
	s.cmq("user grant anna manager --account shop")
	var key struct{ SecretID, SecretKey string }
	require.NoError(t, json.Unmarshal([]byte(s.cmq("key create anna --account shop -o json")), &key))
	dryRun := "import sqs --all --dry-run --from " + server.Endpoint() + " --sns-from " + server.Endpoint() +
		" --secret-id " + key.SecretID + " --secret-key " + key.SecretKey
	s.cmq("%s", dryRun)

	policy := filepath.Join(t.TempDir(), "policy.json")
	const denial = `{"version": "2.0", "statement": [{"effect": "deny", "action": "cmqtopic:Subscribe", "resource": "*"}]}`
	require.NoError(t, os.WriteFile(policy, []byte(denial), 0o600))
	s.cmq("policy import denial %s --account shop", policy)
	s.cmq("policy attach denial anna --account shop")
	var out strings.Builder
	require.Equal(t, exit.Failure, s.execute(strings.Fields(dryRun), &out, &out), out.String())
	require.Contains(t, out.String(), "Subscribe")
}
