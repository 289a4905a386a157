package messagecmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"mime"
	"net"
	"net/http"
	"runtime/debug"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/localfile"
	"github.com/opencmq/cmq/internal/cli/worker"
	"github.com/opencmq/cmq/internal/cli/worker/lambda"
)

const handlerHelp = "--lambda serves Lambda's Runtime API, so that an unchanged Lambda handler gets the messages as events. With --exec, cmq runs --concurrency\n" +
	"processes of the handler, each with its own port in AWS_LAMBDA_RUNTIME_API, and restarts a process after an exit or a timeout.\n" +
	"On Linux, it serves only processes of root, and of the user and the group of this command.\n" +
	"A response deletes the batch, except for the messages in its batchItemFailures. Failed messages return when their visibility timeout\n" +
	"ends. Events have the region in AWS_REGION, and the function has the name in AWS_LAMBDA_FUNCTION_NAME, or else the queue's name.\n\n" +
	"--post sends each body to an HTTP service, with the headers x-cmq-message-id, x-cmq-queue, x-cmq-receive-count, x-cmq-group-id and\n" +
	"x-cmq-message-headers. A 2xx status deletes the message. Otherwise it is retried like a failed command, but not before Retry-After.\n" +
	"Redirects are not followed.\n\n" +
	"cmq pauses for 1s to 30s while a handler or command is unavailable, and if a service often answers 429 or 503. With --pacing fixed,\n" +
	"only five refusals in a row pause other messages. After the first signal, calls of a handler have until --exec-timeout to finish."

// Lambda's limits for a batch of an SQS queue.
const (
	defaultBatchSize = 10 // also the limit without a window
	maxBatchSize     = 10_000
	maxBatchWindow   = 5 * time.Minute
)

// handlerOptions are the flags of cmq receive for Lambda handlers and HTTP services.
type handlerOptions struct {
	lambda            worker.LambdaConfig
	lambdaAddr, event string
	filters           []string
	deleteUnmatched   bool

	post               worker.PostConfig
	format, secretFile string

	metricsAddr string
}

func (h *handlerOptions) addFlags(f *pflag.FlagSet) {
	f.StringVar(&h.lambdaAddr, "lambda", "", "with --follow: serve Lambda's Runtime API at this loopback `HOST:PORT`; port 0 chooses a free port")
	f.IntVar(&h.lambda.BatchSize, "batch-size", defaultBatchSize, "with --lambda: maximum number of messages in an event; up to 10000 with --batch-window")
	flagvalue.DurationVar(f, &h.lambda.Window, "batch-window", 0, "with --lambda: how long a batch waits for more messages, up to 5m; not for FIFO queues")
	f.StringVar(&h.event, "event", "sqs", "with --lambda: sqs, or sns for a queue that subscribes to a topic and whose handler expects SNS events")
	f.StringArrayVar(&h.filters, "filter", nil, "with --lambda: pass on only messages that match this event filter `PATTERN`; repeat the flag for alternatives")
	f.BoolVar(&h.deleteUnmatched, "delete-unmatched", false, "confirm that messages that match no --filter are deleted, as on Lambda")
	f.StringVar(&h.post.URL, "post", "", "with --follow: send each message to this `URL`, and delete the message after a 2xx status")
	f.StringVar(&h.format, "format", "cmq", "with --post: the request's headers: cmq, or sqsd for those of an Elastic Beanstalk worker")
	f.StringVar(&h.post.ContentType, "content-type", "", "with --post: the request's Content-Type; default: text/plain, or application/json for sqsd")
	f.StringVar(&h.secretFile, "signing-secret-file", "", "with --post: sign requests like push deliveries, with the secret in this `FILE`")
	f.StringVar(&h.metricsAddr, "metrics-addr", "", "with --exec, --lambda or --post: serve /metrics for Prometheus, and /healthz, at this `HOST:PORT`")
}

func (h *handlerOptions) isChosen() bool { return h.lambdaAddr != "" || h.post.URL != "" }

// checkFlags rejects invalid values and combinations, and completes the configurations.
func (h *handlerOptions) checkFlags(f *pflag.FlagSet) error {
	for _, pair := range [][2]string{
		{"batch-size", "lambda"}, {"batch-window", "lambda"}, {"event", "lambda"}, {"filter", "lambda"}, {"delete-unmatched", "filter"},
		{"format", "post"}, {"content-type", "post"}, {"signing-secret-file", "post"},
	} {
		if f.Changed(pair[0]) && !f.Changed(pair[1]) {
			return exit.Usagef("--%s needs --%s", pair[0], pair[1])
		}
	}
	switch {
	case f.Changed("post") && (f.Changed("lambda") || f.Changed("exec")):
		return exit.Usagef("--post cannot be used with --lambda or --exec")
	case f.Changed("post"):
		return h.checkPost()
	case f.Changed("lambda"):
		return h.checkLambda(f)
	case f.Changed("metrics-addr") && !f.Changed("exec"):
		return exit.Usagef("--metrics-addr needs --exec, --lambda or --post")
	}
	return nil
}

