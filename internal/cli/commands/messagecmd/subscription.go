package messagecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/notice"
	"github.com/opencmq/cmq/internal/cli/output"
)

// SubscriptionSubcommands returns the subcommands of cmq subscription that show, redrive or delete messages.
func SubscriptionSubcommands(a *app.App) []*cobra.Command {
	cmds := []*cobra.Command{
		subscriptionPeek(a), subscriptionFailedMessages(a), subscriptionRedrive(a), subscriptionDeleteMessages(a),
	}
	a.TargetFlags(cmds...)
	return cmds
}

const failureReasons = "undeliverable, rejected or queue-missing"

// addSubscriptionFlags adds the flags that select messages of a subscription.
func (p *peekOptions) addSubscriptionFlags(f *pflag.FlagSet) {
	p.ofSubscription = true
	p.addContentFlags(f)
	f.StringVar(&p.reason, "reason", "", "only failed messages with this reason: "+failureReasons)
	f.StringVar(&p.ID, "id", "", "only the messages with this id; several ids can be separated by commas")
	f.String("group", "", "only the messages with this group `ID`")
}

func subscriptionPeek(a *app.App) *cobra.Command {
	var p peekOptions
	cmd := &cobra.Command{
		Use: "peek TOPIC NAME", Short: "show the messages that a subscription has not delivered yet", Args: cmdline.ExactArgs("TOPIC", "NAME"),
		Long: "Shows the messages that wait for their first attempt or for a retry, are being pushed, or have failed. To release, delete,\n" +
			"dead-letter or move one, see: cmq message" + historyHelp,
	}
	f := cmd.Flags()
	f.IntVar(&p.max, "limit", client.MaxBatch, "maximum number of messages to show")
	f.BoolVar(&p.all, "all", false, "show all selected messages, without --limit; with -o json, this downloads them")
	f.BoolVar(&p.NewestFirst, "tail", false, "show the newest messages first")
	f.StringVar(&p.Position, "position", "", "continue at this position, as printed by an earlier cmq subscription peek")
	f.BoolVar(&p.bodies, "body", false, "print only the bodies, each followed by a newline")
	f.StringVar(&p.State, "state", client.StateAll, "all; ready: waiting for an attempt; in-flight: being pushed, or waiting for a retry; "+
		"failed: given up, and kept for a redrive; dead-lettered: on its way to the dead-letter queue")
	p.addSubscriptionFlags(f)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		states := []string{client.StateAll, client.StateReady, client.StateLocked, client.StateFailed, client.StateDead}
		if p.max < 1 || !slices.Contains(states, output.ParseMessageState(p.State)) {
			return exit.Usagef("--limit must be at least 1, and --state must be all, ready, in-flight, failed or dead-lettered")
		}
		if err := p.complete(f, a); err != nil {
			return err
		}
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			return p.showSubscription(ctx, a, c.Topic(args[0]), args[1], shownIDs(ctx, a, c, api.MsgID.TopicUUID))
		})
	}
	return cmd
}

func (p *peekOptions) showSubscription(ctx context.Context, a *app.App, t *client.Topic, name string, ids idFormat) error {
	rows := peekTable{w: a.Stdout, ids: func() idFormat { return ids }}
	table := a.Output != "json" && !p.bodies
	listing := client.NewListing(&p.PeekOptions)
	left := p.max
	for more := true; more && left > 0; {
		p.Max = min(left, client.MaxWide)
		page, err := t.Peek(ctx, name, p.PeekOptions)
		if err != nil {
			return err
		}
		more = listing.Advance(page)
		left -= len(page.Messages)
		if table {
			page.Messages = output.Map(page.Messages, withPublishedID)
		}
		if err := p.printPage(a, page.Messages, &rows); err != nil {
			return err
		}
	}
	if left == p.max && p.isSearch() {
		defer noteRunningReplay(ctx, a, t, name)
	}
	if p.Position != "" {
		defer fmt.Fprintln(a.Stderr, "there may be more messages; see them with --all, or continue with: --position", p.Position)
	}
	if table {
		if err := rows.flush(); err != nil {
			return err
		}
	}
	return p.reportOmissions(a.Stderr, listing, p.max-left)
}

