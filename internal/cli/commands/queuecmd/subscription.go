package queuecmd

import (
	"context"
	"fmt"
	"reflect"
	"slices"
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
	"github.com/opencmq/cmq/internal/cli/notice"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/cli/settings"
	"github.com/opencmq/cmq/internal/delivery/pacing"
)

// Subscription builds cmq subscription.
func Subscription(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "subscription", Short: "create, list, change and delete the subscriptions of a topic",
		Long: "A subscription delivers the messages of its topic that match its filter to one destination.\n" +
			"If the topic filters by tags, a subscription without --tag gets all messages.\n\n" +
			"In place of TOPIC NAME, you can give TOPIC/NAME, the subscription's id or its ARN. In place of NAME, you can\n" +
			"give the destination, such as 'queue invoices' or https://example.com.",
	}
	cmd.AddCommand(subscriptionCreate(a), subscriptionList(a), subscriptionShow(a), subscriptionSet(a), subscriptionDelete(a),
		subscriptionPause(a, "pause",
			"pause a subscription's deliveries; the retention stops, unless another account owns the topic",
			"paused", true),
		subscriptionPause(a, "resume", "resume delivery after a pause, and retry waiting messages now",
			"resumed", false),
		subscriptionClearTags(a), subscriptionTest(a), subscriptionTestPolicy(a),
		subscriptionRewind(a), subscriptionDeliveries(a), subscriptionResend(a))
	a.TargetFlags(cmd.Commands()...)
	return cmdline.Group(cmd)
}

func subscriptionCreate(a *app.App) *cobra.Command {
	var f settings.Subscription
	cmd := &cobra.Command{
		Use: "create TOPIC NAME --queue QUEUE", Short: "create a subscription", Args: cmdline.ExactArgs("TOPIC", "NAME"),
		Long: "Subscribes a queue, a URL, a function, a mail address or a phone number to a topic.\n" +
			"Any 2xx status counts as a delivery, so --function does not suit Lambda's emulator; for Lambda handlers, see: cmq receive --help\n" +
			"If the cluster cannot reach the URL's network, run an agent in that network, and add --agent NAME; see: cmq agent",
	}
	f.AddFlags(cmd.Flags(), settings.SubscriptionTable().Initial())
	f.AddTargetFlags(cmd.Flags())
	var start settings.Start
	start.AddFrom(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		s, err := f.Values(cmd.Flags())
		if err != nil {
			return err
		}
		settings.CheckHeaderFilterSize(&s, a.IfRefused)
		s.Protocol, s.Endpoint, err = f.Target()
		if err != nil {
			return err
		}
		if s.Push.Agent != nil && *s.Push.Agent != "" && !api.Protocol(s.Protocol).SupportsAgents() {
			return exit.Usagef("--agent applies only to --http and --function; the cluster makes the other deliveries itself")
		}
		if err := settings.RefuseTolerated(settings.SubscriptionChange(&s).Ineffective(nil, 0)); err != nil {
			return err
		}
		replays := cmd.Flags().Changed(start.Flag)
		if _, err := start.Time(a.Now()); err != nil && replays {
			return err
		}
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) (err error) {
			var id string
			if replays {
				id, err = subscribeFrom(ctx, a, c.Topic(args[0]), args[1], s, &start)
			} else {
				id, err = c.Topic(args[0]).Subscribe(ctx, args[1], s)
			}
			if err != nil {
				return err
			}
			warnAboutSubscription(ctx, a, c, args[0], args[1])
			if strings.Contains(s.Endpoint, "/2015-03-31/functions/") { // the path of Lambda's Invoke
				fmt.Fprintln(a.Stderr, "cmq: warning: Lambda and its emulator answer 200 even if the handler fails, so failed messages would be lost; "+
					"subscribe a queue instead, and run: cmq receive QUEUE --follow --lambda 127.0.0.1:9001")
			}
			return a.Show(viewOfSubscription(client.SubscriptionInfo{ID: id, Name: args[1], Protocol: s.Protocol, Endpoint: api.MaskURL(s.Endpoint)}), nil,
				[][]string{{"created", args[1], id}})
		})
	}
	return cmd
}

