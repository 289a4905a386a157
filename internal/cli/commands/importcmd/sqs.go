package importcmd

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/sqsimport"
	"github.com/opencmq/cmq/internal/frontend/sns"
	"github.com/opencmq/cmq/internal/frontend/sqs"
)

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
	app                                 *app.App
	config                              sqsimport.Config
	from, snsFrom, profile, metricsAddr string
	all, skipTopics, dryRun, yes        bool
	transports                          []*http.Transport
}

func sqsCommand(a *app.App) *cobra.Command {
	s := &sqsImport{app: a, config: sqsimport.Config{Progress: a.PrintProgress, CheckQueuePolicy: sqs.CheckPolicy, CheckTopicPolicy: sns.CheckPolicy}}
	cmd := &cobra.Command{
		Use: "sqs --from URL [QUEUE...]", Short: "copy queues, topics and subscriptions from Amazon SQS and SNS, and move the messages to cmq",
		Long: "Creates the selected queues and topics in cmq with their attributes, tags and subscriptions, and then moves the messages of all\n" +
			"these queues at the same time. A message is deleted at the source only after cmq has acknowledged it. FIFO groups keep their\n" +
			"order. You can interrupt the command and run it again. After a crash or a lost response, cmq may have a message twice.\n\n" +
			"Select queues by name, or queues and topics with --prefix or --all. The topics that feed a selected queue are copied too. So are\n" +
			"dead-letter queues, but their messages are moved only if they are selected. An object is skipped if cmq refuses it, or already has\n" +
			"it with another behavior (except with --follow or --messages-only). What cmq cannot have, such as a Lambda subscriber,\n" +
			"is listed as left behind.\n\n" +
			"The credentials for the source are found as by AWS's tools: in the environment, in a profile, or as the role of the container or\n" +
			"instance. The exit code is 0 only if nothing was skipped and the drained queues have been empty for the time of --wait.",
		Example: "  cmq import sqs --from https://sqs.eu-west-1.amazonaws.com --prefix shop- --dry-run\n" +
			"  cmq import sqs --from https://sqs.eu-west-1.amazonaws.com orders orders-dead\n" +
			"  cmq import sqs --from https://sqs.eu-west-1.amazonaws.com --profile production --all --messages-only --follow --yes",
	}
	f := cmd.Flags()
	f.StringVar(&s.from, "from", "", "`URL` of the source's SQS endpoint, such as https://sqs.eu-west-1.amazonaws.com (required)")
	f.StringVar(&s.snsFrom, "sns-from", "", "`URL` of the source's SNS endpoint; default: Amazon's endpoint in the region of --from, or else --from itself")
	f.StringVar(&s.profile, "profile", "", "`NAME` of the AWS profile for the source; it overrides the credentials in the environment")
	f.StringVar(&s.config.Region, "region", "", "region of the source; default: the region in --from, AWS_REGION, AWS_DEFAULT_REGION, the profile or us-east-1")
	f.StringVar(&s.config.Prefix, "prefix", "", "import the queues and topics whose names begin with this text")
	f.BoolVar(&s.all, "all", false, "import all queues and topics of the source")
	f.BoolVar(&s.skipTopics, "skip-topics", false, "copy no topics and subscriptions")
	f.StringSliceVar(&s.config.Skip, "skip-attribute", nil, "do not copy or compare the attribute with this `NAME`, such as Policy or Tags; repeat the flag for more")
	f.BoolVar(&s.config.DefinitionsOnly, "definitions-only", false, "create the queues, topics and subscriptions, and leave the messages at the source")
	f.BoolVar(&s.config.MessagesOnly, "messages-only", false, "create nothing, and accept the settings that the queues have in cmq")
	f.BoolVar(&s.config.Follow, "follow", false, "keep moving new messages until the command is interrupted, and wait for outages to pass")
	f.StringVar(&s.metricsAddr, "metrics-addr", "", "serve metrics for Prometheus at http://`HOST:PORT`/metrics while messages move")
	f.IntVar(&s.config.Concurrency, "concurrency", 16,
		"number of batches of one queue to move at the same time; 1 keeps the order in which the source delivers")
	flagvalue.LocalDurationVar(f, &s.config.Wait, "wait", time.Minute,
		"how long the source must be empty at the end, because its counters lag; also how long to wait for messages in flight or delayed")
	f.BoolVar(&s.dryRun, "dry-run", false, "only show what would be done")
	f.BoolVar(&s.yes, "yes", false, "do not ask for confirmation before moving messages")
	a.TargetFlags(cmd)
	cmd.Annotations = map[string]string{app.ContactsAWS: "true"}
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		s.config.Names = names
		if err := s.checkFlags(); err != nil {
			return err
		}
		return a.WithClient(cmd, s.run)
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
	case s.config.Concurrency < 1 || s.config.Concurrency > sqsimport.MaxBatches:
		return exit.Usagef("--concurrency must be between 1 and %d", sqsimport.MaxBatches)
	case s.config.Wait < 0:
		return exit.Usagef("--wait must not be negative")
	case s.config.DefinitionsOnly && (s.config.Follow || s.metricsAddr != ""):
		return exit.Usagef("--definitions-only moves no messages, so it cannot be combined with --follow or --metrics-addr")
	case s.config.DefinitionsOnly && s.config.MessagesOnly:
		return exit.Usagef("give either --definitions-only or --messages-only")
	case s.skipTopics && s.snsFrom != "":
		return exit.Usagef("give either --sns-from or --skip-topics")
	}
	for _, name := range s.config.Names {
		if address, ok := api.ParseAddress(name); !queueName.MatchString(name) && (!ok || address.Queue == "") {
			return exit.Usagef("%q is not the name, the URL or the ARN of an SQS queue", name)
		}
	}
	for _, name := range s.config.Skip {
		if !slices.Contains(sqsimport.Skippable(), name) {
			return exit.Usagef("--skip-attribute %q is unknown; the attributes are %s", name, strings.Join(sqsimport.Skippable(), ", "))
		}
	}
	return nil
}