// failedGroupView is the JSON form of the failed messages with one reason.
type failedGroupView struct {
	Reason   string    `json:"reason"`
	Messages int64     `json:"messages"`
	First    time.Time `json:"first"`
	Last     time.Time `json:"last"`

	Errors []failedErrorView `json:"errors,omitempty"`
}

// failedErrorView counts the failed messages whose last attempts had the same result.
type failedErrorView struct {
	Error    string `json:"error"` // empty if it is not known
	Messages int64  `json:"messages"`
}

func subscriptionFailedMessages(a *app.App) *cobra.Command {
	var p peekOptions
	cmd := &cobra.Command{
		Use: "failed-messages TOPIC NAME", Short: "count the failed messages of a subscription by cause",
		Args: cmdline.ExactArgs("TOPIC", "NAME"),
		Long: "Groups the failed messages by reason and error, and shows when the first and the last were published. To act on one\n" +
			"reason, pass --reason to peek, redrive or delete-messages. cmq trace shows the errors of one message.\n" +
			"TIME is a time such as 2026-01-31T12:00:00Z, Unix seconds, or a duration before now, such as 2h.",
	}
	p.addSubscriptionFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := p.parseFilters(cmd.Flags(), a); err != nil {
			return err
		}
		p.GroupID = groupFilter(cmd.Flags(), a)
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			return p.showFailedGroups(ctx, a, c.Topic(args[0]), args[1])
		})
	}
	return cmd
}

func (p *peekOptions) showFailedGroups(ctx context.Context, a *app.App, t *client.Topic, name string) error {
	summary, err := t.FailedGroups(ctx, name, p.PeekOptions)
	if err != nil {
		return err
	}
	unknown := "-"
	if at, err := t.Subscription(ctx, name); err == nil { // optional details
		if at.Status.LastError != "" {
			unknown = "not known; the subscription's latest error is " + at.Status.LastError
		}
		defer noteDeadLetters(a, &at.Push)
	}
	views := output.Map(summary.Groups, func(g client.DeadLetterGroup) failedGroupView {
		view := failedGroupView{Reason: g.Reason, Messages: g.Count, First: g.First.UTC(), Last: g.Last.UTC()}
		for _, part := range summary.ByError {
			if part.Reason == g.Reason {
				view.Errors = append(view.Errors, failedErrorView{part.Error, part.Count})
			}
		}
		return view
	})
	rows := output.Map(summary.ByError, func(g client.DeadLetterGroup) []string {
		first, last := g.First.UTC().Format(time.RFC3339), g.Last.UTC().Format(time.RFC3339)
		return []string{fmt.Sprint(g.Count), g.Reason, first, last, output.OneLine(cmp.Or(g.Error, unknown), output.MaxErrorChars)}
	})
	return a.Show(views, []string{"messages", "reason", "first published", "last published", "error"}, rows)
}

// noteDeadLetters names the subscription's dead-letter queue, if it has one.
func noteDeadLetters(a *app.App, push *client.PushSettings) {
	if queue := push.DeadLetter; queue != nil && *queue != "" {
		fmt.Fprintf(a.Stderr, "this does not include the subscription's dead letters; see: cmq queue dead-letters %s\n", *queue)
	}
}

// failedRunner runs cmq subscription redrive and delete-messages.
type failedRunner struct {
	jobRunner // for its flags that select messages
	change    func(*client.Topic, context.Context, string, client.FailedOptions) (int64, error)
}

const failedHelp = "\n\n" +
	"A subscription without a dead-letter queue keeps the messages that it gives up " +
	"for another retention period. See them with:\n" +
	"cmq subscription peek --state failed. If the command is interrupted, run it again for the remaining messages.\n" +
	"TIME is a time such as 2026-01-31T12:00:00Z, Unix seconds, or a duration before now, such as 2h."

