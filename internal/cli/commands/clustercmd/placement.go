package clustercmd

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/output"
)

const operatorHelp = "\n\n" +
	"This is an operator command, like cmq cluster: it connects to the admin address of any node, and does not use an account's access\n" +
	"key."

const relocationHelp = "\n\n" +
	"The command waits until the operation has ended; Ctrl-C stops only the waiting. You can repeat it: nothing new starts if the\n" +
	"placement is already as requested, or the operation is in progress. The controller may change the placement again because of load,\n" +
	"unless you pin it." + operatorHelp

// QueueSubcommands returns the subcommands of cmq queue that need an operator.
func QueueSubcommands(a *app.App) []*cobra.Command {
	return append(sharedPlacementCommands(a, "queue", "move, split and merge"), queueMove(a), queueSplit(a), queueMerge(a))
}

// TopicSubcommands returns the subcommands of cmq topic that need an operator.
func TopicSubcommands(a *app.App) []*cobra.Command {
	return append(sharedPlacementCommands(a, "topic", "move"), topicMove(a))
}

// sharedPlacementCommands returns the placement commands that exist for both queues and topics. does names the controller's
// operations on that kind, for the help text.
func sharedPlacementCommands(a *app.App, kind, does string) []*cobra.Command {
	return []*cobra.Command{
		shardsCommand(a, kind),
		pinCommand(a, kind, "pin", "stop the cluster from automatically changing the placement of a "+kind),
		pinCommand(a, kind, "unpin", "let the controller "+does+" a "+kind+" again"),
	}
}

func queueMove(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "move NAME --to SET", Short: "move a queue to another replica set, while it is in use",
		Long: "Moves a queue to another replica set, in one of two ways.\n\n" +
			"Sealing (--seal): a new shard on the target set receives all new messages. The old shard accepts no more sends, and is retired\n" +
			"(removed) when consumers have emptied it.\n\n" +
			"Copying (--copy): the shards, including sealed shards, are copied to the target set with all their messages, one at a time. With\n" +
			"--from, only the shards on that set are copied.\n\n" +
			"By default, an ordered queue (maxInFlight 1) is copied, and other queues are sealed. A queue that is FIFO, deduplicates or has\n" +
			"maxInFlightPerGroup is always copied. To move messages to another queue, see: cmq queue move-messages." + relocationHelp,
		Example: "  cmq queue move orders --to 2 --dry-run\n  cmq queue move orders --from 1 --to 3 --copy",
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 2 {
			return exit.Usagef("this command moves a queue to another replica set: cmq queue move %s --to SET\n"+
				"to move messages to another queue, run: cmq queue move-messages %[1]s %s",
				output.ShellQuoteIfNeeded(args[0]), output.ShellQuoteIfNeeded(args[1]))
		}
		return cmdline.ExactArgs("NAME")(cmd, args)
	}
	f := cmd.Flags()
	to := f.String("to", "", "`SET` (replica set) that is the destination of the move")
	from := f.String("from", "", "`SET` (replica set) to move the queue off, if the queue is on several sets")
	copying := f.Bool("copy", false, "copy the messages to the target set, so that no message stays on the old replica set")
	sealing := f.Bool("seal", false, "copy no messages: new messages go to the target set, and consumers empty the old shard")
	return relocationCommand(a, cmd, func(c *adminapi.PlacementChange) (err error) {
		switch {
		case *copying && *sealing:
			return exit.Usagef("--copy and --seal exclude each other")
		case *copying:
			c.Method = api.Copying.String()
		case *sealing:
			c.Method = api.Sealing.String()
		}
		if *from != "" {
			c.From, err = parseSetID(*from)
			if err != nil {
				return err
			}
		}
		c.To, err = parseDestination(*to)
		return err
	})
}

func topicMove(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "move NAME --to SET", Short: "move a topic and its subscriptions to another replica set, while they are in use", Args: cmdline.ExactArgs("NAME"),
		Long: "Copies a topic to another replica set, with its subscriptions, their undelivered messages " +
			"and its rewind window." + relocationHelp,
	}
	to := cmd.Flags().String("to", "", "`SET` (replica set) that is the destination of the move")
	return relocationCommand(a, cmd, func(c *adminapi.PlacementChange) (err error) {
		c.Topic = true
		c.To, err = parseDestination(*to)
		return err
	})
}

