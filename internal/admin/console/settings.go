package console

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/frontend"
)

// queueForm returns the form with the settings of a queue. A queue without an id is about to be created.
func (v *pageRequest) queueForm(q *api.Queue) *form {
	l, a := &v.config.Limits, q.Attributes
	table := api.QueueTable(new(api.QueueSettings), &a, l)
	if q.ID != 0 {
		table = table.Changeable()
	}
	section := func(title string, s api.Section) group { return group{title, v.settingFields(table.In(s))} }
	receives := &field{Name: "receives", Label: v.t("settings.receives"), Hint: v.numberRangeHint(l.MaxReceiveCount)}
	age := &field{Name: "age", Duration: true, Label: v.t("settings.age"), Hint: v.durationRangeHint(l.MaxTimeToLive)}
	if d := &a.DeadLetter; d.LimitsReceives() {
		receives.Now = strconv.Itoa(d.MaxReceiveCount)
	} else if d.LimitsAge() {
		age.Now = formatShortDuration(int64(d.MaxTimeToLive / time.Second))
	}
	target := &field{Name: "deadLetter", Label: v.t("setting.deadLetter"), Now: q.DeadLetterName, Hint: v.t("settings.deadHint")}
	if awaited := a.SQS.Awaited; awaited.Queue != "" {
		target.Now, target.Hint, receives.Now = awaited.Queue, v.t("dead.awaited", awaited.Queue), strconv.Itoa(awaited.MaxReceiveCount)
	}
	groups := section(v.t("groups.settings"), api.GroupSection)
	for _, item := range groups.Fields {
		if q.ID == 0 && item.Name == "dedupWindowSeconds" {
			item.Now = "" // the default depends on the queue's type, and 0 is a choice
		}
		if q.ID == 0 && item.Name == "dedupIdOptional" { // see KeepDeduplication
			item.Now = ""
			item.Options = append([]option{{"", v.t("settings.dedupIdDefault")}}, item.Options...)
		}
	}
	return v.form(section(v.t("tab.messages"), api.GeneralSection), group{v.t("load.dead"), []*field{target, receives, age}},
		groups, section(v.t("tab.transactions"), api.TransactionSection), v.sitePolicy(a.Site.Mode),
		section(v.t("settings.metadata"), api.MetadataSection))
}

// queueChanges returns the queue settings that the form changes.
func (v *pageRequest) queueChanges(f *form, q *api.Queue) (s api.QueueSettings, err error) {
	l := &v.config.Limits
	table := api.QueueTable(&s, new(api.QueueAttributes), l)
	f.read(table)
	s.SiteMode = f.siteMode()
	s.KeepDeduplication(q.Name, q.ID == 0)
	if err := cmp.Or(f.err, v.caller.SetRequestTags(table.Find("tags")), v.config.Backend.CompleteQueue(&s)); err != nil {
		return s, err
	}
	target, receives, age := f.field("deadLetter"), f.field("receives"), f.field("age")
	if unbinds := target.changed() && target.Value == ""; !unbinds && (target.changed() || receives.changed() || age.changed()) {
		if !api.ValidQueueName(target.Value) || (receives.Value == "") == (age.Value == "") {
			return s, v.localizedError("bad.deadLetter")
		}
		count, _ := parseNumber(receives.Value) // an invalid number gives 0, which fails the range check
		s.DeadLetter = &api.DeadLetterSettings{Queue: target.Value, MaxReceiveCount: count}
		if d, ok := parseDuration(age.Value); age.Value != "" {
			s.DeadLetter.Policy, s.DeadLetter.MaxTimeToLive = api.PolicyAge, int64(d/time.Second)
			f.check("age", ok && l.MaxTimeToLive.Contains(s.DeadLetter.MaxTimeToLive))
		} else {
			f.check("receives", l.MaxReceiveCount.Contains(count))
			s.SQS.AwaitDeadLetter = target.Value == q.Attributes.SQS.Awaited.Queue
		}
	}
	a := q.Attributes
	if target.Value == "" {
		a.DeadLetter = api.DeadLetterPolicy{}
	}
	_, refusal := s.Apply(a, 1) // any queue ID works for this validation
	return s, cmp.Or(f.err, errorOf(refusal))
}

func (v *pageRequest) newQueue() error {
	v.Commands = []string{"cmq queue create " + shellQuote(cmp.Or(v.formValue("name"), "NAME"))}
	f := v.queueForm(&api.Queue{Attributes: api.SafeQueueAttributes()})
	if f.detach("fifo").changed() { // the page asks for it first
		v.Commands[0] += " --fifo"
	}
	return v.renderPage("new-queue", v.t("queues.new"), f)
}

// checkTopicName validates the name of a new topic.
func (v *pageRequest) checkTopicName(name string) error {
	switch validForAWS := api.ValidTopicName(name); {
	case api.HasFIFOSuffix(name) && validForAWS && v.formValue("fifo") != "true":
		return v.localizedError("bad.fifoName")
	case api.HasFIFOSuffix(name) && validForAWS, api.ValidName(name):
		return nil
	}
	return v.localizedError("bad.newName")
}