func subscriptionSet(a *app.App) *cobra.Command {
	var f settings.Subscription
	cmd := &cobra.Command{
		Use: "set TOPIC NAME", Short: "change a subscription; flags that are not given change nothing", Args: cmdline.ExactArgs("TOPIC", "NAME"),
		Long: "Changes the settings whose flags are given. New tags or keys replace the old ones.\n" +
			"With --url, waiting messages and retries go to the new URL, and failed messages stay for a redrive.\n" +
			"The URL of a subscription with the format sns or sns-raw cannot be changed.",
	}
	f.AddFlags(cmd.Flags(), settings.SubscriptionTable().Changeable())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		s, err := f.Values(cmd.Flags())
		if err != nil {
			return err
		}
		settings.CheckHeaderFilterSize(&s, a.IfRefused)
		if cmd.Flags().Changed("url") && s.NewEndpoint == "" {
			return exit.Usagef("--url is empty; give the new URL")
		}
		if reflect.DeepEqual(s, client.Subscription{}) {
			if cmd.Flags().Changed("endpoint") {
				return exit.Usagef("nothing to change; --endpoint is the address of the cluster, and --url changes the " +
					"URL of the subscription")
			}
			return exit.Usagef("nothing to change; see: %s --help", cmd.CommandPath())
		}
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			if err := checkSubscriptionEffects(ctx, a, args[0], args[1], &s); err != nil {
				return err
			}
			t := c.Topic(args[0])
			ofNewURL := notice.NewURL(ctx, t, args[1], &s)
			if err := t.SetSubscription(ctx, args[1], s); err != nil {
				return err
			}
			printNotices(a, ofNewURL)
			if s.NewEndpoint != "" || (s.Push.Paused != nil && !*s.Push.Paused) {
				noteUnhurriedRetries(ctx, a, t, args[1])
			}
			filters := len(s.FilterTags)+len(s.BindingKeys)+len(s.FilterHeaders) > 0
			if filters || s.Push.QueueDelay != nil || s.NotifyContentFormat != "" {
				warnAboutSubscription(ctx, a, c, args[0], args[1])
			}
			return afterSaving(showSubscription(ctx, a, t, args[1], client.AWSAddress{}))
		})
	}
	return cmd
}

func subscriptionList(a *app.App) *cobra.Command {
	var search string
	cmd := &cobra.Command{Use: "list TOPIC", Short: "list the subscriptions of a topic", Args: cmdline.ExactArgs("TOPIC")}
	cmd.Flags().StringVar(&search, "search", "", "only subscriptions whose names contain this text")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			all, err := connection.ListSubscriptions(ctx, c.Topic(args[0]), client.ListOptions{Search: search, WithLoad: true})
			if err != nil {
				return err
			}
			rows := [][]string{}
			for _, s := range all {
				failing := "no"
				if s.Failing {
					failing = "yes"
				}
				discarded, failed := strconv.FormatInt(s.Discarded, 10), strconv.FormatInt(s.FailedMessages, 10)
				filtered := strconv.FormatInt(s.Filtered, 10)
				if s.MsgCount == nil {
					discarded, failed, filtered = "?", "?", "?"
				}
				load := loadCells(s.MsgCount, s.ArrivedPerSecond, failing)
				rows = append(rows, slices.Concat([]string{s.Name, s.Protocol, s.Endpoint, s.ID}, load, []string{discarded, failed, filtered}))
			}
			header := []string{"name", "protocol", "endpoint", "id", "undelivered", "in/s", "failing", "discarded", "failed", "filtered"}
			problems := output.Map(all, func(s client.SubscriptionInfo) string { return s.Problems })
			header = addColumn(header, rows, "problems", problems)
			if err := a.Show(output.Map(all, viewOfSubscription), header, rows); err != nil || a.Output == "json" {
				return err
			}
			for _, line := range problemsOfAll(ctx, c.Topic(args[0]), all) {
				fmt.Fprintln(a.Stderr, line)
			}
			return nil
		})
	}
	return cmd
}

