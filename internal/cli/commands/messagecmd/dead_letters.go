package messagecmd

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/connection"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
)

// deadLetterGroupView is the JSON form of a group of dead letters.
type deadLetterGroupView struct {
	SourceID string    `json:"sourceId"`
	Source   string    `json:"source"` // empty if the source was deleted, or the key may not see it
	Reason   string    `json:"reason"`
	Error    string    `json:"error"`
	Messages int64     `json:"messages"`
	First    time.Time `json:"first"`
	Last     time.Time `json:"last"`

	Destination string `json:"destination,omitempty"` // of a source that an SNS client has subscribed
}

func queueDeadLetters(a *app.App) *cobra.Command {
	var p peekOptions
	cmd := &cobra.Command{
		Use: "dead-letters NAME", Short: "count the messages of a dead-letter queue by source and cause", Args: cmdline.ExactArgs("NAME"),
		Long: "Groups the ready dead letters in a dead-letter queue by source, reason and error, and shows when the first and the last message of each\n" +
			"group were dead-lettered. It changes nothing. In the column ERROR, an asterisk stands for a word that contains a digit, such as an id.\n\n" +
			"To act on one group, pass its source, reason and error as --from, --reason and --error to cmq queue peek, cmq queue redrive or\n" +
			"cmq queue delete-messages. For a group without an error text, pass --no-error in place of --error.\n" +
			"That also selects the errors that begin with 'handler failed: ', which cmq has added to the dead letters.\n" +
			"TIME is a time such as 2026-01-31T12:00:00Z, Unix seconds, or a duration before now, such as 2h.",
	}
	p.addFilterFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := p.parseFilters(cmd.Flags(), a); err != nil {
			return err
		}
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			if err := p.resolveSource(ctx, c); err != nil {
				return err
			}
			if p.omitsEnvelopes(a) {
				fmt.Fprintln(a.Stderr, unwrapForScripts)
			} else if p.mayNeedUnwrap() {
				p.Unwrap = true
			}
			summary, err := c.Queue(args[0]).DeadLetterGroups(ctx, p.PeekOptions)
			if err != nil {
				return err
			}
			if len(summary.Groups) == 0 && a.Output != "json" {
				fmt.Fprintf(a.Stderr, "found no ready dead letters in %s\n", args[0])
				noteOtherStates(ctx, a, c.Queue(args[0]), "cmq queue peek "+args[0]+" --state all")
				return nil
			}
			if p.Unwrap && !p.unwrapGiven {
				defer fmt.Fprintln(a.Stderr, "this includes any matches inside SNS envelopes;", unwrapForJobs)
			}
			return showDeadLetterGroups(a, summary)
		})
	}
	return cmd
}

func showDeadLetterGroups(a *app.App, summary *client.DeadLetterSummary) error {
	noError := "-"
	if summary.ErrorsOmitted {
		noError = "(too many different errors)"
	}
	views := output.Map(summary.Groups, func(g client.DeadLetterGroup) deadLetterGroupView {
		return deadLetterGroupView{g.SourceID, g.Source.Name(), g.Reason, g.Error, g.Count, g.First.UTC(), g.Last.UTC(), g.Source.Destination}
	})
	rows := output.Map(views, func(g deadLetterGroupView) []string {
		why := g.Error
		if g.Reason == client.ReasonConsumer {
			why = cmp.Or(why, noError)
		}
		source := api.WithDestination(cmp.Or(g.Source, unnamedSource(g.SourceID)), g.Destination)
		return []string{strconv.FormatInt(g.Messages, 10), source, cmp.Or(g.Reason, "-"), g.First.Format(time.RFC3339),
			g.Last.Format(time.RFC3339), cmp.Or(why, "-")}
	})
	return a.Show(views, []string{"messages", "source", "reason", "first", "last", "error"}, rows)
}

// parseIDs moves a list of several ids from --id to the field IDs.
func (p *peekOptions) parseIDs(a *app.App) {
	if p.ID == "" {
		return
	}
	ids := strings.Split(p.ID, ",")
	for _, text := range ids {
		if id, ok := api.ParseMsgID(text); !ok || id > math.MaxInt64 {
			a.IfRefused("--id %s is not a message id; an id is the UUID of an SQS client, or a number, "+
				"shown in the first column of: cmq queue peek", text)
		}
	}
	if len(ids) > api.MaxSelectedIDs {
		a.IfRefused("--id has %d ids; the limit is %d, so run the command several times", len(ids), api.MaxSelectedIDs)
	}
	if len(ids) > 1 {
		p.ID, p.IDs = "", p.ID
	}
}

// parseDeadLetterFilter parses --reason, --error and --no-error. resolveSource adds --from.
func (p *peekOptions) parseDeadLetterFilter(a *app.App) error {
	if p.reason == "" && p.errorText == "" && !p.noError && !p.onlyDead {
		return nil
	}
	if p.errorText != "" && p.noError {
		return exit.Usagef("give either --error or --no-error")
	}
	switch cause := api.Cause(p.reason); {
	case p.ofSubscription && cause.OfDeadLetter():
		return exit.Usagef("--reason %s is a reason of dead letters; use %s", cause, failureReasons)
	case p.ofSubscription && !cause.OfFailedMessage():
		a.IfRefused("--reason %s is not a reason; use %s", output.OneLine(p.reason, 40), failureReasons)
	case !p.ofSubscription && p.reason != "" && !cause.OfDeadLetter():
		a.IfRefused("--reason %s is not a reason; use maxReceiveCount, maxTimeToLive or consumer", output.OneLine(p.reason, 40))
	}
	p.Dead = &client.DeadLetterFilter{Reason: p.reason}
	if p.errorText != "" || p.noError {
		p.Dead.Error = &p.errorText
	}
	return nil
}

// isSourceID reports whether a value of --from has the form of an id. Such a value is never taken for the name of a queue. Ids have eight
// digits in base 36, and the first is 0 in all but the largest clusters, which keeps names such as queue-payments apart.
func isSourceID(text string) bool {
	_, ok := api.ParseSourceID(text)
	return ok && strings.Contains(text, "-0")
}

// resolveSource adds the id of the queue or subscription that --from names to the filter.
func (p *peekOptions) resolveSource(ctx context.Context, c *client.Client) error {
	if p.from == "" {
		return nil
	}
	id, err := sourceID(ctx, c, p.from)
	p.Dead = cmp.Or(p.Dead, new(client.DeadLetterFilter))
	p.Dead.SourceID = id
	return err
}

func sourceID(ctx context.Context, c *client.Client, source string) (string, error) {
	if isSourceID(source) {
		return source, nil
	}
	if topic, name, isSubscription := strings.Cut(source, "/"); isSubscription {
		list, err := connection.AllSubscriptions(ctx, c.Topic(topic), name)
		for _, s := range list {
			if strings.EqualFold(s.Name, name) {
				return s.ID, nil
			}
		}
		return "", cmp.Or(err, exit.Usagef("there is no subscription %s", source))
	}
	list, err := connection.AllQueues(ctx, c, source)
	for _, q := range list {
		if strings.EqualFold(q.Name, source) {
			return q.ID, nil
		}
	}
	return "", cmp.Or(err, exit.Usagef("there is no queue %s", source))
}
