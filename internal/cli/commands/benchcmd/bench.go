package benchcmd

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/bench"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/interrupt"
)

// Bench builds cmq bench.
func Bench(a *app.App) *cobra.Command {
	var o bench.Options
	cmd := &cobra.Command{
		Use: "bench", Short: "measure throughput and latency", Args: cmdline.ExactArgs(),
		Long: "Measures a running service. Without flags, it sends and receives at the same time for 10 s, with 64 messages of 1 KB outstanding for\n" +
			"the senders and 64 for the receivers.\n\n" +
			"The modes are send, receive and both. Mode receive fills the queues first, then receives and deletes, and ends early when the queues\n" +
			"are empty.\n\n" +
			"--outstanding is the number of messages in unanswered requests, so --outstanding divided by --batch-size is the number of concurrent\n" +
			"requests. Over HTTP, each of them has its own connection. Over TCP (tcp://HOST:PORT endpoints, or --tcp), they share --connections\n" +
			"connections to each address; --batch-size 1 then measures pipelined requests of one message.\n\n" +
			"Without --rate, the load is a closed loop: the next request is sent when a response arrives. With --rate, it is an open loop: each\n" +
			"request has a planned time, and its latency is measured from that time. A stall of the service then shows in all requests that were\n" +
			"planned during the stall. A request that was planned but never sent is counted as late.\n\n" +
			"If the first requests are still unanswered when --duration ends, the measurement continues until they are answered, for up to 10 s.",
	}
	f := cmd.Flags()
	f.StringVar(&o.Mode, "mode", "both", "send, receive or both")
	flagvalue.SizeVar(f, &o.Size, "size", 1024, "message size in bytes, or with a unit as in 64K")
	f.IntVar(&o.Outstanding, "outstanding", 64, "maximum number of messages in requests that await a response; senders and receivers each have this limit")
	f.IntVar(&o.Batch, "batch-size", 16,
		"messages per request, 1 to 256; with 1, the single-message API is used instead of the batch API")
	f.IntVar(&o.Queues, "queues", 1, "number of queues")
	f.StringVar(&o.Queue, "queue", "", "use the queue with this name, or NAME-1, NAME-2, … for several; default: create queues, and delete them at the end")
	flagvalue.LocalDurationVar(f, &o.Duration, "duration", 10*time.Second, "how long to measure")
	flagvalue.LocalDurationVar(f, &o.Warmup, "warmup", time.Second, "warm-up time: how long the load runs before measuring begins")
	f.Float64Var(&o.Rate, "rate", 0, "messages per second to send (open loop); 0 means as fast as possible (closed loop)")
	f.IntVar(&o.Prefill, "prefill", 500_000, "messages to store before a run with --mode receive; 0 drains the messages that are already in --queue")
	f.BoolVar(&o.TCP, "tcp", false, "send and receive over TCP, at the addresses that the service reports for each queue")
	f.IntVar(&o.Connections, "connections", 4, "TCP connections to each address")
	f.BoolVar(&o.Keep, "keep", false, "do not delete the queues that the benchmark created")
	f.IntSliceVar(&o.PIDs, "pid", nil, "process ids of servers on this machine, to show their CPU time")
	a.TargetFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := o.Check(); err != nil {
			return err
		}
		ctx, stop := interrupt.Context(cmd.Context())
		defer stop()
		t, err := a.ResolveTarget()
		if err != nil {
			return err
		}
		return bench.Run(ctx, o, t, a.Stderr, func(r *bench.Result) error { return a.Show(r, nil, r.Rows()) })
	}
	return cmd
}
