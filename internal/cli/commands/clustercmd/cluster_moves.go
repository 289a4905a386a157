package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/output"
)

func clusterMovesCommand(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "moves", Short: "list current and recent moves, splits and merges of queues and topics",
		Long: "Lists the moves, splits and merges that are in progress, whether the controller or an operator started them, with their reasons.\n" +
			"The most recent finished ones follow, newest first.\n" +
			"To see replicas that move between nodes, run: cmq node status.",
	}
	cmd.AddCommand(clusterMovesCancel(a))
	o := a.OperatorFlags(cmdline.Group(cmd))
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list, err := app.Fetch(cmd, o, adminapi.ListRelocations, nil)
		if err != nil {
			return err
		}
		if len(list.UnderWay)+len(list.Over) == 0 {
			return a.PrintResult(list, "there are no current or recent moves, splits or merges")
		}
		rows := output.Map(slices.Concat(list.UnderWay, list.Over), func(r adminapi.Relocation) []string {
			state := relocationProgress(&r)
			if r.Over() {
				state = r.Stage + " after " + relocationDuration(&r)
			}
			return append([]string{r.Began.Local().Format(time.DateTime)}, append(relocationRow(r), state, r.Why)...)
		})
		return a.Show(list, slices.Concat([]string{"BEGAN"}, relocationHeader, []string{"STATE", "WHY"}), rows)
	}
	return cmd
}

var relocationHeader = []string{"ACCOUNT", "NAME", "OPERATION", "FROM SETS", "TO SETS"}

func relocationRow(r adminapi.Relocation) []string {
	what := r.Verb
	if r.Verb == "move" {
		what += " by " + r.Method
	}
	return []string{cmp.Or(r.AccountName, r.Account), output.Subject(r.Subject), what, setList(r.From), setList(r.To)}
}

func clusterMovesCancel(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "cancel NAME", Short: "cancel the move, split or merge of a queue or topic", Args: cmdline.ExactArgs("NAME"),
		Long: "Cancels the move, split or merge that is in progress, and waits until the queue or topic has its previous placement again. After\n" +
			"the old replica set has handed over, it is too late to cancel: the operation then completes, and the exit code is 1.",
	}
	r := &relocator{Operator: a.OperatorFlags(cmd)}
	account := cmdline.AccountFlag(cmd)
	topic := cmd.Flags().Bool("topic", false, "NAME is a topic")
	noWait := cmd.Flags().Bool("no-wait", false, "do not wait until the move, split or merge has been cancelled")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, stop := interrupt.Context(cmd.Context())
		defer stop()
		l, err := r.change(ctx, adminapi.PlacementChange{Account: *account, Name: args[0], Topic: *topic, Do: "cancel"})
		switch {
		case err != nil:
			return err
		case l.Relocation == nil:
			return a.PrintResult(l, "no move, split or merge is in progress: "+placementSummary(l))
		case *noWait:
			return a.PrintResult(l, fmt.Sprintf("the %s is being cancelled, unless the old replica set has already handed over; see: "+
				"cmq cluster moves%s", l.Relocation.Verb, r.flags("")))
		}
		m, err := r.await(ctx, l.Relocation)
		if err != nil {
			return err
		}
		if m.Stage != api.Aborted.String() {
			return fmt.Errorf("too late: the %s is finished, and %s is on %s", m.Verb, subjectName(m.Subject, m.AccountName, r.multiAccount), setNames(m.To))
		}
		l.Relocation = m
		return a.PrintResult(l, "cancelled: "+placementSummary(l))
	}
	return cmd
}

