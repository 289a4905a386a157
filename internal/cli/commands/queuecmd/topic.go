package queuecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/connection"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/notice"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// Topic builds cmq topic.
func Topic(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "topic", Short: "create, list, change and delete topics, and publish to them",
		Long: "A message that is published to a topic goes to all subscriptions whose filter matches it (see: cmq subscription).\n" +
			"A topic filters either by tags or by routing keys; you choose this when you create the topic.",
	}
	cmd.AddCommand(topicCreate(a), topicList(a), topicShow(a), topicSet(a), topicDelete(a))
	a.TargetFlags(cmd.Commands()...)
	return cmdline.Group(cmd)
}

func topicCreate(a *app.App) *cobra.Command {
	var s settings.Topic
	cmd := &cobra.Command{Use: "create NAME", Short: "create a topic", Args: cmdline.ExactArgs("NAME")}
	s.AddFlags(cmd.Flags(), settings.TopicTable())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		values, err := s.Values(cmd.Flags())
		if err != nil {
			return err
		}
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			id, err := settings.CreateTopic(ctx, c, args[0], values)
			if err != nil {
				return err
			}
			printNotices(a, notice.LowRateOfTopic(args[0], values.DedupWindow))
			return a.Show(viewOfTopic(client.TopicInfo{ID: id, Name: args[0]}), nil, [][]string{{"created", args[0], id}})
		})
	}
	return cmd
}

func topicList(a *app.App) *cobra.Command {
	var search string
	cmd := &cobra.Command{Use: "list", Short: "list topics with their backlogs and rates", Args: cmdline.ExactArgs()}
	cmd.Flags().StringVar(&search, "search", "", "only topics whose names contain this text")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			topics, err := connection.AllTopics(ctx, c, client.ListOptions{Search: search, IncludeShared: true, WithLoad: true})
			if err != nil {
				return err
			}
			rows := [][]string{}
			for _, t := range topics {
				rows = append(rows, append([]string{t.Name, t.ID + sharedNote(t.SharedBy)}, loadCells(t.MsgCount, t.ArrivedPerSecond, strconv.Itoa(t.FailingSubscriptions))...))
			}
			header := []string{"name", "id", "undelivered", "in/s", "failing subscriptions"}
			failed := output.Map(topics, func(t client.TopicInfo) string { return strconv.FormatInt(t.FailedMessages, 10) })
			header = addColumn(header, rows, "failed", failed)
			header = addColumn(header, rows, "problems", output.Map(topics, func(t client.TopicInfo) string { return t.Problems }))
			return a.Show(output.Map(topics, viewOfTopic), header, rows)
		})
	}
	return cmd
}

// loadCells formats the load of a topic or a subscription. messages is nil if the load is not known.
func loadCells(messages *int64, rate float64, failing string) []string {
	if messages == nil {
		return []string{"?", "?", "?"}
	}
	return []string{strconv.FormatInt(*messages, 10), strconv.FormatFloat(rate, 'f', -1, 64), failing}
}

func topicSet(a *app.App) *cobra.Command {
	var s settings.Topic
	cmd := &cobra.Command{Use: "set NAME", Short: "change settings of a topic; flags that are not given change nothing", Args: cmdline.ExactArgs("NAME")}
	s.AddFlags(cmd.Flags(), settings.TopicTable().Changeable())
	yes := lossFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		settings, err := s.Values(cmd.Flags())
		if err != nil {
			return err
		}
		if settings == (client.TopicSettings{}) {
			return exit.Usagef("nothing to change; see: %s --help", cmd.CommandPath())
		}
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			t := c.Topic(args[0])
			notices, err := checkTopicChange(ctx, a, t, settings, *yes)
			if err != nil {
				return err
			}
			if err := t.SetAttributes(ctx, settings); err != nil {
				return err
			}
			printNotices(a, append(notices, notice.LowRateOfTopic(args[0], settings.DedupWindow)...))
			if settings.MaxMsgSize > 0 {
				warnAboutSmallQueues(ctx, a, c, t, settings.MaxMsgSize)
			}
			return afterSaving(showTopic(ctx, a, t, addresses{}))
		})
	}
	return cmd
}

// checkTopicChange is checkQueueChange for a topic.
func checkTopicChange(
	ctx context.Context, a *app.App, t *client.Topic, s client.TopicSettings, yes bool,
) (notices []string, err error) {
	change := notice.Change{Retention: s.MsgRetention, Window: s.Rewind, Now: a.Now}
	current, err := currentPeriods(a, change, func(c *client.Client) (notice.Periods, error) {
		at, err := c.Topic(t.Name()).Attributes(ctx)
		if err != nil {
			return notice.Periods{}, err
		}
		return notice.Periods{Retention: at.MsgRetention, Window: at.Rewind}, nil
	})
	if err != nil {
		return nil, err
	}
	notices = change.OfWindow(t.Name(), current)
	losses := change.LossesOfTopic(ctx, t, current)
	if len(losses) == 0 {
		return append(notices, change.OfSubscriptions(ctx, t)...), nil
	}
	set := func(c *client.Client) error { return c.Topic(t.Name()).SetAttributes(ctx, s) }
	return notices, confirmLosses(ctx, a, losses, yes, t.Name(), set)
}

