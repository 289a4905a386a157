package messagecmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/output"
)

const changeHelp = "\n\n" +
	"The messages may be ready, delayed, failed, or waiting for a retry. A message that a consumer has is changed only with --force, which makes the\n" +
	"consumer's receipt handle invalid. SOURCE is a queue, or TOPIC/SUBSCRIPTION for the messages that a subscription has not pushed yet.\n" +
	"ID is the id that the send returned, in any protocol. The command stops at the first message that it cannot change."

// Message builds cmq message.
func Message(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "message", Short: "release, delete, dead-letter, move, cancel or reschedule messages by their ids"}
	cmd.AddCommand(
		changeCommand(a, client.ChangeRelease, "released", &cobra.Command{
			Use: "release SOURCE ID...", Short: "make messages ready now",
			Long: "Makes messages ready now. In a queue their receives still count, so a message that has reached --max-receives\n" +
				"becomes a dead letter. A failed message of a subscription starts again with its first attempt, as after a redrive.",
		}),
		changeCommand(a, client.ChangeDelete, "deleted", &cobra.Command{
			Use: "delete SOURCE ID...", Short: "delete messages",
			Long: "Deletes messages. If rewind is on for the queue, cmq queue rewind can restore those that were not delayed.\n" +
				"The SOURCE TOPIC/" + client.TopicHistory + " means the messages in a topic's rewind window.",
		}),
		changeCommand(a, client.ChangeDeadLetter, "dead-lettered", &cobra.Command{
			Use: "dead-letter SOURCE ID...", Short: "send messages to the dead-letter queue",
			Long: "Sends messages to the dead-letter queue, regardless of their receive counts. A FIFO message does not wait\n" +
				"for the earlier messages of its group.",
		}),
		changeCommand(a, client.ChangeMove, "moved", &cobra.Command{
			Use: "move SOURCE ID... --to QUEUE", Short: "move messages to another queue",
			Long: "Moves messages to another queue, where they are ready. They keep their ids and send times, and their receive counts start again.",
		}),
		messageCancel(a), messageReschedule(a))
	a.TargetFlags(cmd.Commands()...)
	return cmdline.Group(cmd)
}

// changeCommand makes cmd put messages into a state.
func changeCommand(a *app.App, state, done string, cmd *cobra.Command) *cobra.Command {
	change, f := client.MessageChange{State: state}, cmd.Flags()
	cmd.Args, cmd.Long = cmdline.MinArgs("SOURCE", "ID"), cmd.Long+changeHelp
	f.BoolVar(&change.Force, "force", false, "also take a message from the consumer that has it; the consumer may still finish its work")
	f.StringVar(&change.Position, "position", "", "if several messages have the id: the `POSITION` of one, as in cmq queue peek -o json")
	switch state {
	case client.ChangeMove:
		f.StringVar(&change.Target, "to", "", "the `QUEUE` that gets the messages")
	case client.ChangeDeadLetter:
		f.StringVar(&change.Reason, "error", "", "`TEXT` that says why the messages failed; the first 1 KiB is kept")
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case state == client.ChangeMove && change.Target == "":
			return exit.Usagef("--to is missing; usage: %s", cmd.UseLine())
		case f.Changed("position") && (len(args) > 2 || change.Position == ""):
			return exit.Usagef("--position needs a value, and exactly one id")
		}
		return forEachID(a, cmd, args[1:], done, func(ctx context.Context, c *client.Client, id string) (was string, err error) {
			if topic, subscription, is := strings.Cut(args[0], "/"); is {
				was, err = c.Topic(topic).SetMessageState(ctx, subscription, id, change)
				if err == nil && state == client.ChangeDelete && (subscription != client.TopicHistory || id == args[1]) {
					noteHistory(ctx, a, c.Topic(topic), subscription, id)
				}
				if errors.Is(err, client.ErrNoSuchMessage) {
					noteRunningReplay(ctx, a, c.Topic(topic), subscription)
				}
			} else {
				was, err = c.Queue(args[0]).SetMessageState(ctx, id, change)
			}
			if err == nil && state == client.ChangeDeadLetter {
				warnIfWaiting(ctx, a, c, args[0], id)
			}
			return was, err
		})
	}
	return cmd
}

