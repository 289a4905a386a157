package console

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
)

// job is the latest job of a queue.
type job struct{ api.QueueJob }

// Kind names what the job does.
func (j job) Kind() string {
	switch {
	case j.Spec.Delete:
		return "delete"
	case j.Spec.Target != "":
		return "move"
	}
	return "redrive"
}

var jobStates = map[api.JobState]string{
	api.JobRunning: "running", api.JobPaused: "paused", api.JobDone: "done", api.JobCancelled: "cancelled", api.JobStopped: "stopped", api.JobFailed: "failed",
}

// Stands returns the name of the job's state.
func (j job) Stands() string { return jobStates[j.State] }

// Done returns the number of messages that have arrived at their target or have been deleted.
func (j job) Done() uint64 { return j.Processed - min(j.Leaving, j.Processed) }

// jobsPage lists jobs. For a single queue it also has the forms that start a job.
type jobsPage struct {
	Jobs []job
	Paging
	Sources []*api.Queue
}

// listJobs returns the job of one queue, or the jobs of all queues if queue is empty. Unfinished jobs come first, then the newest.
func (v *pageRequest) listJobs(queue string) (*jobsPage, error) {
	data := &jobsPage{}
	return data, v.authorizedCall(frontend.ListJob, "", func(ctx context.Context, all frontend.Target) error {
		list, err := v.config.Backend.Jobs(ctx, all)
		for _, j := range list {
			switch {
			case queue != "" && !strings.EqualFold(j.Queue, queue):
			case j.Lost != nil:
				v.Bad = cmp.Or(v.Bad, v.errorText(j.Lost))
			case j.ID != 0:
				data.Jobs = append(data.Jobs, job{j})
			}
		}
		slices.SortStableFunc(data.Jobs, func(a, b job) int {
			return cmp.Or(cmp.Compare(min(a.State, api.JobDone), min(b.State, api.JobDone)), cmp.Compare(b.Created, a.Created))
		})
		data.Jobs, data.Paging = paged(v, data.Jobs)
		return err
	})
}

func (v *pageRequest) jobs() error {
	data, err := v.listJobs("")
	if err != nil {
		return err
	}
	v.Commands, v.Curl = []string{"cmq job list"}, v.curl(frontend.ListJob)
	return v.renderPage("all-jobs", v.t("menu.jobs"), data)
}

func (v *pageRequest) queueJobs(q *queueHead) error {
	data, err := v.listJobs(q.Name)
	if err != nil { // show the page anyway: a rewind needs no other sets
		v.Bad = cmp.Or(v.Bad, v.errorText(err))
	}
	data.Sources = v.deadLetterSources(q)
	v.Commands = []string{"cmq queue move-messages " + q.Name + " TARGET" + v.jobFilterFlags() + " --dry-run"}
	if len(data.Sources) > 0 {
		v.Commands = []string{"cmq queue redrive " + q.Name + v.jobFilterFlags() + formatFlags("from", v.formValue("source")) + " --dry-run"}
	}
	if q.Attributes.Rewind > 0 {
		v.Commands = append(v.Commands, "cmq queue rewind "+q.Name+" --to TIME")
	}
	return v.renderPage("jobs", v.t("title.jobs", q.Name), data)
}

func (v *pageRequest) changeJob(q *queueHead) error {
	do := v.formValue("do")
	if do == "rewind" {
		return v.rewind(q)
	}
	state := map[string]api.JobState{"pause": api.JobPaused, "resume": api.JobRunning, "cancel": api.JobCancelled}[do]
	if state == 0 {
		return v.startJob(q)
	}
	id, ok := parseNumber(v.formValue("job"))
	if !ok || id < 1 {
		return api.ErrNoJob
	}
	if _, err := v.callAndWait(frontend.SetJobState, q.Name, &api.Job{ID: uint64(id), State: state}); err != nil {
		return err
	}
	return v.redirectDone("access", "queue/"+q.Name+"/jobs")
}

// jobRates is the range of a job's rate limit in messages per second. 0 means no limit.
var jobRates = api.Range{Min: 0, Max: 1_000_000}