func (h *handlerOptions) checkLambda(f *pflag.FlagSet) (err error) {
	c := &h.lambda
	c.SNS = h.event == "sns"
	if c.SNS && !f.Changed("batch-size") {
		c.BatchSize = 1
	}
	host, _, _ := net.SplitHostPort(h.lambdaAddr)
	switch {
	case host != "localhost" && !net.ParseIP(host).IsLoopback():
		return exit.Usagef("--lambda must be a loopback address such as 127.0.0.1:9001, because the Runtime API has no authentication; got %q", h.lambdaAddr)
	case h.event != "sqs" && !c.SNS:
		return exit.Usagef("--event must be sqs or sns; got %q", h.event)
	case c.SNS && (c.BatchSize != 1 || c.Window > 0 || len(h.filters) > 0):
		return exit.Usagef("--event sns cannot be used with --batch-size, --batch-window or --filter: an SNS event has one message, and the " +
			"subscription has the filter policy")
	case c.BatchSize < 1 || c.BatchSize > maxBatchSize || c.Window > maxBatchWindow:
		return exit.Usagef("--batch-size must be between 1 and %d, and --batch-window at most 5m", maxBatchSize)
	case c.BatchSize > defaultBatchSize && c.Window < time.Second:
		return exit.Usagef("a --batch-size above %d needs a --batch-window of at least 1s", defaultBatchSize)
	case len(h.filters) > 0 && !h.deleteUnmatched:
		return exit.Usagef("--filter deletes the messages that do not match, as on Lambda; to confirm that, add --delete-unmatched")
	}
	c.Filters, err = lambda.ParseFilters(h.filters)
	if err != nil {
		return exit.Usagef("--filter: %v", err)
	}
	return nil
}

func (h *handlerOptions) checkPost() error {
	h.post.SQSD = h.format == "sqsd"
	if h.format != "cmq" && !h.post.SQSD {
		return exit.Usagef("--format must be cmq or sqsd; got %q", h.format)
	}
	if err := h.post.Check(); err != nil {
		return exit.Usagef("--post must be a URL such as http://127.0.0.1:8080/orders: %v", err)
	}
	if _, _, err := mime.ParseMediaType(cmp.Or(h.post.ContentType, "text/plain")); err != nil {
		return exit.Usagef("--content-type must be a type such as application/json: %v", err)
	}
	if h.secretFile == "" {
		return nil
	}
	secret, err := localfile.ReadSmall(h.secretFile)
	if err != nil {
		return exit.Usagef("--signing-secret-file: %v", err)
	}
	h.post.Secret = strings.TrimSpace(string(secret))
	if h.post.Secret == "" {
		return exit.Usagef("--signing-secret-file: %s is empty", h.secretFile)
	}
	return nil
}

// run opens the listeners, and runs a worker for the handler or the command.
func (h *handlerOptions) run(cmd *cobra.Command, a *app.App, queue string, config worker.Config) (err error) {
	if h.metricsAddr != "" {
		config.Metrics, err = net.Listen("tcp", h.metricsAddr)
		if err != nil {
			return exit.Usagef("--metrics-addr must be a free HOST:PORT of this machine: %v", err)
		}
		defer config.Metrics.Close()
	}
	if h.post.URL != "" {
		config.Post = &h.post
	}
	if h.lambdaAddr == "" {
		return runWorker(cmd, a, queue, config)
	}
	if a.Env("GOGC") == "" { // the heap is so small that the default would collect after every few events
		debug.SetGCPercent(400)
	}
	c := &h.lambda
	c.Region = cmp.Or(a.Env("AWS_REGION"), a.Env("AWS_DEFAULT_REGION"), "us-east-1")
	c.Name = cmp.Or(a.Env("AWS_LAMBDA_FUNCTION_NAME"), queue)
	connections := 2 * config.Consumer.Concurrency // a delete overlaps the next receive
	transport := httpclient.Transport(httpclient.Options{Proxy: true, IdleConnections: connections})
	defer transport.CloseIdleConnections()
	c.Client, err = a.AWSClient(c.Region, func(private *tls.Config) *http.Transport {
		transport.TLSClientConfig = private
		return transport
	})
	if err != nil {
		return err
	}
	c.Listener, err = net.Listen("tcp", h.lambdaAddr)
	if err != nil {
		return exit.Usagef("--lambda must be a free HOST:PORT of this machine: %v", err)
	}
	defer c.Listener.Close()
	config.Lambda = c
	return runWorker(cmd, a, queue, config)
}

func runWorker(cmd *cobra.Command, a *app.App, queue string, config worker.Config) error {
	w := worker.New(config)
	return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
		return w.Run(ctx, c.Queue(queue))
	}, w.ClientOptions()...)
}