func messageCancel(a *app.App) *cobra.Command {
	return &cobra.Command{
		Use: "cancel QUEUE ID...", Short: "delete delayed messages before they are due", Args: cmdline.MinArgs("QUEUE", "ID"),
		Long: "Deletes delayed messages, so that no consumer ever gets them. The command stops at the first message that is already due or gone.",
		RunE: func(cmd *cobra.Command, args []string) error {
			return forEachID(a, cmd, args[1:], "cancelled", func(ctx context.Context, c *client.Client, id string) (string, error) {
				return client.StateDelayed, c.Queue(args[0]).CancelDelayed(ctx, id)
			})
		},
	}
}

func messageReschedule(a *app.App) *cobra.Command {
	var delay time.Duration
	cmd := &cobra.Command{
		Use: "reschedule QUEUE ID... --delay TIME", Short: "give delayed messages another delay", Args: cmdline.MinArgs("QUEUE", "ID"),
		Long: "Gives delayed messages another delay. They keep their ids. The command stops at the first message that is already due or gone.",
	}
	flagvalue.DurationVar(cmd.Flags(), &delay, "delay", 0, "the new delay, counted from now, up to 87600h; 0s makes the messages due at once")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("delay") || delay < 0 {
			return exit.Usagef("--delay is missing or negative; usage: %s", cmd.UseLine())
		}
		return forEachID(a, cmd, args[1:], "rescheduled", func(ctx context.Context, c *client.Client, id string) (string, error) {
			return client.StateDelayed, c.Queue(args[0]).Reschedule(ctx, id, delay)
		})
	}
	return cmd
}

// changedView is the JSON form of a message that was changed.
type changedView struct {
	ID       string `json:"msgId"`
	Result   string `json:"result"`
	Previous string `json:"previousState"`
}

// checkIDs keeps a mistyped id from stopping a list after some messages have been changed. It lets the server judge the ids
// whose form this release does not know, with a request that changes nothing.
func checkIDs(ctx context.Context, a *app.App, c *client.Client, ids []string) error {
	const notAnID = "%q is not a message id; use the id that the send returned, or that cmq queue peek shows; nothing was done"
	for _, id := range ids {
		switch {
		case isKnownID(id):
		case id == "":
			return exit.Usagef(notAnID, id)
		case len(ids) == 1:
			a.IfRefused(notAnID, id)
		default:
			if _, err := c.Trace(ctx, id); err != nil {
				a.IfRefused(notAnID, id)
				return fmt.Errorf("checking the id %q: %w", id, err)
			}
		}
	}
	return nil
}

// isKnownID reports whether a message id has one of the forms of this release.
func isKnownID(text string) bool {
	id, ok := api.ParseMsgID(text)
	return ok && id != 0
}

// forEachID changes one message after another, and prints a line for each. It stops at the first failure, so that a message of a group does
// not overtake one that has stayed.
func forEachID(a *app.App, cmd *cobra.Command, ids []string, done string, change func(context.Context, *client.Client, string) (previous string, err error)) error {
	return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
		if err := checkIDs(ctx, a, c, ids); err != nil {
			return err
		}
		for i, id := range ids {
			previous, err := change(ctx, c, id)
			if err != nil && len(ids) > 1 {
				fmt.Fprintf(a.Stderr, "cmq: stopped at message %s; %d of %d messages were %s\n", id, i, len(ids), done)
			}
			if err != nil {
				return err
			}
			if a.Output == "json" {
				err = output.JSONLine(a.Stdout, changedView{id, done, previous})
			} else {
				_, err = fmt.Fprintln(a.Stdout, done, id)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}
