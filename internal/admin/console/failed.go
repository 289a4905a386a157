package console

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// changeFailed redrives or deletes the failed messages of a subscription that match the page's search, after a
// confirmation that counts them.
func (v *pageRequest) changeFailed(topic, subscription string, deletes bool) error {
	verb, word := "redrive", v.formValue("search")
	if deletes {
		verb = "delete-messages"
	}
	change := frontend.FailedChange{Delete: deletes, CountOnly: !v.confirming(), Filter: api.Peek{Word: []byte(word)}}
	var n int64
	for more := true; more; more = change.Filter.From != nil {
		name := topic + "/" + subscription
		err := v.authorizedCall(frontend.SetSubscriptionMessageState, name, func(ctx context.Context, to frontend.Target) error {
			done, err := v.config.Backend.ChangeFailed(ctx, to, change)
			if err != nil && n > 0 && !change.CountOnly {
				return api.AfterChange(err)
			}
			n, change.Filter.From = n+done.Messages, done.Next
			return err
		})
		if err != nil {
			return err
		}
	}
	c := &confirmation{
		Title: topic + "/" + subscription + " · " + v.t("failed."+verb), Button: v.t("failed." + verb), Harmless: !deletes,
		Says:    []string{v.t("failedAbout."+verb, n)},
		Command: "cmq subscription " + verb + " " + topic + " " + subscription + formatFlags("search", word),
	}
	if !v.confirmed(c) {
		return nil
	}
	return v.redirectDone("access", "topic/"+topic+"/subscription/"+subscription)
}
