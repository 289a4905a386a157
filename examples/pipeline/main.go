// Program pipeline passes log records through a queue to two readers. The collector sends all records while the real-time
// reader is down, and is not slowed by that. The real-time reader then catches up, and deletes what it has read.
//
// The queue keeps deleted messages for a day. So the offline reader can rewind it to the first record that its last run
// did not cover, and read the same records again. A rewind affects all consumers of a queue: readers that must run at
// the same time each need their own queue, subscribed to one topic.
package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/examples/internal/demo"
)

const (
	records  = 480
	analyzed = 300 // by the last run of the offline reader
)

func main() { demo.Main(scenario) }

func scenario(ctx context.Context, d *demo.Demo) error {
	queue, err := d.MakeQueue(ctx, "pipeline-logs", client.Settings{Rewind: new(24 * time.Hour)})
	if err != nil {
		return err
	}
	var log, ids []string
	for i := range records {
		log = append(log, fmt.Sprintf("%04d GET /page/%d", i, i%7))
	}
	for batch := range slices.Chunk(log, client.MaxBatch) {
		sent, err := queue.BatchSend(ctx, batch, 0)
		if err != nil {
			return err
		}
		ids = append(ids, sent...)
	}
	demo.Logf("%d records are stored while no reader runs", records)

	if err := read(ctx, queue, "real-time", log); err != nil {
		return err
	}
	if err := queue.RewindToMessage(ctx, ids[analyzed]); err != nil {
		return err
	}
	return read(ctx, queue, "offline", log[analyzed:])
}

// read receives and deletes records until it has all the wanted ones.
func read(ctx context.Context, queue *client.Queue, reader string, want []string) error {
	missing, total := slices.Clone(want), 0
	for len(missing) > 0 {
		messages, err := queue.BatchReceive(ctx, client.MaxBatch, 5*time.Second)
		if errors.Is(err, client.ErrNoMessage) {
			continue
		}
		if err != nil {
			return fmt.Errorf("the %s reader lacks %d records: %w", reader, len(missing), err)
		}
		var handles []string
		for _, m := range messages {
			missing = slices.DeleteFunc(missing, func(record string) bool { return record == m.Body })
			handles = append(handles, m.Handle)
		}
		if err := queue.BatchDelete(ctx, handles); err != nil {
			return err
		}
		total += len(messages)
	}
	demo.Logf("the %s reader needed %d records, and has read %d", reader, len(want), total)
	return nil
}
