package messagecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/sentence"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/cli/worker"
)

// Receive builds cmq receive.
func Receive(a *app.App) *cobra.Command {
	var r receiveOptions
	cmd := &cobra.Command{
		Use: "receive QUEUE", Short: "receive messages", Args: cmdline.ExactArgs("QUEUE"),
		Long: "Receives up to --limit messages and prints them. They stay in flight (hidden from other consumers) for --visibility-timeout, or for\n" +
			"the queue's visibility timeout. Then they become ready again, unless they were deleted with --delete or with cmq delete.\n" +
			"To keep a message in flight for longer, use cmq extend. To make it ready again now, use cmq release.\n" +
			"-o json prints one JSON object per line. The exit code is 3 if there was no message.\n\n" +
			"The table shows the beginning of each body. With --delete, it has whole bodies, headers and attributes,\n" +
			"with control characters escaped. To save messages so that cmq send can read them again, use -o json.\n\n" +
			"--body adds a newline to each body. To copy bodies byte for byte through a pipe, use --raw for one message and --null for many; see\n" +
			"the examples.\n\n" +
			"--follow keeps receiving until Ctrl-C (exit code 130) or SIGTERM (exit code 0). With --exec, a shell runs COMMAND for each message,\n" +
			"with the body on standard input. The environment has CMQ_MSG_ID, CMQ_MSG_QUEUE, CMQ_MSG_RECEIVES (counted from 1), CMQ_MSG_SENT and\n" +
			"CMQ_MSG_HANDLE, and each header as CMQ_HEADER_NAME. If several header names give the same variable, as a-b and a_b do, the later\n" +
			"ones get the suffixes _2, _3 and so on. CMQ_MSG_HEADERS has all headers as JSON.\n" +
			"CMQ_MSG_GROUP, CMQ_MSG_DEDUP_ID and CMQ_MSG_PRIORITY have the message's group id, deduplication id and priority.\n" +
			"\nCMQ_MSG_UUID has the id that an SQS or SNS sender got. CMQ_MSG_ATTRIBUTES and CMQ_MSG_SYSTEM_ATTRIBUTES have the typed attributes\n" +
			"and the system attributes as JSON; a variable is omitted, with a warning, if it has more than 100 KiB.\n\n" +
			"The message stays in flight for as long as the command runs. The command's exit code then decides what happens to the message:\n\n" +
			"  0       it is deleted\n" +
			"  65      it goes to the dead-letter queue, with the last line of the command's standard error as the reason\n" +
			"  other   it is retried after 1s, then 2s, 4s and so on up to 5m, until the queue's dead-letter policy applies\n\n" +
			"After the first signal, no more messages are received, and the commands of --exec have 30s to finish. Unfinished messages are\n" +
			"delivered again.\n\n" + handlerHelp,
		Example: "  cmq receive orders --wait 30s --delete\n" +
			"  cmq receive orders --raw | cmq send copies\n" +
			"  cmq receive orders --null --limit 100 | cmq send copies --null\n" +
			"  cmq receive orders --follow --exec './ship.sh' --concurrency 4 --exec-timeout 10m\n" +
			"  cmq receive orders --follow --lambda 127.0.0.1:9001 --exec ./bootstrap --concurrency 4\n" +
			"  cmq receive orders --follow --post http://127.0.0.1:8080/orders --metrics-addr :9100",
	}
	f := cmd.Flags()
	f.IntVar(&r.max, "limit", 1, "maximum number of messages to receive")
	flagvalue.DurationVar(f, &r.wait, "wait", 0, "how long to wait for a message, up to 30s")
	flagvalue.DurationVar(f, &r.lock, "visibility-timeout", 0, "how long the messages stay in flight, 1s to 12h; default: the queue's setting")
	f.BoolVar(&r.delete, "delete", false, "delete the messages after they are printed")
	f.BoolVar(&r.bodies, "body", false, "print only the bodies, each followed by a newline")
	f.BoolVar(&r.raw, "raw", false, "print only the body of one message, byte for byte, without a newline")
	f.BoolVar(&r.null, "null", false, "print only the bodies, each followed by a NUL byte, for cmq send --null or xargs -0")
	f.BoolVar(&r.follow, "follow", false, "keep receiving until Ctrl-C, or until --limit messages if --limit is given")
	f.StringVar(&r.command, "exec", "", "with --follow: run this `COMMAND` for each message, and delete the message if the command succeeds; "+
		"with --lambda: the command that starts the handler")
	f.IntVar(&r.parallel, "concurrency", 1, "with --exec, --lambda or --post: how many commands or calls run at once")
	f.StringVar(&r.pacing, "pacing", "adaptive",
		"with --exec, --lambda or --post: adaptive (frequent 429 or 503 answers pause all messages), "+
			"or fixed (only five refusals in a row do)")
	flagvalue.DurationVar(f, &r.execTimeout, "exec-timeout", 0,
		"how long a command or call may run before its messages are retried; 0s means no limit for --exec, and for --lambda and --post "+
			"the visibility timeout, but at least 1m")
	r.handler.addFlags(f)
	a.TargetFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if r.max < 1 {
			return exit.Usagef("--limit must be at least 1")
		}
		if err := r.checkFlags(cmd.Flags()); err != nil {
			return err
		}
		const outOfRange = "--visibility-timeout must be between 1s and 12h"
		if cmd.Flags().Changed("visibility-timeout") && r.lock < time.Second {
			return exit.Usagef(outOfRange)
		}
		if r.lock > maxLockDuration {
			a.IfRefused(outOfRange)
		}
		if !cmd.Flags().Changed("wait") {
			r.wait = client.QueueWait
		} else if r.wait < 0 || r.wait > 30*time.Second { // the server would shorten the wait without an error
			return exit.Usagef("--wait must be between 0s and 30s")
		}
		if r.handler.isChosen() || r.command != "" {
			return r.handler.run(cmd, a, args[0], r.workerConfig(a))
		}
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			r.table = receiveTable{ids: shownIDs(ctx, a, c, api.MsgID.UUID), whole: r.delete}
			run := r.run
			if r.follow {
				run = r.runFollow
			}
			return interrupt.CatchBrokenPipe(func() error { return run(ctx, a, c.Queue(args[0])) })
		})
	}
	return cmd
}

