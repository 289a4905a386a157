package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/cli/sqsclient"
	"github.com/opencmq/cmq/internal/cli/worker/lambda"
	"github.com/opencmq/cmq/internal/frontend/sqs"
)

// LambdaConfig describes how a Lambda handler gets the messages.
type LambdaConfig struct {
	Listener net.Listener // for the Runtime API; on a loopback address
	Client   *sqsclient.Client
	Region   string
	Name     string // of the function

	BatchSize int
	Window    time.Duration // how long a batch waits for more messages after its first
	SNS       bool          // send SNS events; BatchSize must be 1
	Filters   lambda.Filters
}

// function is the handler for a Lambda function. It receives and deletes through SQS, because handlers expect its ids, attributes, receipt
// handles and batches of FIFO groups.
type function struct {
	*LambdaConfig
	d      *dispatcher
	source lambda.Source
	api    *lambda.API
	users  *runtimeUsers

	stopServing   func()
	stopProcesses func()
	processes     sync.WaitGroup
}

// openFunction serves the Runtime API, and starts the processes if there is a command. They stop being restarted when ctx ends.
func openFunction(ctx context.Context, d *dispatcher) (*function, error) {
	f := &function{LambdaConfig: d.config.Lambda, d: d, users: newRuntimeUsers(d.logf)}
	if d.settings.FIFO && (f.BatchSize > sqsclient.MaxBatchEntries || f.Window > 0) {
		return nil, exit.Usagef("%s is a FIFO queue, so --batch-size can be at most %d, and --batch-window cannot be used", d.q.Name(), sqsclient.MaxBatchEntries)
	}
	attributes, err := f.Client.Attributes(ctx, d.q.Name())
	if err != nil {
		return nil, err
	}
	f.source = lambda.Source{ARN: attributes["QueueArn"], Region: f.Region}
	f.source.Account, _, _ = api.ParseARN(f.source.ARN, "sqs")
	arn := "arn:aws:lambda:" + f.Region + ":" + f.source.Account + ":function:" + f.Name
	f.api = lambda.NewAPI(arn, func(err error) { d.logf("the handler could not start: %s", errorText(err)) })
	f.stopServing = f.users.serve(f.Listener, f.api.Handler(nil))
	running, stop := context.WithCancel(d.killCtx)
	f.stopProcesses = stop
	if d.config.Command == "" {
		d.logf("start the handler with AWS_LAMBDA_RUNTIME_API=%s", f.Listener.Addr())
		return f, nil
	}
	for range d.config.Consumer.Concurrency {
		f.processes.Go(func() { f.supervise(ctx, running) })
	}
	return f, nil
}

func (f *function) close() {
	f.stopProcesses()
	f.processes.Wait()
	f.stopServing()
}

func (f *function) problem() string {
	if !f.api.HasRuntime() {
		return "no handler is connected"
	}
	return ""
}

func (f *function) delete(ctx context.Context, messages []message) (left int, err error) {
	receipts := output.Map(messages, func(m message) *sqsclient.Message { return m.receipt })
	left = len(receipts)
	for batch := range slices.Chunk(receipts, sqsclient.MaxBatchEntries) {
		results, requestErr := f.Client.Delete(ctx, f.d.q.Name(), batch)
		for _, result := range results {
			if result == nil {
				left--
			}
			err = cmp.Or(err, result)
		}
		if requestErr != nil {
			break
		}
	}
	return left, err
}

func (f *function) await(ctx context.Context) call {
	runtime := f.api.Await(ctx)
	if runtime == nil {
		return nil
	}
	return &invocation{function: f, runtime: runtime}
}

// invocation is the call for one batch.
type invocation struct {
	*function
	runtime *lambda.Runtime

	messages []message
	records  [][]byte // of the messages, for an SQS event
	size     int      // of the records
	full     bool     // a record did not fit into the event
}

func (c *invocation) end() { c.runtime.Release() }

// receive gathers a batch until it is full, its window has ended, or the runtime is gone.
func (c *invocation) receive(ctx context.Context, limit int, locks *locks) (_ []message, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.runtime.Connected(), cancel)()
	receiveMore := func(ctx context.Context, wait time.Duration) error {
		received, err := c.Client.ReceiveOnce(ctx, c.d.q.Name(), min(limit-len(c.messages), sqsclient.MaxBatchEntries), wait, c.d.visibility)
		if err != nil {
			return fmt.Errorf("ReceiveMessage: %w", err)
		}
		return c.add(received, locks)
	}
	err = c.d.poll(ctx, maxWait, receiveMore)
	windowEnd := time.Now().Add(c.Window)
	for err == nil && ctx.Err() == nil && len(c.messages) > 0 && len(c.messages) < limit && !c.full && time.Now().Before(windowEnd) {
		err = c.d.poll(ctx, time.Until(windowEnd), receiveMore)
	}
	if ctx.Err() != nil {
		c.d.release(c.messages)
		return nil, nil
	}
	return c.messages, err
}

// add adds received messages to the batch. It deletes those that the filters reject, and releases those that do not fit.
func (c *invocation) add(received []*sqsclient.Message, locks *locks) error {
	var unmatched, excess []message
	for _, r := range received {
		handle, receives, valid := sqs.DeliveryOf(r.ReceiptHandle)
		if !valid || r.SystemAttributes == nil {
			return errors.New("the server's messages have an unknown format; use the cmq program of the server's release")
		}
		m := message{id: r.ID, handle: handle.String(), receives: receives, receipt: r}
		if !c.Filters.Accept(c.source, r) {
			unmatched = append(unmatched, m)
			continue
		}
		record := c.source.SQSRecord(r)
		c.full = c.full || len(c.records) > 0 && !lambda.Fits(len(c.records)+1, c.size+len(record))
		if c.full {
			excess = append(excess, m)
			continue
		}
		locks.add(m)
		c.messages, c.records, c.size = append(c.messages, m), append(c.records, record), c.size+len(record)
	}
	c.d.delete(unmatched, &c.d.status.filtered)
	c.d.release(excess)
	return nil
}

func (c *invocation) invoke(ctx context.Context, messages []message) (map[string]bool, error) {
	records := c.records[:len(messages)]
	if c.SNS {
		record, err := lambda.SNSRecord(messages[0].receipt.Body)
		if err != nil {
			return nil, err
		}
		records = [][]byte{record}
	}
	response, err := c.runtime.Invoke(ctx, lambda.Event(records))
	if err != nil || c.SNS { // SNS ignores the response
		return nil, err
	}
	failed, err := lambda.FailedItems(response, output.Map(messages, func(m message) string { return m.id }))
	if err != nil {
		return nil, fmt.Errorf("the handler's response is malformed: %w", err)
	}
	return failed, nil
}
