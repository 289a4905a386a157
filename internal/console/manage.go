package console

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/cmq"
)

// field is a setting in a form.
type field struct {
	Name  string
	Value string
	Range string // what it may be
}

// queueForm makes or changes a queue.
type queueForm struct {
	queueHead
	New                  bool
	Fields               []field
	DeadLetter, Receives string // the queue, and after how many receives
	Age                  string // or at what age
	Why                  string // the visitor may not; empty: he may
	NoDelete             string
	Bad                  string
}

// form is one with the settings of a queue, as they stand or as somebody wants them.
func (v *visit) form(head queueHead, a *cmq.QueueAttributes, given bool) *queueForm {
	f := &queueForm{queueHead: head}
	for _, n := range cmq.Numbers(new(cmq.QueueSettings), a, &v.config.Limits) {
		if n.Transactional {
			continue
		}
		one := field{Name: n.Name, Value: strconv.FormatInt(n.Shown(), 10), Range: number(n.Range.Min) + " – " + number(n.Range.Max)}
		if _, time := n.Value.(*time.Duration); time {
			one.Value, one.Range = shortSpan(n.Shown()), shortSpan(n.Range.Min)+" – "+shortSpan(n.Range.Max)
		}
		if given {
			one.Value = v.r.FormValue(n.Name)
		}
		f.Fields = append(f.Fields, one)
	}
	if given {
		f.DeadLetter, f.Receives, f.Age = v.r.FormValue("deadLetter"), v.r.FormValue("receives"), v.r.FormValue("age")
	}
	return f
}

// shortSpan writes seconds as parseSpan reads them.
func shortSpan(seconds int64) string {
	for _, u := range []struct {
		name string
		of   int64
	}{{"d", 86400}, {"h", 3600}, {"m", 60}} {
		if seconds > 0 && seconds%u.of == 0 {
			return strconv.FormatInt(seconds/u.of, 10) + u.name
		}
	}
	return strconv.FormatInt(seconds, 10) + "s"
}

// read gives what the form says. What is left empty is not given.
func (v *visit) read(f *queueForm) (s cmq.QueueSettings, bad string) {
	l := &v.config.Limits
	for _, n := range cmq.Numbers(&s, new(cmq.QueueAttributes), l) {
		text := strings.TrimSpace(v.r.FormValue(n.Name))
		if text == "" {
			continue
		}
		value, err := strconv.ParseInt(strings.Map(digit, text), 10, 64)
		if _, span := n.Value.(*time.Duration); span {
			d, ok := parseSpan(text)
			if value, err = int64(d/time.Second), nil; !ok {
				value = -1
			}
		}
		if err != nil || !n.Range.Holds(value) {
			return s, v.t("bad.setting", v.t("setting."+n.Name))
		}
		*n.Given = &value
	}
	if f.DeadLetter = strings.TrimSpace(f.DeadLetter); f.DeadLetter == "" {
		return s, ""
	}
	s.DeadLetter = &cmq.DeadLetterSettings{Queue: f.DeadLetter}
	if f.Age != "" {
		age, ok := parseSpan(f.Age)
		s.DeadLetter.Policy, s.DeadLetter.MaxTimeToLive = cmq.PolicyAge, int64(age/time.Second)
		if !ok || f.Receives != "" || !l.MaxTimeToLive.Holds(s.DeadLetter.MaxTimeToLive) {
			return s, v.t("bad.deadLetter")
		}
		return s, ""
	}
	receives, err := strconv.ParseInt(strings.TrimSpace(f.Receives), 10, 64)
	if s.DeadLetter.MaxReceiveCount = receives; err != nil || !l.MaxReceiveCount.Holds(receives) || !cmq.ValidName(f.DeadLetter) {
		return s, v.t("bad.deadLetter")
	}
	return s, ""
}

// digit leaves out the blanks that people put between digits.
func digit(r rune) rune {
	if r == ' ' || r == '\u202f' || r == '\u00a0' {
		return -1
	}
	return r
}

func (v *visit) newQueuePage() {
	a := cmq.DefaultQueueAttributes()
	v.showNewQueue(http.StatusOK, v.form(queueHead{Queue: &cmq.Queue{}}, &a, false))
}

func (v *visit) showNewQueue(status int, f *queueForm) {
	f.New, f.Why = true, v.may(access.CreateQueue, "new")
	v.Menu, v.Commands = "queues", []string{"cmq queue create " + quote(named(f.Name))}
	v.show(status, "settings", v.t("title.newQueue"), f)
}

// named is a name for commands where there is none yet.
func named(name string) string {
	if name == "" {
		return "NAME"
	}
	return name
}

