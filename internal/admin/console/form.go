package console

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// field is one setting in a form. The form also carries the value that the setting had when the form was opened. Saving therefore
// changes only the settings that the user has edited, and keeps concurrent changes by others.
type field struct {
	Name, Label, Hint string
	Flag              string // the equivalent command-line flag; empty if there is none
	Options           []option
	Lines             bool                  // the value has several lines
	Wide              bool                  // the value needs the whole width
	Secret            bool                  // the field is always empty, which keeps the value; a checkbox removes it
	Masked            bool                  // Now hides a credential; the field is empty, which keeps the value
	Hide              func(string) string   // hides the secrets within a value; may be nil
	Entries           bool                  // the value has tags or attributes, which Each compares with the current ones
	Duration          bool                  // the value may be a duration, which the form shows with the unit of the user's language
	Each              func(string) []string // splits the value into the arguments of a repeated flag; nil passes the value as it is

	Now   string // the current value
	Was   string // the value when the form was opened
	Value string // the requested value
}

type option struct{ Value, Label string }

// options returns choices whose labels are their values, without translation.
func options[T ~string](values ...T) (list []option) {
	for _, value := range values {
		list = append(list, option{string(value), string(value)})
	}
	return list
}

func (f *field) changed() bool { return f.Value != f.Now }

// Conflicts reports whether the user has edited a setting that was also changed after the form was opened.
func (f *field) Conflicts() bool { return f.changed() && f.Was != f.Now }

// secretMask is displayed in place of a secret that is set. It is never the value of a field.
const secretMask = "********"

// Shown formats a value of the field for display.
func (f *field) Shown(value string) string {
	for _, o := range f.Options {
		if o.Value == value {
			return o.Label
		}
	}
	if f.Secret && value != "" {
		return secretMask
	}
	return cmp.Or(f.withoutSecrets(value), "–")
}

func (f *field) withoutSecrets(value string) string {
	if f.Hide == nil {
		return value
	}
	return f.Hide(value)
}

// group is a list of fields under one heading.
type group struct {
	Title  string
	Fields []*field
}

// form holds the current settings and the values that the request submits for them.
type form struct {
	Groups []group
	all    []*field
	v      *pageRequest
	err    error // the error for the first invalid value that was read

	notices func() []string // says which messages the changes endanger; may be nil
	dryRun  func() error    // returns the error with which saving would be refused; may be nil
	losses  func() []loss   // says which messages they delete at once; may be nil
	deletes bool            // losses has returned some; review sets it before it calls notices
}

// form merges the submitted values into the current settings.
func (v *pageRequest) form(groups ...group) *form {
	f := &form{Groups: groups, v: v}
	for _, g := range groups {
		f.all = append(f.all, g.Fields...)
	}
	for _, item := range f.all {
		item.Now = normalizeText(item.Now)
		item.Was, item.Value = item.Now, item.Now
		was := item.Now
		if v.r.PostForm.Has("was." + item.Name) {
			was = v.formValue("was." + item.Name)
		}
		typed := v.formValue(item.Name)
		if item.Duration {
			typed = standardDuration(typed)
		}
		switch {
		case item.Secret:
			f.readSecret(item)
		case item.Masked && typed == "":
		case v.r.PostForm.Has(item.Name) && typed != was:
			item.Was, item.Value = was, typed
			f.check(item.Name, item.Options == nil || slices.ContainsFunc(item.Options, func(o option) bool { return o.Value == typed }))
		}
	}
	return f
}

// readSecret takes a secret from the input of the form itself, because a confirmation carries it only sealed.
func (f *form) readSecret(item *field) {
	typed := normalizeText(f.v.typed.Get(item.Name))
	removes := f.v.typed.Get("remove."+item.Name) != ""
	if typed != "" && removes && f.err == nil {
		f.err = f.v.localizedError("bad.secretAndRemove", item.Label)
	}
	if typed != "" || removes {
		item.Value = typed
	}
}

// Input returns the text that the field holds.
func (f *field) Input() string {
	if f.Secret || (f.Masked && !f.changed()) {
		return ""
	}
	return f.Value
}

// Edited reports whether the request changes any setting in the form's groups.
func (f *form) Edited() bool {
	return slices.ContainsFunc(f.Groups, func(g group) bool { return slices.ContainsFunc(g.Fields, (*field).changed) })
}

// field returns the field with the given name. For an unknown name it returns an empty, unchanged field.
func (f *form) field(name string) *field {
	if i := slices.IndexFunc(f.all, func(item *field) bool { return item.Name == name }); i >= 0 {
		return f.all[i]
	}
	return &field{}
}