// parseJobOrder reads the parameters of a job from the form, and also returns the equivalent CLI command.
func (v *pageRequest) parseJobOrder(q *queueHead) (order *api.JobSpec, command string, err error) {
	order = &api.JobSpec{Source: v.formValue("source")}
	order.Filter, err = v.filter()
	if err != nil {
		return nil, "", err
	}
	order.Filter.GroupID, err = v.groupFilter()
	if err != nil {
		return nil, "", err
	}
	rate, ok := parseNumber(cmp.Or(v.formValue("rate"), "0"))
	order.Rate = int(rate)
	if !ok || !jobRates.Contains(rate) {
		return nil, "", v.localizedError("bad.setting", v.t("jobs.rate"), oneLine(v.formValue("rate"), 40), v.numberRangeHint(jobRates))
	}
	which := v.jobFilterFlags() + formatFlags("from", order.Source)
	selects := len(v.r.Form["message"]) > 0 || v.formValue("selection") != "" // see splitSelection
	switch v.formValue("do") {
	case "redrive":
		command = "redrive " + q.Name
	case "delete":
		order.Delete, command = true, "delete-messages "+q.Name
		if which == "" && order.Filter.Dead == nil && !selects {
			return nil, "", v.localizedError("bad.search")
		}
	default:
		order.Target = v.formValue("target")
		if order.Target == "" {
			return nil, "", v.localizedError("bad.target")
		}
		command = "move-messages " + q.Name + " " + order.Target
	}
	for _, name := range []string{order.Source, order.Target} {
		if _, err := v.queueNamed(name); name != "" && err != nil {
			return nil, "", fmt.Errorf("%s: %s", oneLine(name, 64), v.errorText(err))
		}
	}
	if dead := order.Filter.Dead; !selects && dead != nil && *dead == (api.DeadLetterFilter{}) {
		which += " --dead-letters"
	}
	which += formatFlags("rate", v.formValue("rate"))
	if !selects && order.Filter.ID == 0 {
		which += v.endSelection(&order.Filter, v.config.Clock.Now)
	}
	return order, "cmq queue " + command + which, nil
}

// startJob starts a job that redrives, moves or deletes messages. It first shows a dry run for confirmation.
func (v *pageRequest) startJob(q *queueHead) error {
	order, command, err := v.parseJobOrder(q)
	if err != nil {
		return err
	}
	filters, err := v.splitSelection(order.Filter)
	if err != nil {
		return err
	}
	var commands []string
	for _, filter := range filters {
		commands = append(commands, command+selectionFlags(filter))
	}
	command = strings.Join(commands, "\n")
	what := v.t("job." + job{api.QueueJob{Spec: *order}}.Kind())
	c := &confirmation{Title: what + ": " + q.Name, Button: what, Command: command, Harmless: !order.Delete, Why: v.Denied("StartJob", q.Name)}
	if order.Filter.ID != 0 {
		c.Title = v.t("title.message", cmp.Or(v.formValue("id"), order.Filter.ID.String())) + " · " + c.Title
	}
	if order.Target != "" {
		c.Title += " → " + order.Target
	}
	if order.Delete && order.Filter.ID == 0 && len(filters[0].IDs) == 0 {
		c.Type = q.Name
	}
	for _, name := range []string{order.Source, order.Target} {
		if other, err := v.queueNamed(name); err == nil {
			c.actsOn(other.ID)
		}
	}
	v.dryRun(q, order, filters, c)
	c.Check = func() string { return v.jobRefusal(q, *order, filters) }
	if !v.confirmed(c) {
		return nil
	}
	if err := v.startJobs(q.Name, *order, filters); err != nil {
		return err
	}
	if len(filters) > 1 {
		v.warn(v.t("dead.severalJobs", len(filters)))
	}
	return v.redirectDone("started", "queue/"+q.Name+"/jobs")
}

// jobRefusal returns why the jobs for these filters cannot be started, or "".
func (v *pageRequest) jobRefusal(q *queueHead, order api.JobSpec, filters []api.Peek) string {
	for _, filter := range filters {
		order.Filter = filter
		err := v.authorizedCall(frontend.StartJob, q.Name, func(_ context.Context, to frontend.Target) error {
			return v.config.Backend.CheckJob(to, order)
		})
		if err != nil {
			return v.errorText(err)
		}
	}
	ctx, cancel := clock.WithTimeout(v.r.Context(), v.config.Clock, searchTimeout)
	defer cancel()
	if last, err := v.latestJob(ctx, q.Name); err == nil && (!last.State.Over() || last.Leaving > 0) {
		return v.errorText(api.ErrJobRunning)
	}
	return ""
}

