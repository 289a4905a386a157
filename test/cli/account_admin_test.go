//go:build integration

package cli_test

import (
	"bytes"
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// TestAccountAdministratorCommands runs the commands of a team, with only an endpoint and an access key in the environment.
func TestAccountAdministratorCommands(t *testing.T) {
	t.Parallel()
	withDev(t, filepath.Join(t.TempDir(), "d"), func(p servercmd.NodeAddrs, _ *devRun) {
		as := func(environ ...string) func(code int, line string, want ...string) string {
			return func(code int, line string, want ...string) string {
				t.Helper()
				var out, errs bytes.Buffer
				a := &app.App{Stdout: &out, Stderr: &errs, Environ: environ, AdminAddr: p.Admin}
				require.Equal(t, code, cli.Run(t.Context(), a, cli.StartNode, strings.Fields(line)), "%s: %s", line, &errs)
				for _, text := range want {
					require.Contains(t, strings.Join(strings.Fields(out.String()+errs.String()), " "), text, line)
				}
				return out.String()
			}
		}
		withKey := func(printed string) func(int, string, ...string) string {
			var k printedKey
			require.NoError(t, json.Unmarshal([]byte(printed), &k))
			return as("CMQ_ENDPOINT=http://"+p.HTTP, "CMQ_SECRET_ID="+k.SecretID, "CMQ_SECRET_KEY="+k.SecretKey)
		}
		operator := as("CMQ_ADMIN=" + p.Admin)
		newTeam := func(name string) (number string, root, admin func(int, string, ...string) string) {
			printed := operator(exit.OK, "account create "+name+" -o json")
			var account struct{ ID string }
			require.NoError(t, json.Unmarshal([]byte(printed), &account))
			operator(exit.OK, "user create lead --account "+name)
			operator(exit.OK, "user grant lead account-admin --account "+name)
			return account.ID, withKey(printed), withKey(operator(exit.OK, "key create lead -o json --account "+name))
		}
		paymentsNumber, root, payments := newTeam("payments")
		partnerNumber, _, partner := newTeam("partner")

		payments(exit.OK, "queue create orders")
		payments(exit.OK, "send orders x")
		payments(exit.OK, "queue set orders --retention 1m")
		payments(exit.OK, "user create anna")
		payments(exit.OK, "user grant anna manager --queue sandbox")
		anna := withKey(payments(exit.OK, "key create anna -o json"))
		anna(exit.Failure, "access explain SendMessage orders", "no user anna of account payments")
		anna(exit.OK, "access explain SendMessage sandbox", "policy manager allows it")
		anna(exit.Failure, "user list --endpoint http://"+p.HTTP, "not an administrator")
		root(exit.OK, "account list", "partner") // the key does not belong to an administrator, so the command runs as the local operator
		require.NotContains(t, payments(exit.OK, "account list", "payments"), "partner")
		payments(exit.Failure, "key create --operator", "only the cluster's operators")
		payments(exit.OK, "account show payments", "user anna")
		payments(exit.OK, "alarm rule set deep --metric active --above 10", "deep queue of account payments")
		operator(exit.OK, "alarm rule list --owner payments", "deep")
		require.NotContains(t, operator(exit.OK, "alarm rule list"), "deep")

		payments(exit.OK, "share add orders producer --with "+partnerNumber, "cmq share accept orders --from "+paymentsNumber)
		partner(exit.OK, "share list", "payments ("+paymentsNumber+")", "(not accepted)")
		partner(exit.OK, "share accept orders --as incoming --from "+paymentsNumber)
		partner(exit.OK, "queue list", "incoming 1", "(shared by payments)")
		sent := strings.TrimSpace(partner(exit.OK, "send incoming x"))
		payments(exit.OK, "trace -o json "+sent, `"accountName": "partner"`)
		require.NotContains(t, partner(exit.OK, "export"), "incoming")

		payments(exit.OK, "user delete anna --yes")
		payments(exit.OK, "audit list", "payments/lead", "DeleteUser user anna", "preset: manager; queues: sandbox")
		payments(exit.OK, "audit list --queue orders --search retention --limit 1", "SetQueueAttributes queue payments/orders retentionSeconds: 345600 -> 60")
		require.NotContains(t, payments(exit.OK, "audit export", `"targetUser":"anna"`), "partner")
		operator(exit.OK, "audit export", `"targetUser":"anna"`, `{"field":"queues","new":"sandbox"}`, `{"field":"retentionSeconds","old":"345600","new":"60"}`)
		operator(exit.OK, "usage --by account -o csv", "ACCOUNT NAME", ",payments")
		payments(exit.OK, "usage", "payments queue orders")
	})
}