type receiveOptions struct {
	max            int
	wait, lock     time.Duration
	delete, bodies bool
	raw, null      bool // output formats that print only bodies
	table          receiveTable
	size           receiveSize

	follow      bool
	command     string
	parallel    int
	pacing      string
	execTimeout time.Duration // for one run of the command
	handler     handlerOptions
}

// checkFlags sets the values that other flags imply, and rejects invalid combinations.
func (r *receiveOptions) checkFlags(f *pflag.FlagSet) error {
	if r.follow && !f.Changed("limit") {
		r.max = 0
	}
	r.bodies = r.bodies || r.raw || r.null
	if err := r.handler.checkFlags(f); err != nil {
		return err
	}
	mode := "" // the flag that selects a handler
	for _, name := range []string{"exec", "lambda", "post"} {
		if f.Changed(name) {
			mode = "--" + name
		}
	}
	switch {
	case r.raw && r.null:
		return exit.Usagef("--raw and --null cannot be used together")
	case r.raw && r.max != 1 && mode == "":
		return exit.Usagef("--raw prints one message, because it writes no separator between messages; for many, use --null")
	case f.Changed("exec") && strings.TrimSpace(r.command) == "":
		return exit.Usagef("--exec is empty: give the command to run for each message")
	case mode == "" && (f.Changed("concurrency") || f.Changed("exec-timeout")):
		return exit.Usagef("--concurrency and --exec-timeout need --exec, --lambda or --post")
	case mode == "" && f.Changed("pacing"):
		return exit.Usagef("--pacing needs --exec, --lambda or --post")
	case r.pacing != "adaptive" && r.pacing != "fixed":
		return exit.Usagef("--pacing must be adaptive or fixed; got %q", r.pacing)
	case mode == "":
		return nil
	case !r.follow:
		return exit.Usagef("%s needs --follow; to process only some messages, also add --limit N", mode)
	case r.delete || r.bodies:
		return exit.Usagef("%s cannot be used with --delete, --body, --raw or --null: the handler gets the body, and the message is deleted if the "+
			"handler succeeds", mode)
	case r.parallel < 1 || r.execTimeout < 0:
		return exit.Usagef("--concurrency must be at least 1, and --exec-timeout cannot be negative")
	}
	return nil
}

// workerConfig returns the settings that all kinds of handlers share.
func (r *receiveOptions) workerConfig(a *app.App) worker.Config {
	o := client.ConsumerOptions{Concurrency: r.parallel, Prefetch: -1, Visibility: r.lock, HandlerTimeout: r.execTimeout}
	if r.wait > 0 {
		o.Wait = r.wait
	}
	return worker.Config{
		Command: r.command, Environ: a.Environ, MaxMessages: r.max, FixedPacing: r.pacing == "fixed", Consumer: o,
		Stdout: a.Stdout, Stderr: a.Stderr,
	}
}