func subscriptionRedrive(a *app.App) *cobra.Command {
	r := failedRunner{jobRunner{verb: "redriven", yes: true}, (*client.Topic).RedriveFailed}
	return r.command(a, &cobra.Command{
		Use: "redrive TOPIC NAME", Short: "deliver the failed messages again, and retry the waiting ones now",
		Long: "Makes the subscription deliver its failed messages again, in the order of each group. They keep their ids and publish times,\n" +
			"and their attempts are counted anew. The command does not wait for the deliveries.\n" +
			"Unless flags select messages, it also makes all waiting retries due now.\n" +
			"Such an early attempt does not count if it fails." + failedHelp,
	})
}

func subscriptionDeleteMessages(a *app.App) *cobra.Command {
	r := failedRunner{jobRunner{verb: "deleted"}, (*client.Topic).DeleteFailed}
	cmd := r.command(a, &cobra.Command{
		Use: "delete-messages TOPIC NAME", Short: "delete failed or waiting messages of a subscription",
		Long: "Deletes failed messages permanently. With --waiting, it deletes the messages that the subscription has yet to deliver instead:\n" +
			"all that wait when the command begins, or only those before --until or of one --group.\n" +
			"Other subscriptions keep their messages. During a replay, --waiting needs --group or --no-group, and\n" +
			"also gives up the part of that group that the replay has not read yet." +
			historyHelp + failedHelp,
	})
	cmd.Flags().BoolVar(&r.yes, "yes", false, "do not ask for confirmation")
	waiting := cmd.Flags().Bool("waiting", false, "delete the messages that wait for delivery, and not the failed ones")
	deleteFailed := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *waiting || args[1] == client.TopicHistory {
			return r.deleteWaiting(a, cmd, args[0], args[1])
		}
		return deleteFailed(cmd, args)
	}
	return cmd
}

func (r *failedRunner) command(a *app.App, cmd *cobra.Command) *cobra.Command {
	f := cmd.Flags()
	r.addSubscriptionFlags(f)
	f.BoolVar(&r.ungrouped, "no-group", false, "only the messages without a group id")
	f.BoolVar(&r.dryRun, "dry-run", false, "change nothing; only count the selected messages and show a sample")
	cmd.Args = cmdline.ExactArgs("TOPIC", "NAME")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := r.parseFilters(f, a); err != nil {
			return err
		}
		if err := r.parseGroup(f, a); err != nil {
			return err
		}
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			if (r.dryRun || !r.yes) && a.Output != "json" {
				r.showSample(ctx, a, c.Topic(args[0]), args[1], shownIDs(ctx, a, c, api.MsgID.TopicUUID))
			}
			return r.changeAll(ctx, a, c.Topic(args[0]), args[1])
		})
	}
	return cmd
}

// failedView is the JSON form of the result.
type failedView struct {
	Result   string `json:"result"`
	Messages int64  `json:"messages"`
	DryRun   bool   `json:"dryRun,omitempty"`
	Hurried  int64  `json:"hurried,omitempty"`

	WouldHurry bool `json:"wouldHurry,omitempty"` // of a dry run: all waiting retries would become due
}