// detach removes a field from its group and returns it, so that the page can show it elsewhere.
func (f *form) detach(name string) *field {
	for i := range f.Groups {
		f.Groups[i].Fields = slices.DeleteFunc(f.Groups[i].Fields, func(item *field) bool { return item.Name == name })
	}
	return f.field(name)
}

func (f *form) value(name string) string { return f.field(name).Value }

// check records an error for the named field if ok is false. Only the first error is kept.
func (f *form) check(name string, ok bool) {
	if item := f.field(name); !ok && f.err == nil {
		shown := item.Shown(item.Value)
		if item.Duration {
			shown = f.v.catalog.localDuration(shown)
		}
		f.err = f.v.localizedError("bad.setting", item.Label, oneLine(shown, 40), item.Hint)
		if item.Secret || item.withoutSecrets(item.Value) != item.Value { // shown is not what the user has typed
			f.err = f.v.localizedError("bad.secretSetting", item.Label, item.Hint)
		}
	}
}

// text returns the new value of a field, or nil if the field is unchanged. The methods number and seconds do the same for
// their types.
func (f *form) text(name string) *string {
	if item := f.field(name); item.changed() {
		return &item.Value
	}
	return nil
}

func (f *form) number(name string, r api.Range, parse func(string) (int64, bool)) *int64 {
	if f.text(name) == nil {
		return nil
	}
	n, ok := parse(f.value(name))
	f.check(name, ok && r.Contains(n))
	if f.err == nil {
		f.field(name).Value = strconv.FormatInt(n, 10)
	}
	return &n
}

func (f *form) seconds(name string, r api.Range) *int64 {
	if f.text(name) == nil {
		return nil
	}
	d, ok := parseDuration(f.value(name))
	n := int64(d / time.Second)
	f.check(name, ok && r.Contains(n))
	if f.err == nil {
		f.field(name).Value = formatShortDuration(n)
	}
	return &n
}

// numberRangeHint and durationRangeHint describe the allowed range of a field.
func (v *pageRequest) numberRangeHint(r api.Range) string {
	return v.t("form.range", formatNumber(r.Min), formatNumber(r.Max))
}
func (v *pageRequest) durationRangeHint(r api.Range) string {
	return v.t("form.range", v.catalog.localDuration(formatShortDuration(r.Min)), v.catalog.localDuration(formatShortDuration(r.Max)))
}

// flags formats the changes as command-line flags.
func (f *form) flags() (text string) {
	for _, item := range f.all {
		switch {
		case !item.changed() || item.Flag == "":
		case item.Secret && item.Value != "":
			text += " --" + item.Flag + "=SECRET"
		case item.Each != nil && (item.Value != "" || item.Entries):
			for _, entry := range item.Each(item.withoutSecrets(item.Value)) {
				text += " --" + item.Flag + "=" + shellQuote(entry)
			}
		default:
			text += " --" + item.Flag + "=" + shellQuote(item.withoutSecrets(item.Value))
		}
	}
	return text
}

// review shows the changes, and calls save after the user has confirmed them. If an edited setting has been changed concurrently, it
// asks for confirmation again. If the changes delete messages, the user must type the name of the queue or topic.
func (f *form) review(of, command string, save func() error) error {
	if f.err != nil {
		return f.err
	}
	v := f.v
	c := &confirmation{Title: v.t("form.reviewOf", of), Button: v.t("settings.save"), Command: command + f.flags(), Harmless: true}
	for _, item := range f.all {
		if item.changed() {
			c.Changes = append(c.Changes, item)
		}
		if item.Conflicts() {
			v.r.PostForm.Del("confirm")
		}
		switch {
		case item.Secret || (item.Masked && !item.changed()):
			v.r.PostForm.Del(item.Name)
		default:
			v.r.PostForm.Set(item.Name, item.Value)
			v.r.PostForm.Set("was."+item.Name, item.Now)
		}
	}
	if len(c.Changes) == 0 {
		return v.localizedError("form.unchanged")
	}
	if f.dryRun != nil && !v.confirming() {
		if err := f.dryRun(); err != nil {
			return err
		}
	}
	if f.losses != nil {
		c.destroys(f.losses()...)
	}
	f.deletes = len(c.Says) > 0
	if f.deletes {
		c.Type = of
	}
	c.Check = func() string {
		if f.notices != nil {
			c.Says = append(c.Says, f.notices()...)
		}
		c.Harmless = len(c.Says) == 0
		return ""
	}
	if !v.confirmed(c) {
		return nil
	}
	return save()
}
