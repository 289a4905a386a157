package console

import (
	"cmp"
	"maps"
	"net/url"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// confirmation is the page that describes an action and asks the user to confirm it. A handler builds it for the review
// and again for the confirming request. review.go makes sure that both are about the same action.
type confirmation struct {
	Title, Button string
	Says          []string
	Command       string
	Back          string // target of the Cancel link; empty means the page of the form
	Type          string // text that the user must type; if empty, pressing the button is enough
	Why           string // why the action is impossible; empty if it is possible
	Harmless      bool

	// Check runs before the page is shown, unless Why is set. It returns Why, and may add to the description. It does
	// not run for the confirming request, because the action checks itself. It may be nil.
	Check func() string

	// Subject names the queue, topic, subscription or account of the page. confirmed sets it.
	Subject     string
	subjectless bool // the action is about something that does not belong to the subject of the page

	objects []string // see actsOn
	losses  []string // see destroys
	count   *int64   // see selects

	Changes  []*field
	Messages []peekedMessage // a sample of the affected messages
	Moves    *adminapi.Nodes
	Checks   []api.SwitchCheck

	Fields url.Values // the fields of the original form, which the confirmation submits again
}

// HidesSecret reports whether the command has a placeholder for a secret.
func (c *confirmation) HidesSecret() bool { return strings.Contains(c.Command, "=SECRET") }

// confirming reports whether the request comes from the button of a confirmation page and has not been rejected.
func (v *pageRequest) confirming() bool { return v.r.PostForm.Has("confirm") && v.Bad == "" }

// confirmed reports whether the user has confirmed the action. If not, it renders the confirmation page.
func (v *pageRequest) confirmed(c *confirmation) bool {
	v.actsOnSubject(c)
	if v.confirming() {
		v.Bad = v.changeSinceReview(c)
	}
	if v.confirming() {
		if c.Type == "" || v.formValue("confirm") == c.Type {
			return true
		}
		v.Bad = v.t("bad.confirm", c.Type)
	}
	if c.Why == "" && c.Check != nil {
		c.Why = c.Check()
	}
	if !c.subjectless {
		c.Subject = v.subjectText()
	}
	v.recordReview(c)
	c.Fields = maps.Clone(v.r.PostForm)
	delete(c.Fields, "confirm")
	c.Back = cmp.Or(c.Back, v.Here)
	v.Commands = []string{c.Command}
	_ = v.renderPage("confirm", c.Title, c) // never fails
	return false
}

// subjectText names the object in the URL, or returns "" if the page has none.
func (v *pageRequest) subjectText() string {
	switch head := v.Head.(type) {
	case *queueHead:
		return v.t("confirm.queue", head.Name)
	case *topicHead:
		if head.Sub.Subscription != nil && !head.IsWindow() {
			return v.t("confirm.subscription", head.subscriptionTitle())
		}
		return v.t("confirm.topic", head.Name)
	case *accessHead:
		return v.t("confirm.account", head.Label())
	case *adminapi.Layout:
		return v.t("confirm.account", accountLabel(head.AccountName, head.Account))
	}
	return ""
}

// deletion returns the confirmation for deleting the object with the given name.
func (v *pageRequest) deletion(name, consequence, command string) *confirmation {
	return &confirmation{Title: v.t("title.delete", name), Button: v.t("access.delete"), Says: []string{consequence}, Command: command}
}