func clusterEmptyCommand(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "empty SET...", Short: "move all queues and topics off one or more replica sets",
		Long: "Moves the queues and topics of all accounts from the given replica sets to other sets, one at a time, while they stay in use.\n" +
			"Pinned queues and topics move too; the cluster's own usage and audit records do not. An emptied set is not removed, and can get\n" +
			"new queues like any other set. So name all sets that you want to empty in one command, or give --to.\n\n" +
			"After Ctrl-C, the current move continues, and no further move starts. Repeat the command to move the rest.",
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		return cmdline.ExactArgs("SET")(cmd, args[:min(1, len(args))])
	}
	r := &relocator{Operator: a.OperatorFlags(cmd)}
	to := cmd.Flags().String("to", "", "`SET` (replica set) that receives all queues and topics (default: the least loaded sets)")
	dry := cmd.Flags().Bool("dry-run", false, "only show the planned moves")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		query := url.Values{}
		for _, arg := range args {
			set, err := parseSetID(arg)
			if err != nil {
				return err
			}
			query.Add("set", fmt.Sprint(set))
		}
		if *to != "" {
			other, err := parseSetID(*to)
			if err != nil {
				return err
			}
			query.Set("to", fmt.Sprint(other))
		}
		ctx, stop := interrupt.Context(cmd.Context())
		defer stop()
		e, err := getWithRetry(ctx, r, adminapi.PlanEvacuation, query)
		if err != nil {
			return err
		}
		if *dry && len(e.Moves) > 0 {
			return showEmptying(a, e)
		}
		return r.emptySets(ctx, query, e)
	}
	return cmd
}

func showEmptying(a *app.App, e *adminapi.EvacuationPlan) error {
	rows := output.Map(e.Moves, func(r adminapi.Relocation) []string {
		shard := shardRow(r.From[0])
		return append(relocationRow(r), shard[0], shard[3], shard[4])
	})
	if err := a.Show(e, append(slices.Clone(relocationHeader), "SHARD", "STATE", "MESSAGES"), rows); err != nil || a.Output == "json" {
		return err
	}
	return a.PrintResult(nil, "effect on clients: requests for each queue or topic pause briefly while it switches to the new replica set"+remainingLedgersText(e),
		"dry run: nothing was changed; to do this, run the command without --dry-run")
}

func remainingLedgersText(e *adminapi.EvacuationPlan) string {
	if len(e.Stays) == 0 {
		return ""
	}
	return "\nnot moved: the cluster's own records of " + strings.Join(e.Stays, " and ")
}

// emptySets runs the planned moves. It then requests a new plan for the queues and topics that are still on the sets or have arrived
// there, and repeats this as long as it makes progress.
func (r *relocator) emptySets(ctx context.Context, query url.Values, e *adminapi.EvacuationPlan) (err error) {
	done := []adminapi.Relocation{}
	for len(e.Moves) > 0 {
		before, refusals := len(done), []error(nil)
		for i, planned := range e.Moves {
			m, err := r.runPlannedMove(ctx, &planned)
			switch {
			case ctx.Err() != nil, errors.As(err, new(exit.UnreachableError)):
				r.printStatus(fmt.Sprintf("some queues or topics are still on %s; repeat the command to move the rest", namesOfSets(e.Sets)))
				return errors.Join(err, ctx.Err())
			case err != nil:
				refusals = append(refusals, err)
			case m != nil:
				done = append(done, *m)
				r.printLines([]string{fmt.Sprintf("%d of %d: %s is now on %s; "+
					"the move took %s", i+1, len(e.Moves), movedSubjectText(m), setNames(m.To), relocationDuration(m))})
			}
		}
		e, err = getWithRetry(ctx, r, adminapi.PlanEvacuation, query)
		if err != nil {
			return err
		}
		if len(e.Moves) > 0 && len(done) == before && refusals != nil {
			return fmt.Errorf("some queues or topics could not be moved off %s:\n%w", namesOfSets(e.Sets), errors.Join(refusals...))
		}
	}
	e.Moves = done
	return r.App.PrintResult(e, fmt.Sprintf("no queue or topic is on %s%s", namesOfSets(e.Sets), remainingLedgersText(e)))
}

// movedSubjectText names the topic or shard that a relocation has copied.
func movedSubjectText(m *adminapi.Relocation) string {
	if m.Topic {
		return subjectName(m.Subject, m.AccountName, true)
	}
	return fmt.Sprintf("shard %d of %s", m.From[0].Ordinal, subjectName(m.Subject, m.AccountName, true))
}

// runPlannedMove runs one move of a plan and returns the finished relocation, or nil if there was nothing to do.
func (r *relocator) runPlannedMove(ctx context.Context, planned *adminapi.Relocation) (*adminapi.Relocation, error) {
	l, err := r.change(ctx, adminapi.PlacementChange{Subject: planned.Subject, Do: "move", From: planned.From[0].Set, To: setsOf(planned.To),
		Method: planned.Method})
	if err != nil || l.Relocation == nil {
		return nil, err
	}
	return r.awaitSuccess(ctx, l.Relocation)
}