func topicShow(a *app.App) *cobra.Command {
	return &cobra.Command{
		Use: "show NAME", Short: "show the ARN, settings and counters of a topic", Args: cmdline.ExactArgs("NAME"),
		Long: "Shows a topic, with the ARN that SNS clients use, and the URL for a plain POST.\n" + regionHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				address, err := addressesOf(ctx, a, c.Topic(args[0]))
				if err != nil {
					return err
				}
				return showTopic(ctx, a, c.Topic(args[0]), address)
			})
		},
	}
}

// topicView is the JSON form of a topic's attributes.
type topicView struct {
	Name             string    `json:"name"`
	Filter           string    `json:"filter"`
	Waiting          int64     `json:"waiting"`
	Failed           int64     `json:"failed,omitempty"`
	MaxSize          int       `json:"maxSize"`
	RetentionSeconds int64     `json:"retentionSeconds"`
	Created          time.Time `json:"created"`
	Modified         time.Time `json:"modified"`
	FIFO             bool      `json:"fifo,omitempty"`
	DedupByContent   bool      `json:"dedupByContent,omitempty"`
	DedupPerGroup    bool      `json:"dedupPerGroup,omitempty"`
	RewindSeconds    int64     `json:"rewindSeconds,omitempty"`
	Rewindable       int64     `json:"rewindable,omitempty"`
	OldestRewindable time.Time `json:"oldestRewindable,omitzero"`
	RewindComplete   time.Time `json:"rewindComplete,omitzero"` // earlier messages may be missing from the window
	topicDedup
	addresses
	settings.SitePolicy
	Settings map[string]any `json:"settings"` // all settings, as in a definition file
}

func showTopic(ctx context.Context, a *app.App, t *client.Topic, address addresses) error {
	at, err := t.Attributes(ctx)
	if err != nil {
		return err
	}
	table := settings.TopicTable()
	list := settings.List(table, settings.FromAttributes[client.TopicSettings](table, at))
	v := topicView{Name: t.Name(), Filter: settings.FilterName(at.Filter), Waiting: at.MsgCount, MaxSize: at.MaxMsgSize,
		RetentionSeconds: int64(at.MsgRetention / time.Second), Created: at.Created.UTC(), Modified: at.Modified.UTC(), SitePolicy: settings.SitePolicies[at.Site],
		FIFO: at.FIFO, DedupByContent: at.DedupByContent, DedupPerGroup: at.DedupPerGroup, Settings: settings.Values(list),
		addresses: address, topicDedup: dedupOfTopic(at)}
	v.RewindSeconds, v.Rewindable = int64(at.Rewind/time.Second), at.RewindMsgNum
	v.OldestRewindable = at.OldestRewind.UTC()
	if at.RewindComplete.After(a.Now().Add(-at.Rewind)) {
		v.RewindComplete = at.RewindComplete.UTC()
	}
	subscriptions := subscriptionsWithLoad(ctx, t, "")
	for _, s := range subscriptions {
		v.Failed += s.FailedMessages
	}
	state := [][]string{{"filter", v.Filter}, {"undelivered", undeliveredText(v.Waiting, v.Failed)}}
	if at.Rewind > 0 {
		state = append(state, []string{"rewindable", v.rewindableText()})
	}
	for _, text := range problemsOfAll(ctx, t, subscriptions) {
		state = append(state, []string{"problem", text})
	}
	return a.Show(v, nil, slices.Concat(
		[][]string{{"name", v.Name}}, address.rows(),
		state, settings.Rows(list, nil, "filter", "dedup-window"), v.topicDedup.rows(),
		[][]string{{"created", v.Created.Format(time.RFC3339)}, {"modified", v.Modified.Format(time.RFC3339)}}, v.Rows()))
}

// rewindableText describes the messages in the rewind window.
func (v *topicView) rewindableText() string {
	text := strconv.FormatInt(v.Rewindable, 10)
	if !v.OldestRewindable.IsZero() {
		text += "; the oldest is from " + v.OldestRewindable.Format(time.RFC3339)
	}
	if !v.RewindComplete.IsZero() {
		text += "; complete from " + v.RewindComplete.Format(time.RFC3339) + " on"
	}
	return text
}

func topicDelete(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "delete NAME",
		Short: "delete a topic that has no subscriptions, with the messages in its rewind window",
		Args:  cmdline.ExactArgs("NAME")}
	loss := func(ctx context.Context, c *client.Client, args []string) (d deletion) {
		d.text = "No waiting or failed messages will be deleted: " +
			"the command fails if the topic still has subscriptions."
		switch at, err := c.Topic(args[0]).Attributes(ctx); {
		case errors.Is(err, client.ErrTopicNotExist):
		case err != nil: // a key may have the permission to delete, but not to read
			d.text += fmt.Sprintf("\nAny messages in its rewind window will be deleted, and cannot be counted: %v", err)
		case at.Rewind > 0:
			d.created = at.Created
			d.text += fmt.Sprintf("\nThe %d message(s) in its rewind window will be deleted.", at.RewindMsgNum)
			d.kinds = []string{"window"}
		default:
			d.created = at.Created
		}
		return d
	}
	runAfterConfirmation(a, cmd, "topic", "delete", "deleted", loss, func(ctx context.Context, c *client.Client, args []string) error {
		return c.DeleteTopic(ctx, args[0])
	})
	return cmd
}
