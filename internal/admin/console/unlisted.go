package console

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/iam/policy"
)

// unlisted leads a user to the queues or topics that they may use but not list. It comes only from the user's own
// grants, so it does not reveal which names exist.
type unlisted struct {
	Kind     string   // queue or topic
	Names    []string // that the grants name exactly
	AsksName bool     // a pattern or a policy may cover further names
}

// Unlisted returns nil if the lists show everything of this kind that the user may use.
func (v *pageRequest) Unlisted(kind string) *unlisted {
	view, send := "GetQueueAttributes", "SendMessage"
	if kind == "topic" {
		view, send = "GetTopicAttributes", "PublishMessage"
	}
	directory, ok := v.config.Keys.(Directory)
	if !ok || v.Root {
		return nil
	}
	u := &unlisted{Kind: kind}
	for _, g := range directory.Grants(v.User) {
		name := g.Queue
		if kind == "topic" {
			name = g.Topic
		}
		switch {
		case g.Preset && g.Policy != policy.Sender: // every other preset includes the lists
		case g.Queue == "" && g.Topic == "", strings.Contains(name, "*"):
			u.AsksName = v.Denied(view, "*") != ""
		case name != "" && v.Denied(view, name) != "" && v.Denied(send, name) == "":
			u.Names = append(u.Names, name)
		}
	}
	if len(u.Names) == 0 && !u.AsksName {
		return nil
	}
	slices.Sort(u.Names)
	u.Names = slices.Compact(u.Names)
	return u
}

// SeesAll reports whether an empty list of queues or topics means that the account has none.
func (v *pageRequest) SeesAll(kind string) bool {
	view := "GetQueueAttributes"
	if kind == "topic" {
		view = "GetTopicAttributes"
	}
	return v.Root || (v.isAdministrator(v.User) && v.Denied(view, "*") == "")
}

// CannotCreate returns why the user may create no queue or topic under any name, or "" if a grant may allow some name.
func (v *pageRequest) CannotCreate(kind string) string {
	action := "CreateQueue"
	if kind == "topic" {
		action = "CreateTopic"
	}
	directory, ok := v.config.Keys.(Directory)
	if !ok || v.Denied(action, "*") == "" {
		return ""
	}
	for _, g := range directory.Grants(v.User) {
		name := g.Queue
		if kind == "topic" {
			name = g.Topic
		}
		// A preset's pattern matches itself as a name. The patterns of a custom policy are not known here.
		if !g.Preset || v.Denied(action, cmp.Or(name, "any")) == "" {
			return ""
		}
	}
	return v.t("why.createsNothing", action)
}

// hiddenQueuePage returns the path of a page that the user may use without seeing the queue's settings, or "".
func (v *pageRequest) hiddenQueuePage(name string) string {
	switch {
	case v.Denied("SendMessage", name) == "":
		return "queue/" + name + "/send"
	case v.Denied("ReceiveMessage", name) == "":
		return "queue/" + name + "/receive"
	case v.Denied("PeekMessage", name) == "":
		return "queue/" + name + "/messages"
	}
	return ""
}

// publisherHead is topicHead for the pages that also serve a user who may only publish.
func (v *pageRequest) publisherHead() (*topicHead, error) {
	name := v.r.PathValue("name")
	hidden := api.ValidTopicName(name) && v.Denied("GetTopicAttributes", name) != ""
	if hidden && v.Denied("PublishMessage", name) == "" {
		return &topicHead{Topic: &api.Topic{Name: name}, Hidden: true}, nil
	}
	return v.topicHead()
}

// openByName redirects from the name field of unlisted to the page of the queue or topic.
func (v *pageRequest) openByName(kind, name string) error {
	if (kind == "queue" && api.ValidQueueName(name)) || (kind == "topic" && api.ValidTopicName(name)) {
		v.redirect(kind + "/" + name)
	} else {
		v.showFailure(http.StatusNotFound, "error.noPage", v.localizedError("bad.name"))
	}
	return nil
}
