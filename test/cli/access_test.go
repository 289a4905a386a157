//go:build integration

package cli_test

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// TestAccountsUsersAndPolicies goes from creating an account to explaining why one of its users is denied an action.
func TestAccountsUsersAndPolicies(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name, text string) string {
		file := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		return file
	}
	night := write("night.json", `{"version":"2.0","statement":[
		{"effect":"allow","action":"cmqqueue:*","resource":"qcs::cmqqueue:gz::queueName/uin/*/orders-*"},
		{"effect":"deny","action":"cmqqueue:DeleteQueue","resource":"*"}]}`)
	bad := write("bad.json", "{\"version\":\"2.0\",\"statement\":[\n{\"effect\":\"allow\",\"action\":\"cmqqueue:SendMesage\",\"resource\":\"*\"}]}")
	withDev(t, filepath.Join(dir, "d"), func(p servercmd.NodeAddrs, _ *devRun) {
		run := func(line string) (int, string, string) {
			var out, errs bytes.Buffer
			a := &app.App{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &errs}
			code := cli.Run(t.Context(), a, cli.StartNode, append(strings.Fields(line), "--admin", p.Admin))
			return code, out.String(), errs.String()
		}
		var made printedAccount
		_, out, errs := run("account create shop --max-queues 5 -o json")
		require.NoError(t, json.Unmarshal([]byte(out), &made), errs)
		code, _, errs := call(t, "http://"+p.HTTP, "", "queue", "create", "orders-eu", "--secret-id", made.SecretID, "--secret-key", made.SecretKey)
		require.Equal(t, exit.OK, code, errs)

		// anna's first key, used to test what her policies allow.
		_, _, errs = run("user create anna --account shop")
		require.Empty(t, errs)
		var anna printedKey
		_, out, errs = run("key create anna --account shop -o json")
		require.NoError(t, json.Unmarshal([]byte(out), &anna), errs)
		ask := func(line string) (int, string) {
			code, out, errs := call(t, "http://"+p.HTTP, "", append(strings.Fields(line), "--secret-id", anna.SecretID, "--secret-key", anna.SecretKey)...)
			return code, out + errs
		}
		code, out = ask("send orders-eu hello")
		require.Equal(t, exit.Failure, code)
		require.Contains(t, out, "lacks the permission cmqqueue:SendMessage on queue orders-eu")

		for _, step := range []struct {
			line string
			code int
			want string // on either stream
		}{
			{"account create Shop", exit.Failure, "account Shop already exists; use another name"},
			{"account create 17", exit.Failure, `"17" cannot be the name of an account`},
			{"account list", exit.OK, "1 of 5"},
			{"account limit Shop --max-requests 5000 --max-bytes 1M", exit.OK, "requests per second            5000"},
			{"account limit shop --max-requests -1", exit.Failure, "a limit must be a positive number, or 0 for no limit"},
			{"account limit shp", exit.Failure, "there is no account shp"},
			{"account limit shop", exit.OK, "bytes per second               1048576"},
			{"user create Anna --account shop", exit.Failure, "has a user Anna; use another name"},
			{"user create anna", exit.OK, "anna"}, // in the first account
			{"user disable ana --account shop", exit.Failure, `has no user ana; did you mean "anna"?`},
			{"user grant anna consumer --queue orders-* --account shop", exit.OK, "consumer --queue orders-*"},
			{"user grant anna consummer --account shop", exit.Failure, `did you mean "consumer"?`},
			{"user create hook", exit.OK, "hook"},
			{"user grant hook sender --queue orders-*", exit.OK, "sender --queue orders-*"},
			{"user grant hook viewer", exit.OK, "user hook has more than the preset sender, so its plain POSTs are refused"},
			{"user show hook", exit.OK, "its plain POSTs are refused"},
			{"user list", exit.OK, "its plain POSTs are refused"},
			{"user revoke hook viewer", exit.OK, "sender"},
			{"user delete hook --yes", exit.OK, "hook"},
			{"user grant root viewer --account shop", exit.Failure, "has all permissions in the account"},
			{"access explain anna ReceiveMessage orders-eu --account shop", exit.OK, "statement 1 of policy consumer allows it"},
			{"access explain anna tdmq:SendCmqMsg orders-eu --account shop", exit.Failure, "no statement of any policy allows it"},
			{"user grant anna viewer --queue a --queue b --account shop", exit.OK, "viewer --queue b"},
			{"user revoke anna viewer --queue a --queue b --account shop", exit.OK, "consumer"},
			{"access explain anna SendMessage orders-eu --account shop", exit.Failure, "no statement of any policy allows it"},
			{"(anna) receive orders-eu", exit.NoMessage, ""},
			{"(anna) send orders-eu hello", exit.Failure, "lacks the permission"},
			{"access explain anna SendMesage orders-eu --account shop", exit.Failure, `did you mean "SendMessage"?`},
			{"access explain --key " + made.SecretID + " DeleteQueue orders-eu", exit.OK, "the root user has all permissions in its account"},

			{"policy import night " + bad + " --account shop", exit.Failure,
				`line 2, column 28 (statement 1): cmqqueue has no action "SendMesage"; did you mean "SendMessage"?`},
			{"policy import night " + filepath.Join(dir, "none") + " --account shop", exit.Usage, "no such file"},
			{"policy import consumer " + night, exit.Failure, "is a preset, which cannot be changed"},
			{"policy import night " + night + " --account shop", exit.OK, "cmq policy attach night USER"},
			{"policy import night " + night + " --account shop --lenient", exit.Failure, "use --replace to replace it"},
			{"policy attach night anna --account shop", exit.OK, "night"},
			{"policy import night " + night + " --account shop --replace", exit.OK, "now applies to anna"},
			{"policy list --account shop", exit.OK, "version 2"},
			{"policy show night --account shop", exit.OK, `"effect":"deny"`},
			{"policy show viewer", exit.OK, `"cmqqueue:GetQueueAttributes"`},
			{"policy delete night --account shop", exit.Failure, "is attached to anna; detach it first: cmq policy detach night USER"},
			{"access explain anna SendMessage orders-eu --account shop", exit.OK, "statement 1 of policy night allows it"},
			{"access explain anna DeleteQueue orders-eu --account shop", exit.Failure, "statement 2 of policy night denies it"},
			{"(anna) send orders-eu hello", exit.OK, ""},
			{"(anna) queue delete orders-eu --yes", exit.Failure, "lacks the permission"},
			{"user disable anna --account shop", exit.OK, "disabled"},
			{"access explain anna SendMessage orders-eu --account shop", exit.Failure, "user anna is disabled"},
			{"user enable anna --account shop", exit.OK, "enabled"},

			{"key create anna --account shop", exit.OK, "secret key"},
			{"key create anna --account shop", exit.Failure, "user anna already has two keys, which is the maximum"},
			{"key list", exit.OK, "anna"},
			{"policy detach night anna --account shop", exit.OK, "consumer"},
			{"policy detach night anna --account shop", exit.Failure, "does not have night; the user has: consumer --queue orders-*"},
			{"policy delete night --account shop", exit.OK, "deleted"},
			{"user delete anna --account shop --yes", exit.OK, "deleted"},
			{"account delete shop", exit.Usage, "not confirmed"},
			{"account delete shop --yes", exit.Failure, "has 1 queues and 0 topics; delete them first"},
			{"account delete 1 --yes", exit.Failure, "the first account cannot be deleted"},
			{"account limit shop --max-messages 1", exit.OK, "messages                       1"},
			{"(until full)", exit.Failure, "the account's quota is 1 messages in all queues"},
			{"account limit shop --max-requests 1", exit.OK, "requests per second            1"},
			{"(until refused)", exit.Failure, "the account's quota is 1 requests a second"},
			{"account disable shop", exit.OK, "disabled"},
		} {
			if after, ok := strings.CutPrefix(step.line, "(anna) "); ok {
				code, out := ask(after)
				require.Equal(t, step.code, code, "%s\n%s", step.line, out)
				require.Contains(t, out, step.want, step.line)
				continue
			}
			if step.line == "(until refused)" || step.line == "(until full)" {
				shop, err := client.New("http://"+p.HTTP, made.SecretID, made.SecretKey, client.WithRetries(0))
				require.NoError(t, err)
				defer shop.Close()
				for err == nil { // the limit reaches the node after a short delay
					if step.line == "(until full)" {
						_, err = shop.Queue("orders-eu").Send(t.Context(), "one more")
						continue
					}
					_, err = shop.Queue("orders-eu").Attributes(t.Context())
				}
				require.ErrorContains(t, err, step.want)
				continue
			}
			code, out, errs := run(step.line)
			require.Equal(t, step.code, code, "%s\n%s%s", step.line, out, errs)
			require.Contains(t, out+errs, step.want, step.line)
		}
		code, _, errs = call(t, "http://"+p.HTTP, "", "queue", "list", "--secret-id", made.SecretID, "--secret-key", made.SecretKey)
		require.Equal(t, exit.Failure, code)
		require.Contains(t, errs, "the access key, its user or its account is disabled")
	})
}