// dryRunSamples is the number of messages that a dry run shows.
const dryRunSamples = 10

// dryRun counts the messages that the job would process, and adds the result to the confirmation.
func (v *pageRequest) dryRun(q *queueHead, order *api.JobSpec, filters []api.Peek, c *confirmation) {
	sourceQueues := map[api.QueueID]bool{} // a matching message must be a dead letter from one of these queues
	anywhere := order.Source == "" && (order.Delete || order.Target != "")
	unlisted := v.authorizedCall(frontend.ListQueue, "", func(ctx context.Context, all frontend.Target) error {
		_, queues, err := v.config.Backend.ListQueues(ctx, all, order.Source, 0, math.MaxInt32)
		for _, item := range queues {
			sourceQueues[item.ID] = order.Source == "" || strings.EqualFold(item.Name, order.Source)
		}
		return err
	})
	takes := func(source api.QueueID) bool {
		return anywhere || sourceQueues[source] || (order.Source == "" && v.sourceName(q.Name, source).Topic != "")
	}
	var f scanResult
	var err error
	var skipped, behind int
	for _, look := range filters {
		blocks, failed := v.findBlocks(q, order, look, takes)
		err = cmp.Or(err, failed)
		retrying, failed := v.findRetrying(q, look)
		err = cmp.Or(err, failed)
		for _, look.State = range []api.State{api.StateReady, api.StateLocked} {
			part, others, blocked, failed := v.countMatches(q, look, takes, blocks, retrying)
			behind += blocked
			f.Count, f.Searched, f.Next = f.Count+part.Count, max(f.Searched, part.Searched), cmp.Or(f.Next, part.Next)
			f.Messages, skipped, err = append(f.Messages, part.Messages...), skipped+others, cmp.Or(err, failed)
		}
	}
	count := v.t("dry.count", formatNumber(f.Count))
	if err = cmp.Or(err, unlisted); err != nil {
		count = v.t("dry.unknown", v.errorText(err))
	} else if f.Next != "" {
		count = v.t("dry.partial", formatNumber(f.Count), formatNumber(f.Searched), q.count())
	} else {
		c.selects(int64(f.Count))
	}
	c.Says, c.Messages = []string{count, v.t("dry.about")}, firstOf(f.Messages, dryRunSamples)
	if until := order.Filter.Until; until != 0 {
		c.Says = append(c.Says, v.t("dry.until", formatTimestamp(time.UnixMilli(until))))
	}
	if skipped > 0 && order.Source == "" && err == nil {
		c.Says = slices.Insert(c.Says, 1, v.t("dry.noSource", formatNumber(skipped)))
	}
	if behind > 0 && err == nil {
		c.Says = slices.Insert(c.Says, 1, v.t("dry.behind", formatNumber(behind)))
	}
	if order.Delete && q.Attributes.Rewind > 0 {
		c.Says = append(c.Says, v.t("dry.undo", v.catalog.formatDuration(q.Attributes.Rewind)))
	} else if order.Delete {
		c.Says = append(c.Says, v.t("dry.forGood"))
	}
}

// findRetrying returns the receive counts of the matching messages that wait for a retry. A message that still waits
// with the same count after the ready messages were counted has not been among them, so no message counts twice.
func (v *pageRequest) findRetrying(q *queueHead, look api.Peek) (map[api.Position]int, error) {
	look.State = api.StateLocked
	receives := map[api.Position]int{}
	_, err := v.scan(q.Name, look, math.MaxInt, func(m *peekedMessage) bool {
		if m.Retrying {
			receives[m.At] = m.DequeueCount
		}
		return false
	})
	return receives, err
}

