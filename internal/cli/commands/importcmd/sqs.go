package importcmd

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/sqsimport"
)

// maxConcurrency limits memory: a batch can hold 10 MiB of messages.
const maxConcurrency = 64

var queueName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,80}(\.fifo)?$`)

// Import builds cmq import.
func Import(a *app.App) *cobra.Command {
	cmd := cmdline.Group(&cobra.Command{
		Use: "import", Short: "move queues and their messages from another service to cmq",
		Long: "Moves queues and their messages from another service to cmq. To load a file from cmq export, use: cmq apply",
	})
	cmd.AddCommand(sqsCommand(a))
	return cmd
}

// sqsImport is one run of cmq import sqs.
type sqsImport struct {
	app              *app.App
	config           sqsimport.Config
	from             string
	all, dryRun, yes bool
}

func sqsCommand(a *app.App) *cobra.Command {
	s := &sqsImport{app: a, config: sqsimport.Config{Progress: a.PrintProgress}}
	cmd := &cobra.Command{
		Use: "sqs --from URL [QUEUE...]", Short: "copy queues from an Amazon SQS endpoint, and move their messages to cmq",
		Long: "Creates each selected queue in cmq with the attributes and tags that it has at the source, and then moves its messages. A message is\n" +
			"deleted at the source only after cmq has acknowledged it. You can interrupt the command and run it again. After a crash or a lost\n" +
			"response, cmq may have a message twice.\n\n" +
			"Select queues by name, with --prefix or with --all. The dead-letter queue of a selected queue is created too, but its messages are\n" +
			"moved only if it is selected itself. A queue is skipped if cmq refuses one of its attributes, or if cmq already has it with other\n" +
			"attributes. The messages of a FIFO queue keep their group ids and their order within each group.\n\n" +
			"The credentials for the source come from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN. The exit code is 0 only if\n" +
			"no queue was skipped and the source counts no more messages in the drained queues.",
		Example: "  cmq import sqs --from https://sqs.eu-west-1.amazonaws.com --prefix shop- --dry-run\n" +
			"  cmq import sqs --from https://sqs.eu-west-1.amazonaws.com orders orders-dead",
	}
	f := cmd.Flags()
	f.StringVar(&s.from, "from", "", "`URL` of the source's SQS endpoint, such as https://sqs.eu-west-1.amazonaws.com (required)")
	f.StringVar(&s.config.Region, "region", "", "region of the source; default: the region in --from, AWS_REGION, AWS_DEFAULT_REGION or us-east-1")
	f.StringVar(&s.config.Prefix, "prefix", "", "import the queues whose names begin with this text")
	f.BoolVar(&s.all, "all", false, "import all queues of the source")
	f.StringSliceVar(&s.config.Skip, "skip-attribute", nil, "do not copy or compare the queue attribute with this `NAME`, such as Policy or Tags; repeat the flag for more")
	f.BoolVar(&s.config.DefinitionsOnly, "definitions-only", false, "create the queues, and leave the messages at the source")
	f.IntVar(&s.config.Concurrency, "concurrency", 4, "number of batches to move at the same time; 1 keeps the order in which the source delivers")
	flagvalue.LocalDurationVar(f, &s.config.Wait, "wait", time.Minute,
		"how long to wait at the end for messages that are in flight or delayed at the source")
	f.BoolVar(&s.dryRun, "dry-run", false, "only show what would be done")
	f.BoolVar(&s.yes, "yes", false, "do not ask for confirmation before moving messages")
	a.TargetFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		s.config.Names = names
		if err := s.checkFlags(); err != nil {
			return err
		}
		// The CMQ client is not used, but creating it checks the endpoints and the key as in every other command.
		return a.WithClient(cmd, func(ctx context.Context, _ *client.Client) error { return s.run(ctx) })
	}
	return cmd
}

func (s *sqsImport) checkFlags() error {
	selections := 0
	for _, given := range []bool{len(s.config.Names) > 0, s.config.Prefix != "", s.all} {
		if given {
			selections++
		}
	}
	switch {
	case s.from == "":
		return exit.Usagef("--from is missing; give the SQS endpoint of the source, such as https://sqs.eu-west-1.amazonaws.com")
	case selections != 1:
		return exit.Usagef("select the queues in exactly one way: by their names, with --prefix TEXT or with --all")
	case s.config.Concurrency < 1 || s.config.Concurrency > maxConcurrency:
		return exit.Usagef("--concurrency must be between 1 and %d", maxConcurrency)
	}
	for _, name := range s.config.Names {
		if !queueName.MatchString(name) {
			return exit.Usagef("%q is not the name of an SQS queue; give the last part of the queue's URL or ARN", name)
		}
	}
	for _, name := range s.config.Skip {
		if !slices.Contains(sqsimport.Copied, name) {
			return exit.Usagef("--skip-attribute %q is unknown; the attributes are %s", name, strings.Join(sqsimport.Copied, ", "))
		}
	}
	return nil
}

func (s *sqsImport) run(ctx context.Context) error {
	disconnect, err := s.connect()
	if err != nil {
		return err
	}
	defer disconnect()
	plan, err := sqsimport.NewPlan(ctx, s.config)
	if err != nil {
		return err
	}
	if s.dryRun {
		for _, name := range plan.MaybeSame() {
			s.app.PrintProgress(name + " has the same creation time on both sides; the import will refuse it if it is the same queue")
		}
		return s.report(plan.Report(), nil)
	}
	if err := s.confirm(ctx, plan.Report()); err != nil {
		return err
	}
	err = plan.Run(ctx)
	if exit.Code(err) == exit.Usage { // the import has not begun
		return err
	}
	return s.report(plan.Report(), err)
}

// confirm lists the queues whose messages would be deleted at the source, and asks the user, unless --yes is given.
func (s *sqsImport) confirm(ctx context.Context, queues []sqsimport.QueueReport) error {
	var list strings.Builder
	drained := 0
	for _, q := range queues {
		switch {
		case q.Error != "":
			fmt.Fprintf(&list, "skip %s: %s\n", q.Name, q.Error)
		case q.Drain:
			fmt.Fprintf(&list, "drain %s: about %d message(s)\n", q.Name, q.Remaining.Total())
			drained++
		}
	}
	if drained == 0 || s.yes {
		return nil
	}
	fmt.Fprintf(s.app.Stderr, "%sThe messages are moved to cmq, and deleted at %s. The address of the cluster is %s.\n", &list, s.from, s.app.DescribeEndpoints())
	word := fmt.Sprintf("drain %d", drained)
	return s.app.ConfirmWord(ctx, fmt.Sprintf("Type %q to continue: ", word), word)
}
