package console

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
)

// A confirmation carries what its review has resolved, in hidden fields whose names begin with "reviewed.". The server
// stores nothing, so any node can take the answer. The fields grant nothing: the action checks permissions again.
//
//	at        the time from which durations count
//	until     the end of a selection of messages
//	objects   the ids of the queues, topics, subscriptions, users and accounts that the names stood for
//	losses    the kinds of data that the action destroys
//	count     the number of selected messages
//
// The action uses the two times. The user is asked again if an object is another one, if there is a further kind of
// loss, or if the selection has grown. A selection has an end, so new messages never make it grow.
const reviewedPrefix = "reviewed."

// reviewed returns a field of the confirmation that the request answers.
func (v *pageRequest) reviewed(name string) (value string, found bool) {
	name = reviewedPrefix + name
	return v.r.PostForm.Get(name), v.r.PostForm.Has("confirm") && v.r.PostForm.Has(name)
}

// resolveOnce returns the time that the review has stored under the name. In a review, it stores what resolve returns.
func (v *pageRequest) resolveOnce(name string, resolve func() time.Time) time.Time {
	text, found := v.reviewed(name)
	at, err := time.Parse(time.RFC3339, text)
	if !found || err != nil {
		at = resolve()
		v.r.PostForm.Set(reviewedPrefix+name, formatTimestamp(at))
	}
	return at
}

// reviewTime returns the time from which the durations in a form count back.
func (v *pageRequest) reviewTime() time.Time {
	if v.reviewedAt.IsZero() {
		v.reviewedAt = v.resolveOnce("at", v.config.Clock.Now)
	}
	return v.reviewedAt
}

// endSelection restricts a filter to the messages up to the time that newest returns, so that an action spares all
// that arrive after its review. It returns the flag that a command needs in addition to those of the form's filter.
//
// Commands select by whole seconds. So the end is one too, and the review waits for it, for less than a second.
func (v *pageRequest) endSelection(look *api.Peek, newest func() time.Time) (flag string) {
	if look.Until != 0 && look.Until <= v.reviewTime().UnixMilli() {
		return ""
	}
	end := v.resolveOnce("until", func() time.Time {
		end := newest().Truncate(time.Second).Add(time.Second)
		if wait := min(end.Sub(v.config.Clock.Now()), time.Second); wait > 0 {
			_ = clock.Sleep(v.r.Context(), v.config.Clock, wait) // it fails only if the browser has left
		}
		return end
	})
	look.Until = end.UnixMilli()
	return formatFlags("until", formatTimestamp(end))
}

// actsOn names the id of an object that the action finds by its name.
func (c *confirmation) actsOn(id any) { c.objects = append(c.objects, fmt.Sprint(id)) }

// actsOnSubject calls actsOn for the objects that the URL names.
func (v *pageRequest) actsOnSubject(c *confirmation) {
	switch head := v.Head.(type) {
	case *queueHead:
		c.actsOn(head.ID)
	case *topicHead:
		c.actsOn(head.ID)
		if head.Sub.Subscription != nil {
			c.actsOn(head.Sub.ID)
		}
	case *accessHead:
		c.actsOn(head.Number)
	}
}

// loss is something that an action destroys.
type loss struct {
	kind string // has no spaces, and does not depend on counts
	text string
}

// destroys adds losses to the description.
func (c *confirmation) destroys(losses ...loss) {
	for _, l := range losses {
		c.losses = append(c.losses, l.kind)
		c.Says = append(c.Says, l.text)
	}
}

// selects names the exact number of messages in a selection that has an end; see endSelection.
func (c *confirmation) selects(messages int64) { c.count = &messages }

// recordReview adds the fields that changeSinceReview compares.
func (v *pageRequest) recordReview(c *confirmation) {
	v.r.PostForm.Set(reviewedPrefix+"objects", strings.Join(c.objects, " "))
	v.r.PostForm.Set(reviewedPrefix+"losses", strings.Join(c.losses, " "))
	v.r.PostForm.Del(reviewedPrefix + "count")
	if c.count != nil {
		v.r.PostForm.Set(reviewedPrefix+"count", strconv.FormatInt(*c.count, 10))
	}
}

// changeSinceReview says why the user must confirm again, or returns "".
func (v *pageRequest) changeSinceReview(c *confirmation) string {
	exceeds := func(name string, now []string) bool {
		text, found := v.reviewed(name)
		shown := strings.Fields(text)
		return found && slices.ContainsFunc(now, func(item string) bool { return !slices.Contains(shown, item) })
	}
	text, _ := v.reviewed("count")
	shown, counted := parseNumber(text)
	switch {
	case exceeds("objects", c.objects):
		return v.t("review.replaced")
	case exceeds("losses", c.losses):
		return v.t("review.furtherLoss")
	case counted && c.count != nil && *c.count > shown:
		return v.t("review.grown", formatNumber(*c.count), formatNumber(shown))
	}
	return ""
}

// refusalText returns the text of an error that a check has found. It is empty if the check has only failed, as after
// a timeout, so that an overloaded queue can still be emptied.
func (v *pageRequest) refusalText(err error) string {
	if err == nil {
		return ""
	}
	refusal, failed := frontend.Refusal(frontend.GetQueueAttributes, err)
	if failed || refusal.Is(api.ErrThrottled) {
		return ""
	}
	return v.errorText(err)
}

// refusalOf is refusalText for the result of authorizedCall.
func (v *pageRequest) refusalOf(
	do frontend.Action, on string, check func(context.Context, frontend.Target) error,
) string {
	if why := v.Denied(do.String(), on); why != "" {
		return why
	}
	return v.refusalText(v.authorizedCall(do, on, check))
}