func subscriptionShow(a *app.App) *cobra.Command {
	return &cobra.Command{
		Use: "show TOPIC NAME", Short: "show the ARN, settings and counters of a subscription", Args: cmdline.ExactArgs("TOPIC", "NAME"),
		Long: "Shows a subscription, with the ARN that SNS clients get. Keep that ARN private: as with SNS, it may be enough to unsubscribe.",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				address, err := c.Topic(args[0]).SubscriptionAWSAddress(ctx, args[1], awsRegion(a))
				if err != nil {
					return err
				}
				return showSubscription(ctx, a, c.Topic(args[0]), args[1], address)
			})
		},
	}
}

// subscriptionView is the JSON form of a subscription's attributes.
type subscriptionView struct {
	Topic       string    `json:"topic"`
	Name        string    `json:"name"`
	Protocol    string    `json:"protocol"`
	Endpoint    string    `json:"endpoint"`
	Tags        []string  `json:"tags"`
	Keys        []string  `json:"keys"`
	Headers     []string  `json:"headers"` // the header filter
	Waiting     int64     `json:"waiting"`
	Strategy    string    `json:"strategy"`
	Format      string    `json:"format"`
	Paused      bool      `json:"paused"`
	Signed      bool      `json:"signed"`
	Rate        int       `json:"rate"`
	Concurrency int       `json:"concurrency"`
	Ordered     bool      `json:"ordered"`
	FIFO        bool      `json:"fifo"`
	PerGroup    int       `json:"maxInFlightPerGroup"`
	DeadLetter  string    `json:"deadLetter"`
	CA          string    `json:"ca"`
	Agent       string    `json:"agent"`
	Agents      *int      `json:"agents"` // the number of connected agents; null if the subscription has no agent, or the number is unknown
	Created     time.Time `json:"created"`
	Modified    time.Time `json:"modified"`

	FilterPolicy      string `json:"filterPolicy,omitempty"`
	FilterPolicyScope string `json:"filterPolicyScope,omitempty"`
	Confirmation      string `json:"confirmation,omitempty"` // only if an SNS client has created the subscription

	Failed            int64  `json:"failed,omitempty"`
	Filtered          int64  `json:"filtered,omitempty"`
	AwaitedDeadLetter string `json:"awaitedDeadLetter,omitempty"`

	Problems string      `json:"problems,omitempty"`
	Replay   *replayView `json:"replay,omitempty"`

	LastSuccess  time.Time `json:"lastSuccess,omitzero"`
	LastFailure  time.Time `json:"lastErrorTime,omitzero"`
	LastError    string    `json:"lastError,omitempty"`
	Failures     int64     `json:"consecutiveFailures,omitempty"`
	FailingSince time.Time `json:"failingSince,omitzero"`
	CircuitOpen  bool      `json:"circuitOpen,omitempty"`
	Blocked      bool      `json:"blocked,omitempty"`

	CurrentConcurrency int       `json:"currentConcurrency,omitempty"`
	ThrottledUntil     time.Time `json:"throttledUntil,omitzero"`
	Oldest             time.Time `json:"oldest,omitzero"`
	Slowdown           string    `json:"slowdown,omitempty"`

	client.AWSAddress
	discardsView
	Settings map[string]any `json:"settings"` // all settings, as in a definition file

	needsAgentLevel bool // it has a setting that not every agent supports; see api.PushAttributes.AgentLevel
}