// countMatches counts the ready or retrying messages that match look and whose source the job takes, and returns the first of them. others counts the
// matches with other sources. The source of a message that is not a dead letter is 0. blocked counts the matches that blocks covers.
// retrying is the result of findRetrying.
func (v *pageRequest) countMatches(
	q *queueHead, look api.Peek, takes func(source api.QueueID) bool, blocks api.JobBlocks, retrying map[api.Position]int,
) (f scanResult, others, blocked int, err error) {
	keep := func(m *peekedMessage) bool {
		receives, waited := retrying[m.At]
		stillWaits := m.Retrying && waited && receives == m.DequeueCount
		switch {
		case m.State != look.State, m.State == api.StateLocked && !stillWaits:
		case !takes(cmp.Or(m.Source, new(api.Source)).Queue):
			others++
		case blocks.Covers(m.At):
			blocked++
		default:
			return true
		}
		return false
	}
	if look.Dead == nil || look.ID != 0 || len(blocks) > 0 || look.State == api.StateLocked {
		f, err = v.scan(q.Name, look, math.MaxInt, keep)
		return f, others, blocked, err
	}
	found, err := v.summarize(q.Name, look) // much faster than a scan
	if err != nil {
		return f, 0, 0, err
	}
	f, err = v.scan(q.Name, look, dryRunSamples, keep)
	f.Count, f.Searched, f.Next = 0, found.Searched, positionText(found.Next)
	for _, g := range found.Summary.Groups {
		if takes(g.Source) {
			f.Count += int(g.Count)
		}
	}
	return f, int(found.Summary.Total()) - f.Count, 0, err
}

// findBlocks finds the messages in flight at which a job would stop in their groups. A queue that the user may not see counts as not FIFO.
func (v *pageRequest) findBlocks(q *queueHead, order *api.JobSpec, look api.Peek, takes func(source api.QueueID) bool) (api.JobBlocks, error) {
	blocks, inOrder := api.JobBlocks{}, q.Attributes.Groups.FIFO
	if order.Delete {
		return blocks, nil
	}
	look.State = api.StateLocked
	taken := map[api.Position]bool{}
	_, err := v.scan(q.Name, look, math.MaxInt, func(m *peekedMessage) bool {
		taken[m.At] = m.Retrying && takes(cmp.Or(m.Source, new(api.Source)).Queue)
		return false
	})
	if err != nil {
		return nil, err
	}
	if inOrder { // every message in flight counts, whether the job selects it or not
		look = api.Peek{State: api.StateLocked}
	}
	fifo := map[api.TraceLocation]bool{}
	_, err = v.scan(q.Name, look, math.MaxInt, func(m *peekedMessage) bool {
		to := m.From
		if order.Target != "" {
			to = api.TraceLocation{Queue: order.Target}
		}
		if _, known := fifo[to]; !known {
			fifo[to] = inOrder || v.isFIFO(to)
		}
		if m.State == api.StateLocked && !taken[m.At] && fifo[to] && (inOrder || takes(cmp.Or(m.Source, new(api.Source)).Queue)) {
			blocks.Add(m.At)
		}
		return false
	})
	return blocks, err
}

// isFIFO reports whether a queue, a subscription, or the queue to which that subscription forwards, is known to be FIFO.
func (v *pageRequest) isFIFO(to api.TraceLocation) (fifo bool) {
	if name := to.Topic + "/" + to.Subscription; to.Topic != "" && v.Denied("GetSubscriptionAttributes", name) == "" {
		_ = v.authorizedCall(frontend.GetSubscriptionAttributes, name, func(ctx context.Context, target frontend.Target) error {
			s, _, err := v.config.Backend.SubscriptionAttributes(ctx, target)
			fifo = err == nil && s.Push.FIFO
			if err == nil && s.Protocol == api.ProtocolQueue {
				to.Queue = s.Endpoint
			}
			return err
		}) // the dry run works without this setting
	}
	q, err := v.queueNamed(to.Queue)
	return fifo || err == nil && q.Attributes.Groups.FIFO
}

// jobFilterFlags is filterFlags with the group.
func (v *pageRequest) jobFilterFlags() string {
	if v.formValue("group") == "" && v.formValue("ungrouped") != "" {
		return v.filterFlags() + " --no-group"
	}
	return v.filterFlags() + formatFlags("group", v.formValue("group"))
}
