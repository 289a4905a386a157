package console

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// deliveriesPage lists the recent attempts of a subscription.
type deliveriesPage struct {
	Attempts   []attemptRow
	Next       api.AttemptPosition
	Incomplete bool
}

type attemptRow struct{ api.PushAttempt }

// Status returns the HTTP status, or why there was none.
func (r attemptRow) Status() string { return strings.TrimPrefix(r.Answer, "status ") }

// Duration returns Took.
func (r attemptRow) Duration() time.Duration { return time.Duration(r.Took) * time.Millisecond }

func (v *pageRequest) deliveries(t *topicHead) error {
	outcome := api.AttemptOutcome(v.formValue("outcome"))
	from, ok := api.ParseAttemptPosition(v.formValue("position"))
	if !ok || !outcome.Valid() {
		return api.ErrParameters
	}
	v.Commands = []string{t.command("deliveries") + formatFlags("outcome", string(outcome))}
	var page api.AttemptPage
	list := func(ctx context.Context, to frontend.Target) (err error) {
		page, err = v.config.Backend.ListAttempts(ctx, to, outcome, from, pageSize)
		return err
	}
	if err := v.authorizedCall(frontend.ListSubscriptionDelivery, t.SubscriptionPath(), list); err != nil {
		return err
	}
	data := &deliveriesPage{Next: page.Next, Incomplete: page.Incomplete}
	for _, a := range page.Attempts {
		data.Attempts = append(data.Attempts, attemptRow{a})
	}
	return v.renderPage("deliveries", t.subscriptionTitle(), data)
}

// CannotResend is about resending any message to the subscription t.Sub.
func (v *pageRequest) CannotResend(t *topicHead) string {
	if refusal := t.CheckResend(t.Sub.Subscription); refusal != nil {
		if t.Rewind == 0 {
			return v.t("deliveries.noHistory")
		}
		return v.errorText(refusal)
	}
	return cmp.Or(v.Denied("RewindSubscription", t.Name), v.Denied("SetSubscriptionAttributes", t.SubscriptionPath()))
}

// changeDeliveries handles the forms on the page of a subscription's deliveries.
func (v *pageRequest) changeDeliveries(t *topicHead) error {
	name := t.SubscriptionPath()
	if v.formValue("do") != "retry" {
		return v.resendToSubscription(t, pagePath(name)+"/deliveries")
	}
	if t.Sub.Push.Paused { // the button must not end a pause
		return v.localizedError("deliveries.paused")
	}
	if err := v.applySubscription(name, api.SubscriptionSettings{Paused: new(false)}); err != nil {
		return err
	}
	return v.redirectDone(v.doneAfterHurry(t.Sub.Subscription, "hurried"), pagePath(name)+"/deliveries")
}

// retriesNeedUpgrade reports whether the subscription pushes, and the feature level is too low to hurry its retries.
func (v *pageRequest) retriesNeedUpgrade(s *api.Subscription) bool {
	return s.Protocol != api.ProtocolQueue && v.config.Backend.SharedLevel() < api.FeatureDeliveryTools
}

// doneAfterHurry returns the success message of a resume or a new URL. It is usual, unless retries keep their times.
func (v *pageRequest) doneAfterHurry(s *api.Subscription, usual string) string {
	if v.retriesNeedUpgrade(s) {
		return "retriesNeedUpgrade"
	}
	return usual
}

// resendToSubscription resends the message that the form names, after a confirmation, and then opens the page next.
func (v *pageRequest) resendToSubscription(t *topicHead, next string) error {
	text := v.formValue("resend")
	id, ok := v.parseLocalID(text)
	if !ok {
		return v.localizedError("deliveries.badID")
	}
	c := &confirmation{
		Title: t.subscriptionTitle() + " · " + v.t("deliveries.resend"), Button: v.t("deliveries.resend"),
		Says: []string{v.t("deliveries.resendSays", text)}, Command: t.command("resend") + " " + text,
		Why: v.CannotResend(t), Harmless: true,
	}
	check := func(ctx context.Context, to frontend.Target) error { return v.config.Backend.CheckResend(ctx, to, id) }
	c.Check = func() string { return v.refusalOf(frontend.SetSubscriptionAttributes, t.SubscriptionPath(), check) }
	done := "queued"
	if t.Sub.Push.Paused {
		c.Says = append(c.Says, v.t("retries.paused"))
		done = "waitsForResume"
	}
	if !v.confirmed(c) {
		return nil
	}
	resend := func(ctx context.Context, to frontend.Target) error {
		return v.config.Backend.ResendToSubscription(ctx, to, id)
	}
	if err := v.authorizedCall(frontend.SetSubscriptionAttributes, t.SubscriptionPath(), resend); err != nil {
		return err
	}
	return v.redirectDone(done, next)
}