func showSubscription(ctx context.Context, a *app.App, t *client.Topic, name string, address client.AWSAddress) error {
	at, err := t.Subscription(ctx, name)
	if err != nil {
		return err
	}
	p, table := &at.Push, settings.SubscriptionTable()
	list := settings.List(table, settings.FromAttributes[client.Subscription](table, at))
	v := subscriptionView{Topic: t.Name(), Name: name, Protocol: at.Protocol, Endpoint: at.Endpoint, Tags: append([]string{}, at.FilterTags...),
		Keys: append([]string{}, at.BindingKeys...), Headers: append([]string{}, at.FilterHeaders...), Waiting: at.MsgCount, Strategy: at.NotifyStrategy,
		Format: at.NotifyContentFormat, Settings: settings.Values(list), AWSAddress: address,
		Paused: settings.DerefOrZero(p.Paused), Signed: at.Signed, Rate: settings.DerefOrZero(p.Rate), Concurrency: settings.DerefOrZero(p.Concurrency),
		Ordered: settings.DerefOrZero(p.Ordered), FIFO: settings.DerefOrZero(p.FIFO), PerGroup: settings.DerefOrZero(p.MaxInFlightPerGroup),
		DeadLetter: settings.DerefOrZero(p.DeadLetter), CA: settings.DerefOrZero(p.CA), Agent: settings.DerefOrZero(p.Agent), Agents: at.Agents,
		Created: at.Created.UTC(), Modified: at.Modified.UTC(), Failed: at.FailedMessages, AwaitedDeadLetter: at.AwaitedDeadLetter,
		FilterPolicy: settings.DerefOrZero(at.FilterPolicy), FilterPolicyScope: at.FilterPolicyScope, Confirmation: at.Confirmation,
		LastSuccess: at.Status.LastSuccess.UTC(), LastFailure: at.Status.LastFailure.UTC(), LastError: at.Status.LastError, Failures: at.Status.Failures,
		FailingSince: at.Status.FailingSince.UTC(), CircuitOpen: at.Status.CircuitOpen, Blocked: at.Status.Blocked, discardsView: viewOfDiscards(at.Discards)}
	v.needsAgentLevel = slices.ContainsFunc(list, func(item settings.Item) bool {
		isOptional := item.Key == "push-headers" || item.Key == "standard-webhooks"
		return !item.Empty && (isOptional || item.Row.AddedIn > api.FloorLevel)
	})
	v.Filtered, v.CurrentConcurrency = at.Filtered, at.Status.Concurrency
	v.ThrottledUntil, v.Oldest = at.Status.ThrottledUntil.UTC(), at.Status.Oldest.UTC()
	v.Slowdown = at.Status.Slowdown
	v.Replay = viewOfReplay(&at.Replay)
	rows := [][]string{
		{"topic", v.Topic}, {"name", v.Name}, {"protocol", v.Protocol}, {"endpoint", v.Endpoint},
		{"tags", strings.Join(v.Tags, ", ")}, {"keys", strings.Join(v.Keys, ", ")},
		{"undelivered", v.waitingText()}, {"strategy", table.Find("notifyStrategy").Word(v.Strategy)}, {"format", settings.FormatName(v.Format)},
	}
	if !v.Oldest.IsZero() {
		age := output.Duration(max(time.Since(v.Oldest), 0).Truncate(time.Second))
		oldest := []string{"oldest message", fmt.Sprintf("%s (%s old)", v.Oldest.Format(time.RFC3339), age)}
		rows = slices.Insert(rows, len(rows)-2, oldest)
	}
	rows = slices.Insert(rows, 2, addressRows(address)...)
	if v.Failed > 0 {
		rows = append(rows, []string{"failed", fmt.Sprintf("%d (to deliver them again, run: cmq subscription redrive %s %s)", v.Failed, v.Topic, v.Name)})
	}
	rest := settings.Rows(list, nil, "tag", "key", "strategy", "format", "filter-header", "filter-policy", "confirmation",
		"paused", "rate", "pacing", "dead-letter", "awaited-dead-letter", "ca", "agent")
	before, after := v.pushRows()
	rows = slices.Concat(rows, v.Replay.rows(), v.discardRows(), v.statusRows(), before, rest, after)
	rows = append(rows, []string{"created", v.Created.Format(time.RFC3339)}, []string{"modified", v.Modified.Format(time.RFC3339)})
	for _, s := range subscriptionsWithLoad(ctx, t, name) {
		if strings.EqualFold(s.Name, name) {
			v.Problems = s.Problems
			for _, text := range explainProblems(ctx, t, &s) {
				text, _, _ = strings.Cut(text, "; see: cmq subscription show") // that is this command
				rows = append(rows, []string{"problem", text})
			}
		}
	}
	return a.Show(v, nil, rows)
}

