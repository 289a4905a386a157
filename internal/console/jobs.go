package console

import (
	"math"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/cmq"
)

// jobsPage is for moving messages, and for bringing deleted ones back.
type jobsPage struct {
	queueHead
	Job          *cmq.QueueJob // the newest; nil: there was none, or nobody may see it
	Sources      []*cmq.Queue  // whose dead letters come here
	Bad          string
	Why, NoWhile string // why the visitor may not start a job, and not rewind; empty: he may
}

// Kind names what the job does.
func (p *jobsPage) Kind() string {
	switch {
	case p.Job.Order.Delete:
		return "job.delete"
	case p.Job.Order.Target != "":
		return "job.move"
	}
	return "job.redrive"
}

var jobStates = map[cmq.JobState]string{
	cmq.JobRuns: "running", cmq.JobPaused: "paused", cmq.JobDone: "done", cmq.JobCancelled: "cancelled", cmq.JobStopped: "stopped", cmq.JobFailed: "failed",
}

// State names how the job stands.
func (p *jobsPage) State() string { return "state." + jobStates[p.Job.State] }

// Done is how many messages have arrived, or are deleted.
func (p *jobsPage) Done() uint64 { return p.Job.Taken - min(p.Job.Leaving, p.Job.Taken) }

// Runs and Pauses tell what can be done with the job.
func (p *jobsPage) Runs() bool { return p.Job.State == cmq.JobRuns }

// Pauses reports whether the job can go on.
func (p *jobsPage) Pauses() bool { return p.Job.State == cmq.JobPaused }

func (v *visit) jobs() { v.showJobs("") }

func (v *visit) showJobs(bad string) {
	head, ok := v.head("jobs")
	if !ok {
		return
	}
	data := &jobsPage{queueHead: head, Bad: bad, Why: v.may(access.StartJob, head.Name), NoWhile: v.may(access.RewindQueue, head.Name)}
	ctx, cancel := v.ctx()
	defer cancel()
	if all, err := v.target(access.ListJob, "", ""); err == nil {
		list, err := v.config.Backend.Jobs(ctx, all)
		for i := range list {
			if err == nil && cmq.FoldName(list[i].Queue) == cmq.FoldName(head.Name) && list[i].ID != 0 {
				data.Job = &list[i]
			}
		}
	}
	data.Sources = v.sources(ctx, head.Name)
	v.Commands = []string{"cmq queue redrive " + quote(head.Name), "cmq queue rewind " + quote(head.Name) + " --help"}
	status := http.StatusOK
	if bad != "" {
		status = http.StatusConflict
	}
	v.show(status, "jobs", v.t("title.jobs", head.Name), data)
}

// startJob begins to put dead letters back, to move messages, or to delete some.
func (v *visit) startJob() {
	name := v.r.PathValue("name")
	order := &cmq.Order{Source: strings.TrimSpace(v.r.FormValue("source"))}
	a := asked{State: string(cmq.StateAll), Search: v.r.FormValue("search"), Since: v.r.FormValue("since")}
	look, bad := v.peekFor(&a)
	order.Which = cmq.Peek{Word: look.Word, Since: look.Since}
	switch v.r.FormValue("do") {
	case "redrive":
	case "move":
		if order.Target = strings.TrimSpace(v.r.FormValue("target")); !cmq.ValidName(order.Target) {
			bad = v.t("bad.target")
		}
	case "delete":
		if order.Delete = true; a.Search == "" { // else it would be all
			bad = v.t("bad.search")
		}
	default:
		bad = v.t("bad.target")
	}
	if text := strings.TrimSpace(v.r.FormValue("rate")); text != "" {
		rate, err := strconv.ParseInt(text, 10, 32)
		if order.Rate = int(rate); err != nil || rate < 1 || rate > 1_000_000 {
			bad = v.t("bad.rate")
		}
	}
	if order.Source != "" && !cmq.ValidName(order.Source) {
		bad = v.t("bad.target")
	}
	if bad != "" {
		v.showJobs(bad)
		return
	}
	if _, err := v.ask(access.StartJob, name, &cmq.Job{ID: 1 + rand.Uint64N(math.MaxInt64), Order: order}); err != nil {
		v.showJobs(saying(err))
		return
	}
	v.leave("queue/" + name + "/jobs?done=started")
}

func (v *visit) setJob() {
	name := v.r.PathValue("name")
	id, err := strconv.ParseUint(v.r.FormValue("id"), 10, 63)
	state := map[string]cmq.JobState{"pause": cmq.JobPaused, "resume": cmq.JobRuns, "cancel": cmq.JobCancelled}[v.r.FormValue("do")]
	if err == nil && state != 0 {
		_, err = v.ask(access.SetJobState, name, &cmq.Job{ID: id, State: state})
	}
	if err != nil {
		v.showJobs(saying(err))
		return
	}
	v.leave("queue/" + name + "/jobs")
}

func (v *visit) rewind() {
	name := v.r.PathValue("name")
	back, ok := parseSpan(v.r.FormValue("back"))
	if !ok || back == 0 {
		v.showJobs(v.t("bad.span"))
		return
	}
	if _, err := v.ask(access.RewindQueue, name, &cmq.Rewind{Time: time.Now().Add(-back).Truncate(time.Second)}); err != nil {
		v.showJobs(saying(err))
		return
	}
	v.leave("queue/" + name + "?done=rewound")
}
