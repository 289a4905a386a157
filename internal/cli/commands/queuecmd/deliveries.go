package queuecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/notice"
	"github.com/opencmq/cmq/internal/cli/output"
)

// deliveriesView is the JSON form of a client.DeliveryPage.
type deliveriesView struct {
	Complete   bool           `json:"complete"` // false: attempts may be missing, as in cmq trace
	Deliveries []deliveryView `json:"deliveries"`
}

// deliveryView is the JSON form of a client.Delivery.
type deliveryView struct {
	Time     time.Time `json:"time"`
	ID       string    `json:"id"`
	Attempt  int       `json:"attempt"`
	Outcome  string    `json:"outcome"`
	Status   string    `json:"status"`
	TookMS   int64     `json:"tookMilliseconds"`
	Response string    `json:"response,omitempty"`
}

func viewOfDelivery(d client.Delivery) deliveryView {
	v := deliveryView{
		Time: d.Time.UTC(), ID: d.ID, Attempt: d.Attempt, Outcome: client.OutcomeFailed,
		Status: strings.TrimPrefix(d.Answer, "status "), TookMS: d.Took.Milliseconds(), Response: d.Response,
	}
	if d.Delivered {
		v.Outcome = client.OutcomeDelivered
	}
	return v
}

func (v deliveryView) row() []string {
	attempt, took := "?", "?"
	if v.Attempt > 0 {
		attempt = strconv.Itoa(v.Attempt)
		took = (time.Duration(v.TookMS) * time.Millisecond).String()
	}
	status := output.OneLine(cmp.Or(v.Status, "-"), output.MaxErrorChars)
	return []string{v.Time.Format("2006-01-02T15:04:05.000Z07:00"), cmp.Or(v.ID, "?"), attempt, v.Outcome, status, took}
}

func subscriptionDeliveries(a *app.App) *cobra.Command {
	var o client.DeliveryOptions
	cmd := &cobra.Command{
		Use: "deliveries TOPIC NAME", Short: "list a subscription's recent delivery attempts, the newest first",
		Args: cmdline.ExactArgs("TOPIC", "NAME"),
		Long: "Lists the finished attempts that the traces have. To see all steps of one message, run: cmq trace ID\n" +
			"The first 256 bytes of an error response are kept if it came from a public address " +
			"or through an agent.\n" +
			"They are shown only to users who may subscribe.",
	}
	f := cmd.Flags()
	f.StringVar(&o.Outcome, "outcome", "", "only attempts with this outcome: delivered or failed")
	f.IntVar(&o.Max, "limit", 20, "maximum number of attempts to show")
	f.StringVar(&o.Position, "position", "", "continue at this position, as printed by an earlier run")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if o.Max < 1 {
			return exit.Usagef("--limit is %d, but must be at least 1", o.Max)
		}
		if !api.AttemptOutcome(o.Outcome).Valid() {
			return exit.Usagef("--outcome is %q, but must be delivered or failed", o.Outcome)
		}
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			found, err := readDeliveries(ctx, c.Topic(args[0]), args[1], o)
			if err != nil {
				return err
			}
			return showDeliveries(a, found)
		})
	}
	return cmd
}

// readDeliveries reads pages until it has o.Max deliveries, or there are no more.
func readDeliveries(
	ctx context.Context, t *client.Topic, name string, o client.DeliveryOptions,
) (all client.DeliveryPage, err error) {
	for limit := o.Max; len(all.Deliveries) < limit; {
		o.Max = min(limit-len(all.Deliveries), api.MaxListedAttempts)
		page, err := t.Deliveries(ctx, name, o)
		if err != nil {
			return all, err
		}
		all.Deliveries = append(all.Deliveries, page.Deliveries...)
		all.Incomplete = all.Incomplete || page.Incomplete
		all.Next = page.Next
		if page.Next == "" {
			break
		}
		o.Position = page.Next
	}
	return all, nil
}

func showDeliveries(a *app.App, found client.DeliveryPage) error {
	views := output.Map(found.Deliveries, viewOfDelivery)
	rows := output.Map(views, deliveryView.row)
	responses := output.Map(views, func(v deliveryView) string { return v.Response })
	header := []string{"time", "message", "attempt", "outcome", "status", "duration"}
	header = addColumn(header, rows, "response", responses)
	view := deliveriesView{Complete: !found.Incomplete, Deliveries: append([]deliveryView{}, views...)}
	if err := a.Show(view, header, rows); err != nil {
		return err
	}
	lacksResponse := func(d client.Delivery) bool {
		return !d.Delivered && d.Response == "" && strings.HasPrefix(d.Answer, "status ")
	}
	if a.Output != "json" && slices.ContainsFunc(found.Deliveries, lacksResponse) {
		fmt.Fprintln(a.Stderr, "responses are kept only from public addresses and agents, and shown only to users who "+
			"may subscribe")
	}
	switch {
	case found.Next != "":
		fmt.Fprintln(a.Stderr, "there may be older attempts; continue with: --position", found.Next)
	case len(views) == 0 && !found.Incomplete && a.Output != "json":
		fmt.Fprintln(a.Stderr, "the traces have no such attempt; they last for the topic's retention and one day")
	}
	if found.Incomplete {
		fmt.Fprintln(a.Stderr, "cmq: warning: attempts may be missing, because some traces are gone or unreachable; "+
			"a restored backup has no traces")
	}
	return nil
}

func subscriptionResend(a *app.App) *cobra.Command {
	return &cobra.Command{
		Use: "resend TOPIC NAME ID", Short: "deliver one message of the topic's history to a subscription again",
		Args: cmdline.ExactArgs("TOPIC", "NAME", "ID"),
		Long: "Gives the subscription a message again, with its original ids.\n" +
			"An endpoint that remembers ids takes it for a repeat.\n" +
			"The topic needs a rewind window (see --rewind in cmq topic set), and the subscription's\n" +
			"filters must accept the message. It is delivered outside any order, and holds back no other message.\n" +
			"The command does not wait for the delivery; see it with: cmq subscription deliveries",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				t := c.Topic(args[0])
				if err := t.Resend(ctx, args[1], args[2]); err != nil {
					return err
				}
				if at, err := t.Subscription(ctx, args[1]); err == nil { // an optional note
					printNotices(a, notice.Paused(t, args[1], at))
				}
				return a.PrintDone("queued", args[2])
			})
		},
	}
}

// noteUnhurriedRetries follows a resume or a new URL, and says why the waiting retries are not attempted now.
func noteUnhurriedRetries(ctx context.Context, a *app.App, t *client.Topic, name string) {
	if at, err := t.Subscription(ctx, name); err == nil { // an optional note
		printNotices(a, slices.Concat(notice.RetriesNeedUpgrade(ctx, t, name, at), notice.Paused(t, name, at)))
	}
}