// statusRows returns table rows for the latest attempts to deliver to the endpoint. There are none before the first attempt.
func (v *subscriptionView) statusRows() [][]string {
	if v.LastSuccess.IsZero() && v.LastFailure.IsZero() {
		return nil
	}
	state, success, failure, circuit := "working", "-", "-", "closed"
	if v.Failures > 0 {
		state = fmt.Sprintf("failing since %s; failed attempts: %d", v.FailingSince.Format(time.RFC3339), v.Failures)
	}
	if v.Blocked {
		state = "blocked by the cluster's configuration (messages wait and use no attempts; an operator must check push.allow, " +
			"the mail server or the SMS gateway; for local development, cmq dev --any-aws-key allows private networks)"
	}
	if !v.LastSuccess.IsZero() {
		success = v.LastSuccess.Format(time.RFC3339)
	}
	if !v.LastFailure.IsZero() {
		failure = output.OneLine(v.LastError, output.MaxErrorChars) + " at " + v.LastFailure.Format(time.RFC3339)
	}
	if v.CircuitOpen {
		circuit = fmt.Sprintf("open (after %s; new messages wait until the endpoint takes one)",
			output.OneLine(v.LastError, output.MaxErrorChars))
	}
	rows := [][]string{{"delivery", state}, {"last success", success}, {"last error", failure}, {"circuit", circuit}}
	if !v.ThrottledUntil.IsZero() { // the last error need not be the cause, because a running attempt can fail later
		until := "until " + v.ThrottledUntil.Format(time.RFC3339)
		rows = append(rows, []string{"throttled", until + " (the endpoint was busy or unavailable; all messages wait)"})
	}
	if v.CurrentConcurrency > 0 {
		rows = append(rows, []string{"current concurrency", fmt.Sprintf("%d (at the last attempt)", v.CurrentConcurrency)})
	}
	if v.Slowdown != "" {
		rows = append(rows, []string{"slowed down", v.slowdownText()})
	}
	return rows
}

// slowdownText says why pacing holds the backlog back, and how to turn that off.
func (v *subscriptionView) slowdownText() string {
	why := output.OneLine(v.Slowdown, output.MaxErrorChars) // a reason of a later release
	switch v.Slowdown {
	case client.SlowedByRefusals:
		why = "the endpoint often answers 429 or 503, which pauses all messages"
	case client.SlowedByErrors:
		why = "the endpoint's errors have lowered the concurrency"
	}
	command := fmt.Sprintf("cmq subscription set %s %s --pacing fixed", v.Topic, v.Name)
	if v.Concurrency == 0 && v.CurrentConcurrency > pacing.BaseConcurrency { // the switch alone would lower it further
		ofAllAgents := int64(v.CurrentConcurrency * max(settings.DerefOrZero(v.Agents), 1))
		command += fmt.Sprint(" --concurrency ", min(ofAllAgents, api.DefaultLimits().PushConcurrency.Max))
	}
	return fmt.Sprintf("%s (if its errors do not mean overload, run: %s)", why, command)
}

// pushRows returns table rows for the settings that are in use and need other words than settings.Rows has.
func (v *subscriptionView) pushRows() (before, after [][]string) {
	add := func(rows *[][]string, inUse bool, name, value string) {
		if inUse {
			*rows = append(*rows, []string{name, value})
		}
	}
	add(&before, v.Filtered > 0, "filtered out", fmt.Sprintf("%d (published messages that did not match)", v.Filtered))
	add(&before, len(v.Headers) > 0, "headers", strings.Join(v.Headers, ", "))
	add(&before, v.FilterPolicy != "", "filter policy", compactJSON(v.FilterPolicy))
	add(&before, v.Confirmation != "", "confirmation", v.confirmationText())
	add(&before, v.Paused, "paused", "yes")
	add(&before, v.Signed, "signed", "yes")
	add(&before, v.Rate > 0, "rate", strconv.Itoa(v.Rate)+" per second")
	fixed := v.Settings["pacing"] == client.FixedPacing
	add(&after, fixed, "pacing", "fixed")
	add(&after, v.DeadLetter != "", "dead-letter queue", v.DeadLetter)
	add(&after, v.AwaitedDeadLetter != "", "dead-letter queue", v.AwaitedDeadLetter+" (no effect until this queue is created)")
	add(&after, v.CA != "", "CA certificates", "custom")
	add(&after, v.Agent != "", "agent", v.agentText())
	return before, after
}