func (v *pageRequest) createQueue() error {
	q := &api.Queue{Name: v.formValue("name"), Attributes: api.SafeQueueAttributes()}
	switch {
	case !api.ValidQueueName(q.Name):
		return v.localizedError("bad.queueName")
	case api.HasFIFOSuffix(q.Name) && v.formValue("fifo") != "true":
		return v.localizedError("bad.fifoName")
	}
	settings, err := v.queueChanges(v.queueForm(q), q)
	if err != nil {
		return err
	}
	return v.authorizedCall(frontend.CreateQueue, q.Name, func(ctx context.Context, to frontend.Target) error {
		if _, err := v.config.Backend.CreateQueue(ctx, to, settings); err != nil {
			return err
		}
		if v.formValue("first") != "" {
			return v.redirectDone("created", "queue/"+q.Name+"/send", "first", 1)
		}
		return v.redirectDone("created", "queue/"+q.Name)
	})
}

func (v *pageRequest) queueSettings(q *queueHead) error {
	if err := v.requireViewPermission(q); err != nil {
		return err
	}
	v.Commands, v.Curl = []string{"cmq queue show " + q.Name}, v.curl(frontend.GetQueueAttributes, "queueName="+q.Name)
	return v.renderPage("settings", v.t("title.settings", q.Name), v.queueForm(q.Queue))
}

func (v *pageRequest) setQueue(q *queueHead) error {
	f := v.queueForm(q.Queue)
	settings, err := v.queueChanges(f, q.Queue)
	if err = cmp.Or(v.requireViewPermission(q), err); err != nil {
		return err
	}
	command, unbinds := "cmq queue set "+q.Name+siteFlags(settings.SiteMode), f.field("deadLetter").Now != "" && f.value("deadLetter") == ""
	if unbinds {
		command += " --no-dead-letter"
	} else if d := settings.DeadLetter; settings.SQS.AwaitDeadLetter {
		command += formatFlags("awaited-dead-letter", d.Queue, "max-receives", f.value("receives"))
	} else if d != nil {
		command += formatFlags("dead-letter", d.Queue, "max-receives", f.value("receives"), "max-ttl", f.value("age"))
	}
	f.dryRun = func() error { return v.checkQueueChange(q, settings, unbinds) }
	f.losses = func() []loss { return v.queueLosses(q, &settings) }
	f.notices = func() (notices []string) {
		if !f.deletes {
			notices = v.queueNotices(q, &settings)
		}
		notices = append(notices, v.rateNotices(q.Attributes.Dedup, &settings)...)
		if settings.DelaySeconds != nil && *settings.DelaySeconds > 0 {
			notices = append(notices, v.queueDelayNotices(q)...)
		}
		return notices
	}
	return f.review(q.Name, command, func() error {
		return v.authorizedCall(frontend.SetQueueAttributes, q.Name, func(ctx context.Context, to frontend.Target) error {
			var steps api.Steps
			if unbinds {
				if err := v.authorizedCall(frontend.UnbindDeadLetterQueue, q.Name, v.config.Backend.UnbindDeadLetter); err != nil {
					return err
				}
				steps.Record(nil)
			}
			if _, err := v.config.Backend.SetQueueAttributes(ctx, to, settings); err != nil {
				return steps.Failure(err)
			}
			return v.redirectDone("changed", "queue/"+q.Name+"/settings")
		})
	})
}

// checkQueueChange returns the error with which the settings would be refused. If they come with the removal of the
// dead-letter queue, the present metadata cannot judge them, and queueChanges has done that.
func (v *pageRequest) checkQueueChange(q *queueHead, settings api.QueueSettings, unbinds bool) error {
	dry := v.config.Backend.DryRun()
	return v.authorizedCall(frontend.SetQueueAttributes, q.Name, func(ctx context.Context, to frontend.Target) error {
		if _, err := dry.SetQueueAttributes(ctx, to, settings); err != nil || q.Shared {
			return err
		}
		if unbinds {
			return v.authorizedCall(frontend.UnbindDeadLetterQueue, q.Name, dry.UnbindDeadLetter)
		}
		return errorOf(v.config.CheckChange(&meta.SetQueue{Owner: to.Account(), Name: q.Name, Settings: settings}))
	})
}

func (v *pageRequest) deleteQueue(q *queueHead) error {
	c := &confirmation{
		Title: v.t("title.delete", q.Name), Button: v.t("end.delete"), Type: q.Name, Back: "queue/" + q.Name,
		Why: v.deletionRefusal(q), Command: "cmq queue delete " + q.Name,
	}
	v.describeContent(c, q, v.t("end.all", q.count()))
	v.describeDependents(c, q)
	v.describeJobs(c, "end.feedingJob", q.Name)
	c.Says = append(c.Says, v.t("end.arrivals"))
	if !v.confirmed(c) {
		return nil
	}
	if err := v.authorizedCall(frontend.DeleteQueue, q.Name, v.config.Backend.DeleteQueue); err != nil {
		return err
	}
	v.setFavourites(v.favouritesExcept(q.Name))
	return v.redirectDone("deleted", "queues")
}

func (v *pageRequest) clearQueue(q *queueHead) error {
	c := &confirmation{
		Title: v.t("title.clear", q.Name), Button: v.t("end.clear"), Type: q.Name, Back: "queue/" + q.Name,
		Why: v.Denied("ClearQueue", q.Name), Command: "cmq queue clear " + q.Name,
	}
	v.describeContent(c, q, v.t("end.messages", q.count()))
	v.describeJobs(c, "end.refillingJob", q.Name)
	c.Says = append(c.Says, v.t("end.arrivals"))
	if !v.confirmed(c) {
		return nil
	}
	if _, err := v.callAndWait(frontend.ClearQueue, q.Name, &api.Clear{}); err != nil {
		return err
	}
	return v.redirectDone("cleared", "queue/"+q.Name)
}
