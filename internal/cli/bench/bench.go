package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/sentence"
	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/internal/cli/bench/load"
	"github.com/opencmq/cmq/internal/cli/connection"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
)

// Options are the flags of cmq bench.
type Options struct {
	Mode        string
	Size        int
	Outstanding int
	Batch       int
	Queues      int
	Queue       string
	Duration    time.Duration
	Warmup      time.Duration
	Rate        float64
	Prefill     int
	Keep        bool
	PIDs        []int
	TCP         bool
	Connections int
	protocol    string // set by connect: http or tcp
}

// Check rejects invalid options, and limits the batch size to the number of outstanding messages.
func (o *Options) Check() error {
	switch {
	case o.Mode != "send" && o.Mode != "receive" && o.Mode != "both":
		return exit.Usagef("--mode must be send, receive or both")
	case o.Size < load.StampSize || o.Size > 1<<20:
		return exit.Usagef("--size must be between %d and %d bytes", load.StampSize, 1<<20)
	case o.Batch < 1 || o.Batch > client.MaxWide:
		return exit.Usagef("--batch-size must be between 1 and %d", client.MaxWide)
	case o.Outstanding < 1 || o.Outstanding > 100_000:
		return exit.Usagef("--outstanding must be between 1 and 100000")
	case o.Queues < 1 || o.Queues > 1000:
		return exit.Usagef("--queues must be between 1 and 1000")
	case o.Duration <= 0 || o.Warmup < 0:
		return exit.Usagef("--duration must be more than 0s, and --warmup cannot be negative")
	case o.Rate < 0 || o.Rate > 0 && o.Mode == "receive":
		return exit.Usagef("--rate cannot be negative, and cannot be used with --mode receive")
	case o.Connections < 1 || o.Connections > 1024:
		return exit.Usagef("--connections must be between 1 and 1024")
	case o.Prefill < 0 || o.Prefill == 0 && o.Queue == "":
		return exit.Usagef("--prefill must be at least 1; 0 is allowed only with --queue, to receive the messages that are already in that queue")
	}
	o.Batch = min(o.Batch, o.Outstanding)
	return nil
}

// Run creates the queues, runs the load, and calls report with the result before it deletes the queues. It writes notes to progress, and
// also the current rates if that is a terminal.
func Run(ctx context.Context, o Options, t connection.Target, progress io.Writer, report func(*Result) error) error {
	screen, redraw := progress.(output.TerminalWriter)
	if redraw {
		progress = screen.File // bypass the escaping, so that the progress line can be redrawn
	}
	b := &benchmark{options: o, progress: progress, redraw: redraw}
	defer b.close()
	if err := b.connect(t); err != nil {
		return err
	}
	names, created, err := b.makeQueues(ctx)
	if created && !o.Keep {
		defer b.dropQueues(names)
	}
	if err != nil {
		return err
	}
	r, err := b.run(ctx, names)
	if err != nil {
		return err
	}
	return report(r)
}

// connect creates one client for each endpoint that carries messages: the TCP endpoints if there are any, otherwise the HTTP
// endpoints. With --tcp it creates a single client, which uses the TCP addresses that the service reports.
func (b *benchmark) connect(t connection.Target) error {
	tcp, http := t.ByProtocol()
	if len(http) > 0 {
		c, err := t.Client(http)
		if err != nil {
			return err
		}
		b.manager = c
	}
	groups := singletonGroups(tcp)
	if b.options.TCP {
		groups = [][]string{t.Endpoints}
	}
	b.options.protocol = "tcp"
	if len(groups) == 0 {
		b.options.protocol, groups = "http", singletonGroups(http)
	}
	for _, g := range groups {
		c, err := t.Client(g, b.clientOptions(g[0])...)
		if err != nil {
			return err
		}
		b.clients = append(b.clients, c)
	}
	return nil
}

func singletonGroups(endpoints []string) (groups [][]string) {
	for _, e := range endpoints {
		groups = append(groups, []string{e})
	}
	return groups
}

// clientOptions returns the options of the client for an endpoint. Retries are disabled, because the benchmark measures
// single requests.
func (b *benchmark) clientOptions(endpoint string) []client.Option {
	once := client.WithRetries(0)
	switch {
	case b.options.protocol == "tcp":
		return []client.Option{once, client.WithTCP(), client.WithConnections(b.options.Connections)}
	case strings.HasPrefix(endpoint, "https:"):
		return []client.Option{once}
	}
	return []client.Option{once, client.WithHTTPClient(httpclient.New(newInlineTransport(), 0))}
}

func (b *benchmark) close() {
	if b.manager != nil {
		b.manager.Close()
	}
	for _, c := range b.clients {
		c.Close()
	}
}

// makeQueues creates the queues and returns their names. created reports whether the benchmark chose the names, and may therefore
// delete the queues.
func (b *benchmark) makeQueues(ctx context.Context) (names []string, created bool, err error) {
	base := b.options.Queue
	if base == "" && b.manager == nil {
		return nil, false, exit.Usagef("creating queues needs HTTP: add --endpoint http://HOST:PORT, or use existing queues with --queue")
	}
	if base == "" {
		base, created = "bench-"+strconv.FormatInt(time.Now().UnixMilli(), 36), true
	}
	for i := range b.options.Queues {
		name := base
		if b.options.Queues > 1 {
			name = fmt.Sprintf("%s-%d", base, i+1)
		}
		names = append(names, name)
		if b.manager == nil {
			continue // the user has named the queue, so it is assumed to exist
		}
		size := max(b.options.Size, 65536)
		_, err := b.manager.CreateQueue(ctx, name, client.Settings{MaxMsgSize: &size})
		if err != nil && (created || !errors.Is(err, client.ErrQueueExists)) {
			return names[:i], created, err
		}
	}
	return names, created, nil
}

// dropQueues deletes the queues. It uses its own context, so that it also works after Ctrl-C.
func (b *benchmark) dropQueues(names []string) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for _, name := range names {
		if err := b.manager.DeleteQueue(ctx, name); err != nil {
			fmt.Fprintf(b.progress, "cmq: queue %s could not be deleted: %v\n", name, sentence.Of(err))
		}
	}
}