// waitingText formats the number of undelivered messages. It suggests cmq subscription test, which gives advice about the
// endpoint's response.
func (v *subscriptionView) waitingText() string {
	count := undeliveredText(v.Waiting, v.Failed)
	if v.Waiting == 0 || v.Paused || v.Agent != "" { // the rows for paused and agent give the reason
		return count
	}
	return fmt.Sprintf("%s (to check the endpoint, run: cmq subscription test %s %s)", count, v.Topic, v.Name)
}

// confirmationText formats the state of a subscription that an SNS client has created.
func (v *subscriptionView) confirmationText() string {
	if v.Confirmation == client.Confirmed {
		return v.Confirmation
	}
	return v.Confirmation + " (it gets no messages, and is deleted after 48 hours unless the owner of the endpoint confirms it)"
}

// agentText formats the agent's name, with the number of connected agents.
func (v *subscriptionView) agentText() string {
	switch {
	case v.Agents == nil:
		return v.Agent
	case *v.Agents == 0 && v.needsAgentLevel:
		return v.Agent + " (no agent that supports all these settings is connected, so messages wait)"
	case *v.Agents == 0:
		return v.Agent + " (no agent is connected, so messages wait)"
	}
	return fmt.Sprintf("%s (%d connected)", v.Agent, *v.Agents)
}

func subscriptionDelete(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "delete TOPIC NAME", Short: "delete a subscription with its undelivered and failed messages", Args: cmdline.ExactArgs("TOPIC", "NAME")}
	loss := func(ctx context.Context, c *client.Client, args []string) deletion {
		at, err := c.Topic(args[0]).Subscription(ctx, args[1])
		if err != nil { // a key may have the permission to delete, but not to read
			text := fmt.Sprintf("Its waiting and failed messages will be deleted, and cannot be counted: %v", err)
			return deletion{text: text}
		}
		d := deletion{created: at.Created}
		d.text = fmt.Sprintf("Its %d waiting and %d failed message(s) will be deleted.", at.MsgCount, at.FailedMessages)
		if at.Replay.State == client.ReplayRunning {
			d.also(at.Replay.Remaining, "Its replay ends, with %d message(s) left.")
		}
		return d
	}
	runAfterConfirmation(a, cmd, "subscription", "delete", "deleted", loss, func(ctx context.Context, c *client.Client, args []string) error {
		return c.Topic(args[0]).Unsubscribe(ctx, args[1])
	})
	return cmd
}

func subscriptionPause(a *app.App, verb, short, done string, paused bool) *cobra.Command {
	return onSubscription(a, verb, short, done, func(ctx context.Context, t *client.Topic, name string) error {
		err := t.SetSubscription(ctx, name, client.Subscription{Push: client.PushSettings{Paused: &paused}})
		if err == nil && !paused {
			noteUnhurriedRetries(ctx, a, t, name)
		}
		return err
	})
}

func subscriptionClearTags(a *app.App) *cobra.Command {
	return onSubscription(a, "clear-tags", "remove all tags, so that the subscription gets every message of a topic that filters by tags", "cleared",
		func(ctx context.Context, t *client.Topic, name string) error { return t.ClearFilterTags(ctx, name) })
}

func onSubscription(a *app.App, verb, short, done string, do func(context.Context, *client.Topic, string) error) *cobra.Command {
	return &cobra.Command{
		Use: verb + " TOPIC NAME", Short: short, Args: cmdline.ExactArgs("TOPIC", "NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				if err := do(ctx, c.Topic(args[0]), args[1]); err != nil {
					return err
				}
				return a.PrintDone(done, args[1])
			})
		},
	}
}