func (r *failedRunner) changeAll(ctx context.Context, a *app.App, t *client.Topic, name string) error {
	if !r.yes && !r.dryRun {
		if err := r.confirm(ctx, a, t, name); err != nil {
			return err
		}
	}
	var hurried int64
	n, err := r.change(t, ctx, name, client.FailedOptions{Which: r.PeekOptions, DryRun: r.dryRun, Hurried: &hurried})
	if err != nil {
		if n > 0 && !r.dryRun {
			fmt.Fprintf(a.Stderr, "cmq: at least %d messages were %s; run the command again for the others\n", n, r.verb)
		}
		return err
	}
	label := "failed messages " + r.verb
	if r.dryRun {
		label = "failed messages that would be " + r.verb
	}
	view := failedView{Result: r.verb, Messages: n, DryRun: r.dryRun, Hurried: hurried}
	at, _ := t.Subscription(ctx, name) // for optional notes
	var notes []string
	if r.verb == "redriven" {
		var hurries bool
		hurries, notes = r.effectOnRetries(ctx, t, name, at)
		view.WouldHurry = hurries && r.dryRun
	}
	if err := a.Show(view, nil, [][]string{{label, fmt.Sprint(n)}}); err != nil {
		return err
	}
	switch {
	case a.Output == "json":
	case view.WouldHurry:
		fmt.Fprintln(a.Stderr, "waiting retries that would be due now: all")
	case hurried > 0:
		fmt.Fprintln(a.Stderr, "waiting retries that are due now:", hurried)
	}
	for _, text := range notes {
		fmt.Fprintln(a.Stderr, "cmq: "+text)
	}
	if r.verb == "deleted" && !r.dryRun && n > 0 {
		noteHistory(ctx, a, t, name, "")
	}
	if named := int64(len(r.namedIDs())); n < named {
		return fmt.Errorf("only %d of the %d ids select a failed message; see what has happened to a message with: cmq trace ID", n, named)
	}
	if at != nil {
		noteDeadLetters(a, &at.Push)
	}
	return nil
}

// effectOnRetries reports whether the redrive makes waiting retries due, and what keeps messages waiting. at is nil if
// the subscription cannot be read.
func (r *failedRunner) effectOnRetries(
	ctx context.Context, t *client.Topic, name string, at *client.SubscriptionAttributes,
) (hurries bool, notes []string) {
	o := &r.PeekOptions
	selects := o.ID+o.IDs+o.Word+o.JSONPath+o.Header != "" || o.GroupID != nil || o.Dead != nil ||
		!o.Since.IsZero() || !o.Until.IsZero()
	if at == nil {
		return !selects, nil
	}
	if notice.MayHaveRetries(at) {
		notes = notice.RetriesNeedUpgrade(ctx, t, name, at)
		if selects && notes == nil {
			notes = append(notes, "waiting retries keep their times, because a selection takes only failed messages; "+
				"without it, the command makes them all due now")
		}
		hurries = notes == nil
	}
	return hurries, append(notes, notice.Paused(t, name, at)...)
}

// showSample shows the first selected messages on standard error, because scripts read the count from standard output.
// The sample is optional: a key may have the permission to change messages, but not to read them.
func (r *failedRunner) showSample(ctx context.Context, a *app.App, t *client.Topic, name string, ids idFormat) {
	look := r.PeekOptions
	look.State = client.StateFailed
	var rows []client.PeekedMessage
	for more := true; more && len(rows) < dryRunSamples; {
		look.Max = dryRunSamples - len(rows)
		page, err := t.Peek(ctx, name, look)
		if err != nil {
			return
		}
		for _, m := range page.Messages {
			if m.State == client.StateFailed { // a peek for one id finds any state
				rows = append(rows, withPublishedID(m))
			}
		}
		look.Position, more = page.Next, page.Next != ""
	}
	if len(rows) > 0 {
		_ = writePeekedTable(a.Stderr, rows, ids)
	}
}

// withPublishedID gives a subscription's copy of a message the id that the publisher has got.
func withPublishedID(m client.PeekedMessage) client.PeekedMessage {
	m.UUID = cmp.Or(recordOf(&m.Message).PublishedID, m.UUID)
	return m
}

// confirm asks whether to delete the messages. It fails if more messages have failed while the user was deciding.
func (r *failedRunner) confirm(ctx context.Context, a *app.App, t *client.Topic, name string) error {
	count := client.FailedOptions{Which: r.PeekOptions, DryRun: true}
	shown, err := r.change(t, ctx, name, count)
	if err != nil {
		return err
	}
	if err := a.Confirm(ctx, "subscription", name, fmt.Sprintf("delete %d failed messages from", shown)); err != nil {
		return err
	}
	now, err := r.change(t, ctx, name, count)
	if err == nil && now > shown {
		return advice.Error{Err: fmt.Errorf("the command now selects %d failed messages, not %d", now, shown),
			Advice: "nothing was deleted; run it again, with --until to leave out new messages"}
	}
	return err
}
