package importcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/cli/sqsimport"
)

// reportView is what cmq import sqs prints with -o json.
type reportView struct {
	DryRun   bool                    `json:"dryRun"`
	Complete bool                    `json:"complete"` // the exit code is 0
	Queues   []sqsimport.QueueReport `json:"queues"`
}

// report prints the state of each queue, and the problems on standard error. stopped is the error that has ended the import early, if
// any. The result only sets the exit code, so that -o json prints a single object.
func (s *sqsImport) report(queues []sqsimport.QueueReport, stopped error) error {
	complete := stopped == nil && !slices.ContainsFunc(queues, func(q sqsimport.QueueReport) bool { return q.Error != "" })
	header := []string{"QUEUE", "DEFINITION", "DRAIN", "MOVED", "FAILED", "SOURCE READY", "IN FLIGHT", "DELAYED"}
	if err := s.app.Show(reportView{s.dryRun, complete, queues}, header, output.Map(queues, tableRow)); err != nil {
		return err
	}
	for _, q := range queues {
		if q.Error != "" {
			s.app.PrintProgress(q.Name + ": " + q.Error)
		}
	}
	switch {
	case complete:
		return nil
	case errors.Is(stopped, context.Canceled):
		s.app.PrintProgress("interrupted; run the same command again to continue")
	case stopped != nil:
		s.app.PrintProgress("the import has stopped: " + stopped.Error())
	default:
		return exit.Silent(exit.Failure)
	}
	return exit.Silent(exit.Code(stopped))
}

func tableRow(q sqsimport.QueueReport) []string {
	row := []string{q.Name, q.Definition, "no"}
	if q.Drain && q.Definition != sqsimport.Skipped {
		row[2] = "yes"
	}
	for _, n := range []int64{q.Moved, q.Failed, q.Remaining.Ready, q.Remaining.InFlight, q.Remaining.Delayed} {
		row = append(row, fmt.Sprint(n))
	}
	return row
}
