package queuecmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// policyTestView is the JSON form of the result of cmq subscription test-policy.
type policyTestView struct {
	Matches bool   `json:"matches"`
	Reason  string `json:"reason"`
}

func subscriptionTestPolicy(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "test-policy [TOPIC NAME]", Short: "show whether a filter policy matches a sample message", Args: cobra.ArbitraryArgs,
		Long: "Applies a filter policy to a sample message, and publishes nothing. The policy is that of the subscription NAME, or is given with\n" +
			"--filter-policy. The command ignores a subscription's tags, keys and header filters. If the message does not match, the command\n" +
			"says why, and its exit code is 1.",
	}
	var flags settings.FilterPolicy
	var test client.FilterPolicyTest
	f := cmd.Flags()
	flags.AddFlags(f, "the filter policy to test, as `JSON`")
	f.StringVar(&test.Body, "body", "", "body of the sample message")
	bodyFile := f.String("file", "", "file with the body of the sample message; - for standard input")
	f.StringVar(&test.Attributes, "attributes", "", "headers or attributes of the sample message, as a `JSON` object of strings, numbers and arrays")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		policy, scope, err := flags.Values(f)
		switch {
		case err != nil:
			return err
		case policy == nil && len(args) != 2 || policy != nil && len(args) != 0:
			return exit.Usagef("give either TOPIC NAME or a policy with --filter-policy; see: %s --help", cmd.CommandPath())
		case f.Changed("body") && f.Changed("file"):
			return exit.Usagef("--body and --file cannot be used together")
		case f.Changed("file"):
			body, err := a.ReadFileOrStdin(cmd.Context(), *bodyFile, "the body")
			if err != nil {
				return err
			}
			test.Body = string(body)
		}
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			if policy == nil {
				s, err := c.Topic(args[0]).Subscription(ctx, args[1])
				if err != nil {
					return err
				}
				if s.FilterPolicy == nil {
					return exit.Usagef("the subscription %s has no filter policy", args[1])
				}
				policy, scope = s.FilterPolicy, cmp.Or(scope, s.FilterPolicyScope)
			}
			test.Policy, test.Scope = *policy, scope
			return showPolicyTest(ctx, a, c, test)
		})
	}
	return cmd
}

func showPolicyTest(ctx context.Context, a *app.App, c *client.Client, test client.FilterPolicyTest) error {
	result, err := c.TestFilterPolicy(ctx, test)
	if err != nil {
		return err
	}
	if result.Matches {
		return a.Show(policyTestView(result), nil, [][]string{{"matches", "yes"}})
	}
	if err := a.Show(policyTestView(result), nil, [][]string{{"matches", "no"}, {"reason", result.Reason}}); err != nil {
		return err
	}
	return exit.Silent(exit.Failure)
}

// compactJSON removes the white space from JSON, so that it fits in a row of a table.
func compactJSON(text string) string {
	var compact bytes.Buffer
	if json.Compact(&compact, []byte(text)) != nil {
		return text
	}
	return compact.String()
}
