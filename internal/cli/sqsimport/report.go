package sqsimport

import (
	"fmt"
	"strconv"
)

// Values of QueueReport.Definition.
const (
	Missing = "missing" // the destination does not have the queue yet
	Created = "created"
	Exists  = "exists"  // the destination already had the queue, with the same definition
	Skipped = "skipped" // see QueueReport.Error
)

// QueueReport is the state of one queue in an import. cmq import sqs -o json prints it.
type QueueReport struct {
	Name       string `json:"name"`
	Definition string `json:"definition"`
	// Drain is false with DefinitionsOnly, and for a dead-letter queue that is included only because a selected queue needs it.
	Drain      bool   `json:"drain"`
	Moved      int64  `json:"moved"`      // acknowledged by the destination and deleted at the source
	Failed     int64  `json:"failed"`     // received but not moved
	Duplicated int64  `json:"duplicated"` // the part of Failed that the destination has acknowledged, but the source has not deleted
	Remaining  Counts `json:"remaining"`  // at the source, when it was last asked
	Error      string `json:"error,omitempty"`
}

// Counts are the approximate numbers of messages in a queue.
type Counts struct {
	Ready    int64 `json:"ready"`
	InFlight int64 `json:"inFlight"`
	Delayed  int64 `json:"delayed"`
}

// Total returns the number of messages in all states.
func (c Counts) Total() int64 { return c.Ready + c.InFlight + c.Delayed }

// parseCounts reads the counters among a queue's attributes. A missing counter is an error, because 0 would mean that the queue is empty.
func parseCounts(attributes map[string]string) (Counts, error) {
	var n [3]int64
	for i, suffix := range []string{"", "NotVisible", "Delayed"} {
		name := "ApproximateNumberOfMessages" + suffix
		count, err := strconv.ParseInt(attributes[name], 10, 64)
		if err != nil {
			return Counts{}, fmt.Errorf("the source returns no valid %s", name)
		}
		n[i] = count
	}
	return Counts{n[0], n[1], n[2]}, nil
}

// Report returns the state of each queue, with dead-letter queues before their source queues.
func (p *Plan) Report() []QueueReport {
	reports := make([]QueueReport, len(p.queues))
	for i, q := range p.queues {
		reports[i] = q.QueueReport
	}
	return reports
}