func (v *visit) createQueue() {
	a := cmq.DefaultQueueAttributes()
	f := v.form(queueHead{Queue: &cmq.Queue{Name: strings.TrimSpace(v.r.FormValue("name"))}}, &a, true)
	settings, bad := v.read(f)
	if f.Bad = bad; f.Bad == "" && !cmq.ValidName(f.Name) {
		f.Bad = v.t("bad.name")
	}
	if f.Bad == "" {
		if _, refusal := settings.Apply(a, 1); refusal != nil {
			f.Bad = refusal.Text
		}
	}
	if f.Bad != "" {
		v.showNewQueue(http.StatusBadRequest, f)
		return
	}
	to, err := v.target(access.CreateQueue, f.Name, "")
	if err == nil {
		ctx, cancel := v.ctx()
		defer cancel()
		_, err = v.config.Backend.CreateQueue(ctx, to, settings)
	}
	if err != nil {
		f.Bad = saying(err)
		v.showNewQueue(http.StatusConflict, f)
		return
	}
	v.leave("queue/" + f.Name + "?done=created")
}

func (v *visit) settingsPage() {
	head, ok := v.head("settings")
	if !ok {
		return
	}
	f := v.form(head, &head.Attributes, false)
	if d := &head.Attributes.DeadLetter; d.Queue != 0 {
		f.DeadLetter = head.DeadLetterName
		if d.Counts() {
			f.Receives = strconv.Itoa(d.MaxReceiveCount)
		} else {
			f.Age = shortSpan(int64(d.MaxTimeToLive / time.Second))
		}
	}
	v.showSettings(http.StatusOK, f)
}

func (v *visit) showSettings(status int, f *queueForm) {
	f.Why, f.NoDelete = v.may(access.SetQueueAttributes, f.Name), v.may(access.DeleteQueue, f.Name)
	v.Commands = []string{"cmq queue set " + quote(f.Name) + " --help"}
	v.show(status, "settings", v.t("title.settings", f.Name), f)
}

func (v *visit) setQueue() {
	head, ok := v.head("settings")
	if !ok {
		return
	}
	f := v.form(head, &head.Attributes, true)
	settings, bad := v.read(f)
	if bad != "" {
		f.Bad = bad
		v.showSettings(http.StatusBadRequest, f)
		return
	}
	to, err := v.target(access.SetQueueAttributes, head.Name, "")
	if err == nil {
		ctx, cancel := v.ctx()
		defer cancel()
		if f.DeadLetter == "" && head.Attributes.DeadLetter.Queue != 0 {
			var from access.Target
			if from, err = v.target(access.UnbindDeadLetterQueue, head.Name, ""); err == nil {
				err = v.config.Backend.UnbindDeadLetter(ctx, from)
			}
		}
		if err == nil {
			_, err = v.config.Backend.SetQueueAttributes(ctx, to, settings)
		}
	}
	if err != nil {
		f.Bad = saying(err)
		v.showSettings(http.StatusConflict, f)
		return
	}
	v.leave("queue/" + head.Name + "?done=changed")
}

// ending asks whether messages, or a queue with them, are really to go.
type ending struct {
	queueHead
	Messages int64 // that go with it
	All      bool  // the queue goes, too
	Why, Bad string
}

func (v *visit) deletePage() { v.askToEnd(true, "") }
func (v *visit) clearPage()  { v.askToEnd(false, "") }

// askToEnd shows what goes, and wants the name to be typed.
func (v *visit) askToEnd(all bool, bad string) {
	head, ok := v.head("settings")
	if !ok {
		return
	}
	data := &ending{queueHead: head, All: all, Bad: bad}
	s := &head.Status
	data.Messages = s.Active + s.Inactive + s.Delayed + s.Prepared
	do, command, title := access.ClearQueue, "cmq queue clear ", "title.clear"
	if all {
		do, command, title = access.DeleteQueue, "cmq queue delete ", "title.delete"
	}
	data.Why = v.may(do, head.Name)
	v.Commands = []string{command + quote(head.Name)}
	status := http.StatusOK
	if bad != "" {
		status = http.StatusConflict
	}
	v.show(status, "end", v.t(title, head.Name), data)
}

func (v *visit) deleteQueue() {
	name := v.r.PathValue("name")
	if v.r.FormValue("name") != name {
		v.askToEnd(true, v.t("bad.confirm"))
		return
	}
	to, err := v.target(access.DeleteQueue, name, "")
	if err == nil {
		ctx, cancel := v.ctx()
		defer cancel()
		err = v.config.Backend.DeleteQueue(ctx, to)
	}
	if err != nil {
		v.askToEnd(true, saying(err))
		return
	}
	v.leave("queues?done=deleted")
}

func (v *visit) clearQueue() {
	name := v.r.PathValue("name")
	if v.r.FormValue("name") != name {
		v.askToEnd(false, v.t("bad.confirm"))
		return
	}
	if _, err := v.ask(access.ClearQueue, name, &cmq.Clear{}); err != nil {
		v.askToEnd(false, saying(err))
		return
	}
	v.leave("queue/" + name + "?done=cleared")
}
