package console

import (
	"html/template"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// shownGroups is how many of the largest groups the queue page shows, and also how many blocked groups.
const shownGroups = 8

// groupsSection is the part of the queue page that shows message groups.
type groupsSection struct {
	api.GroupList        // the largest blocked groups, and then the largest groups that are not blocked
	Error         string // why the groups could not be listed
}

// messageGroups returns the groups of a queue. The result is empty if the queue has no groups, or if the user may not see them.
func (v *pageRequest) messageGroups(q *queueHead) (section groupsSection) {
	if v.Denied("ListMessageGroups", q.Name) != "" {
		return section
	}
	largest, err := v.listGroups(q, false)
	var blocked api.GroupList
	if err == nil && largest.Blocked > 0 {
		blocked, err = v.listGroups(q, true)
	}
	if err != nil {
		return groupsSection{Error: v.errorText(err)}
	}
	others := slices.DeleteFunc(largest.Groups, func(g api.GroupStatus) bool {
		return slices.ContainsFunc(blocked.Groups, func(b api.GroupStatus) bool { return b.GroupID == g.GroupID && b.Priority == g.Priority })
	})
	section.Total, section.Blocked, section.Groups = largest.Total, largest.Blocked, append(blocked.Groups, others...)
	return section
}

func (v *pageRequest) listGroups(q *queueHead, onlyBlocked bool) (api.GroupList, error) {
	reply, err := v.callAndWait(frontend.ListMessageGroups, q.Name, &api.ListGroups{Max: shownGroups, Blocked: onlyBlocked})
	if err != nil {
		return api.GroupList{}, err
	}
	return api.ReadPayload[api.GroupList](reply.Payload)
}

// GroupLink returns the URL of the list of a group's messages. The empty id stands for the messages without a group id.
func (v *pageRequest) GroupLink(queue, groupID string) template.URL {
	page := v.Up + pagePath(queue) + "/messages"
	if groupID == "" {
		return link(page, "ungrouped", 1)
	}
	return link(page, "group", groupID)
}

// groupFilter reads the group to which the message browser is restricted. It returns nil if there is no restriction.
func (v *pageRequest) groupFilter() (*string, error) {
	id, err := v.selectedGroup("group")
	if err != nil || (id == "" && v.formValue("ungrouped") == "") {
		return nil, err
	}
	return &id, nil
}

// selectedGroup reads a group id from a field that may be empty. It refuses a field with only white space, which
// would otherwise select all groups.
func (v *pageRequest) selectedGroup(field string) (string, error) {
	id := v.formValue(field)
	if v.r.FormValue(field) != "" && !api.ValidKey(id) {
		return "", v.localizedError("bad.key", v.t("message.group"))
	}
	return id, nil
}

// messageKeys reads the group id, the deduplication id and the priority from a form that sends or publishes a message.
func (v *pageRequest) messageKeys() (api.MessageKeys, error) {
	priority, refusal := api.ParsePriority(v.formValue("priority"))
	keys := api.MessageKeys{GroupID: v.formValue("group"), DedupID: v.formValue("dedup"), Priority: priority}
	switch keys.Check() {
	case api.ErrGroupID:
		return keys, v.localizedError("bad.key", v.t("message.group"))
	case api.ErrDedupID:
		return keys, v.localizedError("bad.key", v.t("message.dedup"))
	}
	return keys, errorOf(refusal)
}

// keyFlags formats the group id and the priority in the form as command-line flags.
func (v *pageRequest) keyFlags() string {
	return formatFlags("group", v.formValue("group"), "priority", v.formValue("priority"))
}
