package console

import (
	"cmp"
	"fmt"
	"html/template"
	"slices"
	"strconv"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// PlacementOf returns the URL of the page that shows the placement of a queue or topic.
func (v *pageRequest) PlacementOf(s adminapi.Subject) template.URL {
	return link(v.Up+placementPage(s), "account", s.Account)
}

func placementPage(s adminapi.Subject) string { return "cluster/" + s.Kind() + "/" + s.Name }

// relocations lists the moves, splits and merges. If the request names a queue or topic, it redirects to its placement page.
func (v *pageRequest) relocations() error {
	if s := (adminapi.Subject{Account: v.formValue("account"), Name: v.formValue("name"), Topic: v.formValue("kind") == "topic"}); api.ValidTopicName(s.Name) {
		v.redirect(string(link(placementPage(s), "account", s.Account)))
		return nil
	} else if s.Name != "" {
		v.Bad = v.t("bad.name")
	}
	list, err := adminapi.ListRelocations.Call(v.r.Context(), v.admin(), nil)
	if err != nil {
		return err
	}
	v.Commands = []string{"cmq cluster moves", "cmq cluster plan"}
	return v.renderPage("relocations", v.t("menu.cluster"), slices.Concat(list.UnderWay, list.Over))
}

// layoutFinder returns a function that fetches the layout of the queue or topic named in the URL.
func layoutFinder(kind string) func(*pageRequest) (*adminapi.Layout, error) {
	return func(v *pageRequest) (*adminapi.Layout, error) {
		layout, err := adminapi.GetPlacement.Call(v.r.Context(), v.admin(), queryOf("account", v.formValue("account"), kind, v.r.PathValue("name")))
		if err != nil {
			return nil, err
		}
		return &layout, nil
	}
}

func (v *pageRequest) placement(l *adminapi.Layout) error {
	all, err := adminapi.ListRelocations.Call(v.r.Context(), v.admin(), nil)
	if err != nil {
		return err
	}
	account := formatFlags("account", cmp.Or(l.AccountName, l.Account))
	v.Commands = []string{fmt.Sprintf("cmq %s move %s --to SET --dry-run%s", l.Kind(), l.Name, account), fmt.Sprintf("cmq %s shards %s%s", l.Kind(), l.Name, account)}
	own := slices.DeleteFunc(slices.Concat(all.UnderWay, all.Over), func(r adminapi.Relocation) bool { return r.Subject != l.Subject })
	return v.renderPage("placement", l.Name, own)
}

// changePlacement pins, unpins, cancels a relocation, or, after a preview, moves, splits or merges.
func (v *pageRequest) changePlacement(l *adminapi.Layout) error {
	c := adminapi.PlacementChange{Subject: l.Subject, Do: v.formValue("do"), Method: v.formValue("way"), Pin: v.formValue("pin") != ""}
	from, err := strconv.ParseUint(cmp.Or(v.formValue("from"), "0"), 10, 16)
	c.From = api.SetID(from)
	for _, text := range splitCommaStrings(strings.Join(v.r.Form["to"], ",")) {
		set, bad := strconv.ParseUint(text, 10, 16)
		c.To, err = append(c.To, api.SetID(set)), cmp.Or(err, bad)
	}
	if err != nil {
		return api.ErrParameters
	}
	done := "access"
	if slices.Contains([]string{"move", "split", "merge"}, c.Do) {
		question, more, err := v.previewPlacement(c)
		if err != nil || !v.confirmed(question) {
			return err
		}
		done = "relocating"
		if more {
			done = "relocatingFirst"
		}
	}
	if _, err := adminapi.ChangePlacement.Call(v.r.Context(), v.admin(), &c); err != nil {
		return err
	}
	return v.redirectDone(done, placementPage(l.Subject), "account", l.Account)
}

// previewPlacement returns the confirmation page for a change, and whether the change must be repeated for more shards. It writes
// the chosen sets into the form, so that the confirmed change is exactly the previewed one.
func (v *pageRequest) previewPlacement(c adminapi.PlacementChange) (question *confirmation, more bool, err error) {
	c.DryRun = true
	l, err := adminapi.ChangePlacement.Call(v.r.Context(), v.admin(), &c)
	if err != nil {
		return nil, false, err
	}
	r := l.Relocation
	if r == nil || r.Stage != adminapi.Planned {
		return nil, false, v.localizedError("place.already")
	}
	if len(c.To) == 0 {
		for _, s := range r.To {
			c.To = append(c.To, s.Set)
		}
	}
	to := strings.ReplaceAll(strings.Trim(fmt.Sprint(c.To), "[]"), " ", ",")
	v.r.PostForm.Set("to", to)
	question = &confirmation{
		Title: l.Name + ": " + v.t("verb."+r.Verb), Button: v.t("verb." + r.Verb), Harmless: true, Says: v.consequences(&l),
		Command: fmt.Sprint("cmq ", l.Kind(), " ", c.Do, " ", l.Name) + formatFlags("from", v.formValue("from"), "to", to, "account", cmp.Or(l.AccountName, l.Account)),
	}
	if c.Method == api.Copying.String() {
		question.Command += " --copy"
	}
	if c.Pin {
		question.Command += " --pin"
	}
	return question, len(l.Remaining) > 0, nil
}

// consequences describes the effects of the layout's planned relocation.
func (v *pageRequest) consequences(l *adminapi.Layout) (says []string) {
	r := l.Relocation
	messages := func(s adminapi.Shard) string {
		if s.Load == nil {
			return "?"
		}
		if s.Load.Prepared+s.Load.Rewindable > 0 {
			return v.t("place.held", formatNumber(s.Load.Messages), formatNumber(s.Load.Prepared), formatNumber(s.Load.Rewindable))
		}
		return formatNumber(s.Load.Messages)
	}
	if r.Copies() {
		says = append(says, v.t("place.copied", r.From[0].Set, r.To[0].Set, messages(r.From[0])), v.t("place.copyingAbout"))
		for _, s := range l.Remaining {
			says = append(says, v.t("place.remains", s.Ordinal, s.Set, messages(s)))
		}
	} else {
		for _, s := range r.To {
			says = append(says, v.t("place.takes", s.Ordinal, s.Set))
		}
		for _, s := range r.From {
			switch {
			case slices.ContainsFunc(r.To, func(target adminapi.Shard) bool { return target.Ordinal == s.Ordinal }):
			case s.Stays:
				says = append(says, v.t("place.keepsLinked", s.Ordinal, s.Set, messages(s)))
			default:
				says = append(says, v.t("place.keeps", s.Ordinal, s.Set, messages(s)))
			}
		}
		says = append(says, v.t("place.sealingAbout"))
		if l.MaxInFlight > 0 {
			says = append(says, v.t("place.inFlight", formatNumber(l.MaxInFlight)))
		}
	}
	if !l.Pinned {
		says = append(says, v.t("place.free"))
	}
	return append(says, r.Waits...)
}