func (s *sqsImport) run(ctx context.Context, c *client.Client) error {
	defer func() {
		for _, transport := range s.transports {
			transport.CloseIdleConnections()
		}
	}()
	if err := s.connectSource(ctx); err != nil {
		return err
	}
	if err := s.replaceAddresses(ctx); err != nil {
		return err
	}
	var err error
	s.config.Destination, err = s.app.AWSClient(s.config.Region, s.newTransport)
	if err != nil {
		return err
	}
	var metrics net.Listener // is opened first, so that a wrong address changes nothing
	if s.metricsAddr != "" {
		metrics, err = net.Listen("tcp", s.metricsAddr)
		if err != nil {
			return exit.Usagef("--metrics-addr must be a free HOST:PORT of this machine: %v", err)
		}
		defer metrics.Close()
	}
	if err := s.readLimits(ctx, c); err != nil {
		return err
	}
	if s.dryRun {
		dry, err := s.app.Client(client.WithDryRun())
		if err != nil {
			return err
		}
		defer dry.Close()
		s.config.CheckCreate = createChecker{dry}.check
		s.config.CheckSubscribe = createChecker{dry}.checkSubscribe
	}
	plan, err := sqsimport.NewPlan(ctx, s.config)
	if err != nil {
		return err
	}
	for _, warning := range plan.Report().Warnings {
		s.app.PrintProgress("warning: " + warning)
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
	err = plan.Create(ctx)
	if exit.Code(err) == exit.Usage { // the import has not begun
		return err
	}
	if err == nil {
		err = s.move(ctx, plan, metrics)
	}
	return s.report(plan.Report(), err)
}

// replaceAddresses replaces queue URLs and ARNs by names. It refuses those of another account, or the import would drain a queue that
// only has the same name.
func (s *sqsImport) replaceAddresses(ctx context.Context) error {
	for i, text := range s.config.Names {
		address, ok := api.ParseAddress(text)
		if !ok {
			continue
		}
		url, err := s.config.Source.QueueURL(ctx, address.Queue)
		if err != nil {
			return fmt.Errorf("queue %s: %w", address.Queue, err)
		}
		account, _ := api.SplitQueueURL(url)
		// The region of an ARN, or that in the host of Amazon's URLs, must be the source's too.
		hasRegion := strings.HasPrefix(text, "arn:") || strings.Contains(text, "://sqs.")
		if account != address.Account || hasRegion && !strings.Contains(strings.ReplaceAll(text, ":", "."), "."+s.config.Region+".") {
			return exit.Usagef("%s is not in account %s and region %s, which the credentials and --from select", text, account, s.config.Region)
		}
		s.config.Names[i] = address.Queue
	}
	return nil
}

// move moves the messages, and meanwhile serves the metrics, unless their listener is nil.
func (s *sqsImport) move(ctx context.Context, plan *sqsimport.Plan, metrics net.Listener) error {
	if metrics != nil {
		s.app.PrintProgress("metrics are at http://" + metrics.Addr().String() + "/metrics")
		stop := serveMetrics(metrics, plan)
		defer stop()
	}
	if s.config.Follow { // the final report may be days away
		s.printFindings(plan.Report())
		s.app.PrintProgress("relaying messages; press Ctrl-C to stop")
	}
	return plan.Move(ctx)
}

// confirm lists the queues whose messages would be deleted at the source, and asks the user, unless --yes is given.
func (s *sqsImport) confirm(ctx context.Context, r sqsimport.Report) error {
	var list strings.Builder
	for _, problem := range r.Problems() {
		fmt.Fprintf(&list, "skip %s\n", problem)
	}
	drained := 0
	for _, q := range r.Queues {
		if q.Drain && q.Error == "" {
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
