package browser

import (
	"strings"
	"testing"
)

func TestFormActsOnceAndKeepsItsInput(t *testing.T) {
	c, b := begin(t, `cmq queue create q`)
	value := func(name string) string { return `document.querySelector('main [name=` + name + `]').value` }

	// As in a double click, the page stays after the first request, and submits the form again.
	b.goTo("queue/q/send")
	b.fill("body", "only once")
	b.run(`fetch(location.href, {method: 'POST', body: new FormData(` + matching("form.broad") + `)}).then(() => {
		document.body.dataset.sent = 1
	}), 0`)
	b.wait(`document.body.dataset.sent`)
	b.press("Send message")
	b.awaitText("carried out only the first time")
	b.screenshots("repeated")
	if n := strings.Count(c.shell("cmq queue peek q"), "only once"); n != 1 {
		t.Fatalf("the queue has %d messages", n)
	}

	b.goTo("queue/q/settings")
	b.fill("visibilityTimeout", "1h30m")
	b.press("Review changes")
	b.screenshots("review-cancel")
	b.press("Cancel")
	b.wait(value("visibilityTimeout") + ` === '1h30m'`)

	b.goTo("queue/q/send")
	b.fill("body", "typed before\nthe session ended")
	b.run(`fetch('../../sign-out', {method: 'POST'}).then(() => { document.body.dataset.left = 1 }), 0`)
	b.wait(`document.body.dataset.left`)
	b.press("Send message")
	b.awaitText("nothing was sent or changed")
	b.screenshots("not-sent")
	b.signIn(c.id, c.secret)
	b.wait(value("body") + ` === 'typed before\nthe session ended'`)

	b.goTo("queue/q/messages")
	b.run(`Date.prototype.getTimezoneOffset = () => -480, 0`)
	b.fill("since", "2027-01-05 21:35")
	b.press("Find")
	b.wait(value("since") + ` === '2027-01-05T21:35:00+08:00'`)
}

func TestSigningSecretIsReplaced(t *testing.T) {
	_, b := begin(t, `cmq topic create t
		cmq subscription create t s --http 'http://127.0.0.1/?token=x' --agent a --push-secret 0123456789abcdef`)
	b.goTo("topic/t/subscription/s")
	b.wait(matching("[name=pushSecret]") + `.value === ''`)
	b.fill("pushSecret", "the-second-signing-secret")
	b.press("Review changes")
	b.press("Cancel")
	b.awaitText("The secret that you have entered will be used")
	b.screenshots("secret-kept")
	b.press("Review changes")
	b.awaitText("Signing secret")
	b.press("Save")
	b.awaitText("Settings saved.")
	b.goTo("access")
	b.screenshots("access-hints")
}