func queueSplit(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "split NAME", Short: "spread a queue over several replica sets", Args: cmdline.ExactArgs("NAME"),
		Long: "Gives a queue one shard on each of several replica sets. New messages are distributed over these shards, and existing messages do\n" +
			"not move. A receive returns messages from all shards, in no guaranteed order. Without --to, the queue keeps its current sets and\n" +
			"gets the least loaded sets whose leaders are on other nodes." + relocationHelp,
		Example: "  cmq queue split orders --shards 3 --dry-run\n  cmq queue split orders --to 1,2 --pin",
	}
	shards := cmd.Flags().Int("shards", 0, "number of shards that receive new messages (default: 2, or the queue's current number)")
	to := cmd.Flags().String("to", "", "`SETS` (replica sets) that receive new messages, separated by commas")
	return relocationCommand(a, cmd, func(c *adminapi.PlacementChange) (err error) {
		c.Shards = *shards
		switch {
		case cmd.Flags().Changed("shards") && *to != "":
			return exit.Usagef("--shards and --to exclude each other: --to already sets the number of shards, one on each replica set that it lists")
		case cmd.Flags().Changed("shards") && *shards < 2:
			return exit.Usagef("--shards must be between 2 and %d; for a single shard, run: "+
				"cmq queue merge %s", api.MaxActiveShards, output.ShellQuoteIfNeeded(c.Name))
		case *shards > api.MaxActiveShards:
			a.IfRefused("--shards must be between 2 and %d", api.MaxActiveShards)
		}
		c.To, err = parseSetIDs(*to)
		return err
	})
}

func queueMerge(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "merge NAME", Short: "undo a split, so that one shard receives all new messages of a queue", Args: cmdline.ExactArgs("NAME"),
		Long: "Makes one shard receive all new messages. The other shards are sealed (they accept no more sends), and are retired when consumers\n" +
			"have emptied them. No message moves. Without --to, the shard with the most messages receives the new messages." + relocationHelp,
	}
	to := cmd.Flags().String("to", "", "`SET` (replica set) that receives new messages")
	return relocationCommand(a, cmd, func(c *adminapi.PlacementChange) (err error) {
		c.To, err = parseSetIDs(*to)
		return err
	})
}

// relocationCommand adds the shared flags and the RunE to a move, split or merge command. fill reads the command's own flags into
// the change.
func relocationCommand(a *app.App, cmd *cobra.Command, fill func(*adminapi.PlacementChange) error) *cobra.Command {
	r := &relocator{Operator: a.OperatorFlags(cmd)}
	account := cmdline.AccountFlag(cmd)
	f := cmd.Flags()
	pin := f.Bool("pin", false, "also pin the queue or topic, so that the cluster does not move, split or merge it automatically afterwards")
	dry := f.Bool("dry-run", false, "only show what would happen")
	noWait := f.Bool("no-wait", false, "do not wait until the move, split or merge has ended")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c := adminapi.PlacementChange{Account: *account, Name: args[0], Do: cmd.Name(), Pin: *pin}
		if err := fill(&c); err != nil {
			return err
		}
		ctx, stop := interrupt.Context(cmd.Context())
		defer stop()
		return r.run(ctx, c, *dry, !*noWait)
	}
	return cmd
}

func parseDestination(to string) ([]api.SetID, error) {
	if to == "" {
		return nil, exit.Usagef("--to SET is missing; list the replica sets with: cmq cluster status --sets")
	}
	return parseSetIDs(to)
}

func parseSetIDs(text string) (sets []api.SetID, err error) {
	for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == ' ' }) {
		set, err := parseSetID(word)
		if err != nil {
			return nil, err
		}
		sets = append(sets, set)
	}
	return sets, nil
}

func parseSetID(text string) (api.SetID, error) {
	n, err := strconv.ParseUint(text, 10, 16)
	switch {
	case err != nil:
		return 0, exit.Usagef("%q is not the number of a replica set; list the sets with: cmq cluster status --sets", text)
	case api.SetID(n) == api.ControllerSet:
		return 0, exit.Usagef("set 0 stores only the metadata; choose a replica set numbered 1 or higher")
	}
	return api.SetID(n), nil
}

