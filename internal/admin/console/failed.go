package console

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// failedFilter reads the filter and the selection of failed messages. It also returns them as command-line flags.
func (v *pageRequest) failedFilter() (look api.Peek, flags string, err error) {
	look, err = v.filter()
	selected := v.r.Form["message"]
	switch {
	case err != nil:
		return look, "", err
	case len(selected) == 0 && v.formValue("selection") != "":
		return look, "", v.localizedError("dead.selectFirst")
	case len(selected) == 0 && look.ID != 0: // ID would find a message in any state
		look.ID, look.IDs = 0, []api.MsgID{look.ID}
	}
	for _, text := range selected {
		id, valid := v.parseLocalID(text)
		if !valid || len(selected) > api.MaxSelectedIDs {
			return look, "", v.localizedError("dead.badSelection")
		}
		look.IDs = append(look.IDs, id)
	}
	look.State = api.StateFailed
	return look, v.filterFlags() + formatFlags("id", strings.Join(selected, ",")), nil
}

// failedMessages shows the failed messages of a subscription in the way in which a queue shows its dead letters.
func (v *pageRequest) failedMessages(t *topicHead) error {
	name, held := t.SubscriptionPath(), &heldDeadLetters{Filter: v.filterValues(), Failed: true}
	v.r.Form.Del("selection") // after a refused form, the list still has all messages
	v.r.Form.Del("message")
	look, flags, badFilter := v.failedFilter()
	from, badPosition := v.position()
	v.Commands = []string{t.command("failed-messages") + flags, t.command("peek") + flags + " --state failed --tail"}
	if err := cmp.Or(badFilter, badPosition); err != nil {
		v.Bad = cmp.Or(v.Bad, v.errorText(err))
		return v.renderPage("failed-messages", t.subscriptionTitle(), held)
	}
	var found api.PeekResult
	summarize := func(ctx context.Context, to frontend.Target) (err error) {
		found, err = v.config.Backend.SummarizeFailed(ctx, to, look)
		return err
	}
	err := v.authorizedCall(frontend.PeekSubscriptionMessage, name, summarize)
	if err != nil {
		return err
	}
	held.Total, held.Partial = found.Summary.Total(), found.Next != nil
	for _, g := range found.Summary.Groups {
		group := deadLetterGroup{DeadLetterGroup: g}
		if g.Error == "" {
			group.LastError = t.Sub.Push.Status.LastError
		}
		held.Groups = append(held.Groups, group)
	}
	look.Back, look.From = true, from
	held.scanResult, err = v.scan(name, look, pageSize, nil)
	if err != nil {
		return err
	}
	return v.renderPage("failed-messages", t.subscriptionTitle(), held)
}

// changeFailed redrives, deletes or downloads the selected failed messages, or all that match the filter.
func (v *pageRequest) changeFailed(t *topicHead) error {
	look, flags, err := v.failedFilter()
	if err != nil {
		return err
	}
	name, do := t.SubscriptionPath(), v.formValue("do")
	if do == "download" {
		return v.downloadAll(name, t.Name+"-failed-messages.jsonl", []api.Peek{look})
	}
	verb, known := map[string]string{"redrive": "redrive", "delete": "delete-messages"}[do]
	if !known {
		return api.ErrParameters
	}
	hurry := do == "redrive" && !frontend.SelectsFailed(&look)
	if len(look.IDs) == 0 {
		end := v.endSelection(&look, func() time.Time { return v.newestFailed(name, look) })
		if !hurry { // with this flag, the command would leave the waiting retries alone
			flags += end
		}
	}
	change := frontend.FailedChange{Delete: do == "delete", CountOnly: true, Filter: look, Hurry: hurry}
	n, err := v.applyFailedChange(name, change)
	if err != nil {
		return err
	}
	c := &confirmation{
		Title: t.subscriptionTitle() + " · " + v.t("failed."+verb), Button: v.t("failed." + verb),
		Says: []string{v.t("failedAbout."+verb, n)}, Command: t.command(verb) + flags, Harmless: !change.Delete,
	}
	if !change.Delete {
		c.Says = append(c.Says, v.effectsOfRedrive(t.Sub.Subscription, hurry)...)
	}
	c.selects(n)
	if len(look.IDs) == 0 {
		c.Says = append(c.Says, v.t("failed.commandTakesMore"))
	}
	c.Check = func() string {
		if v.Denied("PeekSubscriptionMessage", name) == "" {
			sample, _ := v.scan(name, look, failedSample, nil) // the confirmation works without it
			c.Messages = sample.Messages
		}
		return ""
	}
	if !v.confirmed(c) {
		return nil
	}
	change.CountOnly = false
	if _, err := v.applyFailedChange(name, change); err != nil {
		return err
	}
	done := "access"
	if !change.Delete && t.Sub.Push.Paused {
		done = "waitsForResume"
	}
	return v.redirectDone(done, pagePath(name)+"/failed-messages")
}

// effectsOfRedrive says what happens to the waiting retries, and whether a pause holds the messages back.
func (v *pageRequest) effectsOfRedrive(s *api.Subscription, hurry bool) (says []string) {
	switch {
	case s.Protocol == api.ProtocolQueue:
	case v.retriesNeedUpgrade(s):
		says = append(says, v.t("retries.needUpgrade"))
	case hurry:
		says = append(says, v.t("retries.due"))
	default:
		says = append(says, v.t("retries.notSelected"))
	}
	if s.Push.Paused {
		says = append(says, v.t("retries.paused"))
	}
	return says
}

// newestFailed returns the publish time of the newest failed message that matches look, or the present if that is
// unknown. As the end of a selection, it leaves out a backlog that keeps failing.
func (v *pageRequest) newestFailed(name string, look api.Peek) time.Time {
	var newest int64
	v.callIfAllowed(frontend.PeekSubscriptionMessage, name, func(ctx context.Context, to frontend.Target) {
		found, err := v.config.Backend.SummarizeFailed(ctx, to, look)
		if err != nil || found.Next != nil {
			return
		}
		for _, g := range found.Summary.Groups {
			newest = max(newest, g.Last)
		}
	})
	if newest == 0 {
		return v.config.Clock.Now()
	}
	return time.UnixMilli(newest)
}

// failedSample is the number of messages that a confirmation shows.
const failedSample = 5

// applyFailedChange executes all parts of a change, and returns the number of its messages.
func (v *pageRequest) applyFailedChange(name string, change frontend.FailedChange) (n int64, err error) {
	next := func(ctx context.Context, to frontend.Target) error {
		done, err := v.config.Backend.ChangeFailed(ctx, to, change)
		if err != nil && n > 0 && !change.CountOnly {
			return api.AfterChange(err)
		}
		n, change.Filter.From = n+done.Messages, done.Next
		return err
	}
	for more := true; more && err == nil; more = change.Filter.From != nil {
		err = v.authorizedCall(frontend.SetSubscriptionMessageState, name, next)
	}
	return n, err
}
