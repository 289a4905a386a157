package console

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// messageChanges has the changes by the names of their commands, which are also the values of the parameter "change".
var messageChanges = map[string]api.Change{
	"release": api.ChangeRelease, "delete": api.ChangeDelete, "dead-letter": api.ChangeDeadLetter, "move": api.ChangeMove,
}

// CanChange reports whether the cluster can change a message in this state by its id.
func (v *pageRequest) CanChange(state api.State) bool {
	return state.Remains() || state == api.StateFailed
}

// changeQueueMessage handles the forms of a message's page.
func (v *pageRequest) changeQueueMessage(q *queueHead) error {
	switch v.formValue("change") {
	case "":
		return v.resend(q)
	case "reschedule":
		return v.reschedule(q)
	}
	return v.changeMessage(frontend.SetMessageState, q.Name, cmp.Or(v.formValue("id"), v.r.PathValue("id")))
}

// changeMessage releases, deletes, dead-letters or moves a message of a queue or of TOPIC/SUBSCRIPTION, after a confirmation. It then shows
// the message's trace.
func (v *pageRequest) changeMessage(action frontend.Action, in, id string) (err error) {
	verb := v.formValue("change")
	change := frontend.MessageChange{Change: messageChanges[verb], Force: v.formValue("force") != ""}
	var valid bool
	change.Copies = api.CopyUUIDs(id)
	change.ID, valid = v.parseLocalID(id)
	if !valid || change.Change == "" {
		return v.localizedError("error.noMessage")
	}
	change.At, err = v.position()
	if err != nil {
		return err
	}
	if isSubscription(in) && change.Change == api.ChangeDelete {
		change.At = nil // so that the copies of replays are deleted too
	}
	what := v.t("change." + verb)
	c := &confirmation{
		Title: v.t("title.message", id) + " · " + what, Button: what, Says: []string{v.t("changeAbout." + verb)},
		Command: fmt.Sprintf("cmq message %s %s %s", verb, in, id), Harmless: change.Change != api.ChangeDelete && !change.Force,
	}
	if change.Change == api.ChangeMove {
		change.Target = v.formValue("target")
		if !api.ValidQueueName(change.Target) {
			return v.localizedError("bad.target")
		}
		c.Title, c.Command = c.Title+" → "+change.Target, c.Command+formatFlags("to", change.Target)
		if target, err := v.queueNamed(change.Target); err == nil {
			c.actsOn(target.ID)
		}
	}
	if t, ok := v.Head.(*topicHead); ok && t.IsWindow() {
		c.Says = []string{v.t("window.deleteOne"), v.t("window.copiesStay")}
		c.destroys(v.replayLosses(t)...)
	}
	if change.Force {
		c.Says, c.Command = append(c.Says, v.t("changeAbout.force")), c.Command+" --force"
	}
	c.Check = func() string {
		return v.refusalOf(action, in, func(ctx context.Context, to frontend.Target) error {
			return v.config.Backend.CheckMessageChange(ctx, to, change)
		})
	}
	if !v.confirmed(c) {
		return nil
	}
	return v.authorizedCall(action, in, func(ctx context.Context, to frontend.Target) error {
		if _, err := v.config.Backend.ChangeMessage(ctx, to, change); err != nil {
			return err
		}
		return v.redirectDone("access", "trace", "id", id)
	})
}

func (v *pageRequest) reschedule(q *queueHead) error {
	id, valid := v.parseLocalID(v.r.PathValue("id"))
	if !valid {
		return v.localizedError("error.noMessage")
	}
	delay, valid := parseDuration(v.formValue("delay"))
	if !valid || !v.config.Limits.DelaySeconds.Contains(int64(delay/time.Second)) {
		return v.localizedError("bad.newDelay")
	}
	if _, err := v.callAndWait(frontend.SetMessageDelay, q.Name, &api.ChangeDelay{ID: id, Delay: delay}); err != nil {
		return err
	}
	return v.redirectDone("access", fmt.Sprintf("queue/%s/message/%s", q.Name, id))
}

// changeSubscriptionMessage handles the forms on the page of a subscription's message.
func (v *pageRequest) changeSubscriptionMessage(t *topicHead) error {
	return v.changeMessage(frontend.SetSubscriptionMessageState, t.SubscriptionPath(), v.r.PathValue("id"))
}