func pinCommand(a *app.App, kind, do, short string) *cobra.Command {
	cmd := &cobra.Command{
		Use: do + " NAME", Short: short, Args: cmdline.ExactArgs("NAME"),
		Long: "The cluster never automatically changes the placement of a pinned " + kind + ", whatever its load. Operators can still change it." + operatorHelp,
	}
	r := &relocator{Operator: a.OperatorFlags(cmd)}
	account := cmdline.AccountFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, stop := interrupt.Context(cmd.Context())
		defer stop()
		l, err := r.change(ctx, adminapi.PlacementChange{Account: *account, Name: args[0], Topic: kind == "topic", Do: do})
		if err != nil {
			return err
		}
		return a.PrintResult(l, placementSummary(l))
	}
	return cmd
}

func shardsCommand(a *app.App, kind string) *cobra.Command {
	cmd := &cobra.Command{
		Use: "shards NAME", Short: "show the shards of a queue, with their replica sets, message counts and load", Args: cmdline.ExactArgs("NAME"),
		Long: "Shows the shards of a queue, and any move, split or merge in progress. An active shard receives new messages. A sealed shard only\n" +
			"delivers the messages that it already has. It is retired (removed) when it has no messages, including prepared and rewindable\n" +
			"ones, and no job of the queue has begun in the last hour.\n" +
			"IN/S and DELETED/S are messages per second. LOAD is the share of its replica set's capacity that the shard uses." + operatorHelp,
	}
	if kind == "topic" {
		cmd.Short = "show the replica set of a topic, with its message counts and load"
		cmd.Long = "Shows the single shard of a topic, which includes its subscriptions, whether the topic is pinned, and any move in progress." + operatorHelp
	}
	o := a.OperatorFlags(cmd)
	account := cmdline.AccountFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		subject := adminapi.Subject{Account: *account, Name: args[0], Topic: kind == "topic"}
		l, err := app.Fetch(cmd, o, adminapi.GetPlacement, placementQuery(subject))
		if err != nil {
			return err
		}
		if err := a.Show(l, []string{"SHARD", "SET", "LEADER", "STATE", "MESSAGES", "PREPARED", "REWINDABLE", "IN/S", "DELETED/S", "LOAD"},
			output.Map(l.Shards, shardRow)); err != nil || a.Output == "json" {
			return err
		}
		if l.SeveralAccounts {
			fmt.Fprintln(a.Stdout, "these are the shards of "+subjectName(l.Subject, l.AccountName, true))
		}
		for _, shards := range sealedBySet(&l) {
			fmt.Fprintln(a.Stdout, sealedShardsText(shards))
		}
		if l.Pinned {
			fmt.Fprintln(a.Stdout, "pinned: the cluster does not move, split or merge this queue or topic automatically")
		}
		if r := l.Relocation; r != nil {
			fmt.Fprintf(a.Stdout, "in progress: %s (%s); %s\n", relocationSummary(&l), r.Why, relocationProgress(r))
		}
		return nil
	}
	return cmd
}

// placementQuery returns the query of adminapi.GetPlacement for a queue or topic.
func placementQuery(s adminapi.Subject) url.Values {
	return url.Values{"account": {s.Account}, s.Kind(): {s.Name}}
}

func shardRow(s adminapi.Shard) []string {
	row := []string{fmt.Sprint(s.Ordinal), fmt.Sprint(s.Set), "-", map[bool]string{false: "active", true: "sealed"}[s.Sealed], "-", "-", "-", "-", "-", "-"}
	if s.Spare {
		row[3] = "spare"
	}
	if s.Load != nil {
		row[2], row[4], row[5], row[6] = fmt.Sprint("node ", s.Leader), fmt.Sprint(s.Load.Messages), fmt.Sprint(s.Load.Prepared), fmt.Sprint(s.Load.Rewindable)
		row[7], row[8] = fmt.Sprintf("%.1f", s.Load.In), fmt.Sprintf("%.1f", s.Load.Out)
	}
	if s.Load != nil && s.Load.Busy != nil {
		row[9] = fmt.Sprintf("%.0f %%", 100**s.Load.Busy)
	}
	return row
}
