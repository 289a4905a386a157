package console

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
)

// splitSelection returns look, restricted to the selected dead letters. Dead letters of several sources can have the same id, and a filter
// can name only one source, so there is one filter for each source. Without a selection, the only filter is look.
//
// Each value of the parameter "message" has the form ID:SOURCE.
func (v *pageRequest) splitSelection(look api.Peek) (filters []api.Peek, err error) {
	selected := v.r.Form["message"]
	switch {
	case len(selected) == 0 && v.formValue("selection") != "":
		return nil, v.localizedError("dead.selectFirst")
	case len(selected) == 0:
		return []api.Peek{look}, nil
	}
	for _, text := range selected {
		idText, sourceText, _ := strings.Cut(text, ":")
		id, validID := v.parseLocalID(idText)
		source, validSource := api.ParseSourceID(sourceText)
		if !validID || !validSource || len(selected) > api.MaxSelectedIDs {
			return nil, v.localizedError("dead.badSelection")
		}
		i := slices.IndexFunc(filters, func(f api.Peek) bool { return f.Dead.Source == source })
		if i < 0 {
			i, filters = len(filters), append(filters, look)
			filters[i].Dead = &api.DeadLetterFilter{Source: source}
		}
		filters[i].IDs = append(filters[i].IDs, id)
	}
	return filters, nil
}

// selectionFlags formats the ids and the source of a result of splitSelection as command-line flags.
func selectionFlags(look api.Peek) string {
	if len(look.IDs) == 0 {
		return ""
	}
	var ids []string
	for _, id := range look.IDs {
		ids = append(ids, id.String())
	}
	return formatFlags("from", look.Dead.Source.String(), "id", strings.Join(ids, ","))
}

// startJobs starts a job for each filter. A queue has one job at a time, so it waits for the end of each job but the last.
func (v *pageRequest) startJobs(queue string, order api.JobSpec, filters []api.Peek) error {
	ctx, cancel := clock.WithTimeout(context.WithoutCancel(v.r.Context()), v.config.Clock, callTimeout)
	defer cancel()
	var skipped uint64
	for i, filter := range filters {
		spec := order
		spec.Filter = filter
		job := &api.Job{ID: 1 + rand.Uint64N(math.MaxInt64), Spec: &spec}
		if _, err := v.callAndWait(frontend.StartJob, queue, job); err != nil {
			if i > 0 {
				return v.localizedError("dead.partlyRefused", i, len(filters), v.errorText(err))
			}
			return err
		}
		if i == len(filters)-1 {
			break
		}
		status, done := v.awaitJob(ctx, queue, job.ID)
		if !done {
			return v.localizedError("dead.partlyStarted", i+1, len(filters))
		}
		skipped += status.Skipped.Total()
	}
	if skipped > 0 { // the list of jobs shows only the last job
		return v.localizedError("dead.partlySkipped", formatNumber(int64(skipped)))
	}
	return nil
}

// awaitJob waits for the end of a job that this request has started. done reports whether the job has reached the state JobDone.
func (v *pageRequest) awaitJob(ctx context.Context, queue string, id uint64) (_ api.JobStatus, done bool) {
	for {
		status, err := v.latestJob(ctx, queue)
		if err != nil || status.ID != id {
			return status, false
		}
		if status.State != api.JobRunning {
			return status, status.State == api.JobDone
		}
		if clock.Sleep(ctx, v.config.Clock, 20*time.Millisecond) != nil {
			return status, false
		}
	}
}

// latestJob returns the status of a queue's newest job, for a user who may start jobs. It is not audited.
func (v *pageRequest) latestJob(ctx context.Context, queue string) (api.JobStatus, error) {
	caller := *v.caller
	caller.Audit = nil
	to, denied := v.config.Backend.Authorize(&caller, frontend.StartJob, queue, "")
	if denied != nil {
		return api.JobStatus{}, denied
	}
	reply, err := api.Await(ctx, func(done func(*api.Reply, error)) api.Pending {
		return v.config.Backend.Start(to, &api.Job{}, done)
	})
	if err != nil {
		return api.JobStatus{}, err
	}
	return api.ReadPayload[api.JobStatus](reply.Payload)
}