// runFollow prints messages as they arrive, until a signal or until --limit is reached.
func (r *receiveOptions) runFollow(ctx context.Context, a *app.App, q *client.Queue) error {
	if r.wait <= 0 {
		r.wait = 10 * time.Second
	}
	silent := false
	for got := 0; r.max == 0 || got < r.max; {
		limit := math.MaxInt
		if r.max > 0 {
			limit = r.max - got
		}
		n, err := r.receiveBatch(ctx, a, q, limit, r.wait)
		got += n
		switch {
		case ctx.Err() != nil:
			return interrupt.Result(ctx)
		case err == nil:
			silent = false
		case errors.Is(err, client.ErrNoMessage):
		case !client.Temporary(err):
			return err
		default:
			if !silent {
				fmt.Fprintf(a.Stderr, "cmq: the receive failed, retrying: %v\n", sentence.Of(err))
				silent = true
			}
			interrupt.Sleep(ctx, max(time.Second, client.RetryAfter(err)))
		}
	}
	return nil
}

// run receives up to --limit messages in batches. Only the first request waits for messages.
func (r *receiveOptions) run(ctx context.Context, a *app.App, q *client.Queue) error {
	for got, wait := 0, r.wait; got < r.max; wait = 0 {
		n, err := r.receiveBatch(ctx, a, q, r.max-got, wait)
		if errors.Is(err, client.ErrNoMessage) && got > 0 {
			return nil
		}
		if err != nil {
			return err
		}
		got += n
	}
	return nil
}

// messageView is the JSON form of a message.
type messageView struct {
	api.MessageRecord
	Handle       string    `json:"receiptHandle"`
	Enqueued     time.Time `json:"enqueued"`
	FirstDequeue time.Time `json:"firstDequeue"`
	NextVisible  time.Time `json:"nextVisible"`
	DequeueCount int       `json:"dequeueCount"`
	originView
}

// originView describes the source of a dead letter. It is empty for other messages.
type originView struct {
	QueueID      string    `json:"originalQueueId,omitempty"`
	Queue        string    `json:"originalQueueName,omitempty"` // only for peeked messages, and only if the queue still exists
	Topic        string    `json:"originalTopicName,omitempty"` // likewise, for the dead letter of a subscription
	Subscription string    `json:"originalSubscriptionName,omitempty"`
	Enqueued     time.Time `json:"originalEnqueued,omitzero"`
	Count        int       `json:"originalDequeueCount,omitempty"`
	Reason       string    `json:"originalDeadLetterReason,omitempty"`
	Error        string    `json:"originalDeadLetterError,omitempty"` // the error text of the consumer that gave it up
}

func viewOfOrigin(o *client.Origin) originView {
	if o == nil {
		return originView{}
	}
	return originView{QueueID: o.QueueID, Queue: o.Source.Queue, Topic: o.Source.Topic, Subscription: o.Source.Subscription,
		Enqueued: o.Enqueued.UTC(), Count: o.DequeueCount, Reason: o.Reason, Error: o.Error}
}

func viewOfMessage(m *client.Message) messageView {
	return messageView{MessageRecord: recordOf(m), Handle: m.Handle, Enqueued: m.Enqueued.UTC(), FirstDequeue: m.FirstDequeue.UTC(),
		NextVisible: m.NextVisible.UTC(), DequeueCount: m.DequeueCount, originView: viewOfOrigin(m.Origin)}
}

func (r *receiveOptions) print(a *app.App, messages []client.Message) error {
	if i := slices.IndexFunc(messages, func(m client.Message) bool { return r.null && strings.Contains(m.Body, "\x00") }); i >= 0 {
		return fmt.Errorf("message %s contains a NUL byte, which --null uses to separate messages; the message stays in the queue. Use -o json and cmq send --jsonl", messages[i].ID)
	}
	if !r.bodies && a.Output != "json" {
		return r.table.write(a.Stdout, messages)
	}
	for _, m := range messages {
		var err error
		switch {
		case r.raw:
			_, err = io.WriteString(a.Stdout, m.Body)
		case r.null:
			_, err = io.WriteString(a.Stdout, m.Body+"\x00")
		case r.bodies:
			_, err = fmt.Fprintln(a.Stdout, m.Body)
		default:
			err = output.JSONLine(a.Stdout, viewOfMessage(&m))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func handlesOf(messages []client.Message) []string {
	handles := make([]string, len(messages))
	for i, m := range messages {
		handles[i] = m.Handle
	}
	return handles
}
