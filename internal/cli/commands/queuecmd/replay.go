package queuecmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/notice"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// replayView is the JSON form of a client.Replay.
type replayView struct {
	State    string    `json:"state"`
	From     time.Time `json:"from"`
	Began    time.Time `json:"began"`
	Position time.Time `json:"position,omitzero"`
	WaitsFor string    `json:"waitsFor,omitempty"`

	HistoryBegins time.Time `json:"historyBegins,omitzero"`

	Total     int64 `json:"total"`
	Remaining int64 `json:"remaining"`
	Accepted  int64 `json:"accepted"`
	Missed    int64 `json:"missed"`

	SkippedGroups   int64     `json:"skippedGroups,omitempty"`
	SkippedGroupIDs *[]string `json:"skippedGroupIds,omitempty"`
}

// viewOfReplay returns nil if the subscription has had no replay.
func viewOfReplay(r *client.Replay) *replayView {
	if r.State == "" {
		return nil
	}
	v := replayView(*r)
	v.From, v.Began, v.Position = r.From.UTC(), r.Began.UTC(), r.Position.UTC()
	v.HistoryBegins = r.HistoryBegins.UTC()
	return &v
}

func (v *replayView) rows() [][]string {
	if v == nil {
		return nil
	}
	rest := "remain;"
	if v.State == client.ReplayCancelled {
		rest = "were skipped; of the others,"
	}
	rows := [][]string{
		{"replay", fmt.Sprintf("%s; from %s, started at %s",
			v.State, v.From.Format(time.RFC3339), v.Began.Format(time.RFC3339))},
		{"replay messages", fmt.Sprintf("%d of %d %s the filters have accepted %d",
			v.Remaining, v.Total, rest, v.Accepted)},
	}
	if !v.HistoryBegins.IsZero() {
		rows = append(rows, []string{"replay history begins",
			v.HistoryBegins.Format(time.RFC3339) + " (the replay lacks earlier messages)"})
	}
	if !v.Position.IsZero() && v.State != client.ReplayFinished {
		rows = append(rows, []string{"replay position", "read up to " + v.Position.Format(time.RFC3339)})
	}
	if v.Missed > 0 {
		rows = append(rows, []string{"replay missed",
			fmt.Sprintf("%d (expired or deleted before their delivery, or unreadable)", v.Missed)})
	}
	if v.SkippedGroups > 0 {
		rows = append(rows, []string{"replay skipped groups", v.skippedGroups()})
	}
	if v.WaitsFor != "" {
		reason, lines := notice.ReplayWait(v.WaitsFor)
		rows = append(rows, []string{"replay waits for", reason})
		for _, line := range lines {
			rows = append(rows, []string{"", line})
		}
	}
	return rows
}

// skippedGroups returns the number of the skipped groups, and the ids that the server has named.
func (v *replayView) skippedGroups() string {
	if v.SkippedGroupIDs == nil {
		return fmt.Sprint(v.SkippedGroups)
	}
	ids := output.Map(*v.SkippedGroupIDs, func(id string) string { return cmp.Or(id, "(without a group id)") })
	if int64(len(ids)) < v.SkippedGroups {
		ids = append(ids, "...")
	}
	return fmt.Sprintf("%d: %s", v.SkippedGroups, strings.Join(ids, ", "))
}

func subscriptionRewind(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "rewind TOPIC NAME", Short: "replay a topic's messages to a subscription, or cancel a replay",
		Args: cmdline.ExactArgs("TOPIC", "NAME"),
		Long: "Replays the messages that were published since --to, and that the subscription's filters accept.\n" +
			"The topic needs a rewind window (see --rewind in cmq topic set). Other subscriptions are not affected.\n" +
			"New messages wait behind the replay, which does not count towards their retention.\n" +
			"cmq subscription show has the progress.\n" +
			"Publish times can be a second late, so a time with a fraction of a second goes back one more second.",
	}
	start := settings.Start{Flag: "to"}
	cmd.Flags().StringVar(&start.Text, start.Flag, "", "earliest publish `TIME` to replay: "+settings.StartUsage)
	cancel := cmd.Flags().Bool("cancel", false,
		"skip the rest of the running replay, and deliver the messages that wait behind it")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *cancel == cmd.Flags().Changed(start.Flag) {
			return exit.Usagef("give exactly one of --to TIME and --cancel")
		}
		if _, err := start.Time(a.Now()); err != nil && !*cancel {
			return err
		}
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			if *cancel {
				return cancelReplay(ctx, a, c.Topic(args[0]), args[1])
			}
			return startReplay(ctx, a, c.Topic(args[0]), args[1], &start)
		})
	}
	return cmd
}

func startReplay(ctx context.Context, a *app.App, t *client.Topic, name string, start *settings.Start) error {
	var replay *client.Replay
	from, err := start.Use(a.Now, func(from time.Time) (err error) {
		replay, err = t.RewindSubscription(ctx, name, from)
		return err
	})
	if err != nil {
		return err
	}
	err = a.Show(viewOfReplay(replay), nil, [][]string{{"rewound", name, from.UTC().Format(time.RFC3339Nano)}})
	describeReplay(ctx, a, t, replay, from)
	return err
}

func cancelReplay(ctx context.Context, a *app.App, t *client.Topic, name string) error {
	replay, err := t.CancelReplay(ctx, name)
	if err != nil {
		return err
	}
	err = a.Show(viewOfReplay(replay), nil, [][]string{{"cancelled", name}})
	fmt.Fprintf(a.Stderr, "messages skipped: %d; the subscription still gets those that were waiting for it apart from "+
		"the replay, and deliveries that have begun may still arrive, but are not retried\n", replay.Remaining)
	return err
}

// subscribeFrom creates a subscription that begins with a replay.
func subscribeFrom(
	ctx context.Context, a *app.App, t *client.Topic, name string, s client.Subscription, start *settings.Start,
) (id string, err error) {
	from, err := start.Use(a.Now, func(from time.Time) (err error) {
		s.From = from
		id, err = t.Subscribe(ctx, name, s)
		return err
	})
	if err != nil {
		return id, err
	}
	var replay client.Replay
	if at, err := t.Subscription(ctx, name); err == nil { // the key may not be allowed to read it
		replay = at.Replay
	}
	describeReplay(ctx, a, t, &replay, from)
	return id, nil
}

// describeReplay says what a replay that has just begun will do.
func describeReplay(ctx context.Context, a *app.App, t *client.Topic, replay *client.Replay, from time.Time) {
	if replay.State != "" {
		fmt.Fprintf(a.Stderr, "messages to replay: %d, before the subscription's filters\n", replay.Total)
	}
	if replay.WaitsFor != "" {
		reason, lines := notice.ReplayWait(replay.WaitsFor)
		printNotices(a, append([]string{"the replay waits for " + reason}, lines...))
	}
	at, _ := t.Attributes(ctx) // the key may not be allowed to read them
	printNotices(a, notice.Replay(at, from, replay.HistoryBegins))
}
