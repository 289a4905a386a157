package queuecmd

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// subscriptionTestView is the JSON form of the result of cmq subscription test.
type subscriptionTestView struct {
	Taken  bool   `json:"taken"`
	Reason string `json:"reason"`
	Status int    `json:"status"`
	TookMS int64  `json:"tookMilliseconds"`
	Sent   string `json:"sent"`
	Advice string `json:"advice"`

	Response         string `json:"response,omitempty"`
	ResponseWithheld bool   `json:"responseWithheld,omitempty"`
}

func subscriptionTest(a *app.App) *cobra.Command {
	var body string
	cmd := &cobra.Command{
		Use: "test TOPIC NAME", Short: "push a test message and show the result", Args: cmdline.ExactArgs("TOPIC", "NAME"),
		Long: "The node that pushes the subscription's messages sends one test message to the endpoint, in the same way as a real message. The test\n" +
			"message is not stored, goes to no other subscription, and is not retried. The command shows the request, without credentials, and\n" +
			"the result. If the endpoint does not accept the message, the command says what to do, and its exit code is 1. For a subscription\n" +
			"that delivers to a queue, it checks that the queue exists.",
	}
	cmd.Flags().StringVar(&body, "body", "", "body of the test message; default: a text that says it is a test")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			t, err := c.Topic(args[0]).Test(ctx, args[1], body)
			if err != nil {
				return err
			}
			if err := showSubscriptionTest(a, args[1], t); err != nil {
				return err
			}
			if !t.Taken {
				return exit.Silent(exit.Failure)
			}
			return nil
		})
	}
	return cmd
}

func showSubscriptionTest(a *app.App, name string, t *client.SubscriptionTest) error {
	v := subscriptionTestView{Taken: t.Taken, Reason: t.Reason, Status: t.Status, TookMS: t.Took.Milliseconds(), Sent: t.Sent, Advice: t.Advice}
	v.Response, v.ResponseWithheld = t.Response, t.ResponseWithheld
	result := "accepted"
	switch {
	case t.Taken:
	case t.Status != 0:
		result = "not accepted"
	default:
		result = "not accepted: " + t.Reason
	}
	rows := [][]string{{"subscription", name}, {"result", result}}
	if t.Status != 0 {
		rows = append(rows, []string{"HTTP status", strconv.Itoa(t.Status)})
	}
	switch {
	case t.Response != "":
		rows = append(rows, []string{"response", t.Response})
	case t.ResponseWithheld:
		rows = append(rows, []string{"response", "(not shown, because the address is not public)"})
	}
	rows = append(rows, []string{"duration", t.Took.String()})
	if t.Advice != "" {
		rows = append(rows, []string{"what to do", advice.ReplaceParametersWithFlags(t.Advice)})
	}
	if err := a.Show(v, nil, rows); err != nil || a.Output == "json" || t.Sent == "" {
		return err
	}
	_, err := fmt.Fprintf(a.Stdout, "\n%s\n", indent(t.Sent))
	return err
}

// indent indents every line, to set the test request apart from the table.
func indent(text string) string {
	return "    " + strings.ReplaceAll(strings.TrimRight(text, "\n"), "\n", "\n    ")
}
