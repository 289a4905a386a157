package rawhttp

import (
	"bytes"
	"context"

	"github.com/opencmq/cmq/internal/cli/bench/load"
)

// SQSWorker returns a consumer that behaves like a typical application. It waits up to 20 s for up to ten messages
// with all their attributes, and deletes them one by one. Closing the connection ends the wait.
func (c *Conn) SQSWorker(name string, key Key) load.Consumer {
	return sqsWorker{c.SQSBatches(name, 0, key)}
}

type sqsWorker struct{ *SQSBatches }

func (w sqsWorker) Receive(context.Context) (load.Batch, error) {
	batch, err := w.receive(`"WaitTimeSeconds":20,"AttributeNames":["All"],"MessageAttributeNames":["All"]`)
	if batch == nil {
		return nil, err
	}
	return w, nil
}

func (w sqsWorker) Delete(ctx context.Context) error {
	for i, handle := range w.handles {
		w.handles[i] = bytes.Clone(handle) // the first response overwrites the originals
	}
	for _, handle := range w.handles {
		message := consumer{conn: w.conn, queue: w.queue, handle: handle}
		if err := message.Delete(ctx); err != nil {
			return err
		}
	}
	return nil
}
