package importer

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// A file that is sent with --body-column may come from another program, where a column such as group_id or priority
// means something else. So a column of ambiguousFields is read only if there is a sign that it is meant for cmq, and
// it never overrides the flag --group or --priority.
var ambiguousFields = []inputField{groupField, dedupField, priorityField, attributesField, systemField, idField}

// isOwnColumn reports whether a column for f has a name that is specific to cmq or SQS.
func isOwnColumn(name string, f inputField) bool {
	switch f {
	case groupField:
		return name == string(groupField) || normalName(name) == "messagegroupid"
	case idField:
		return name == string(idField)
	}
	return f == dedupField || f == attributesField || f == systemField
}

// columnsToRead returns the index of the column that is read for each of ambiguousFields. A field without one is absent.
func (in *Input) columnsToRead(head []string) map[inputField]int {
	columns, own := make(map[inputField]int), make(map[inputField]bool)
	for i, name := range head {
		f, _ := fieldOf(name, in.topic)
		if !slices.Contains(ambiguousFields, f) || name == in.bodyColumn || slices.Contains(in.ignoreColumns, name) {
			continue
		}
		_, hasColumn := columns[f]
		isOwn := isOwnColumn(name, f)
		if !hasColumn || (isOwn && !own[f]) {
			columns[f], own[f] = i, isOwn
		}
	}
	// A destination that does not deduplicate refuses a deduplication id, so that column is not meant for it.
	own[dedupField] = own[dedupField] && in.destination().dedup.Window > 0
	madeForCMQ := own[groupField] || own[dedupField] || own[attributesField]
	for f, i := range columns {
		read := own[f]
		switch f {
		case groupField:
			isNeeded := normalName(head[i]) != "group" && in.destination().usesGroups
			read = !in.hasGroupFlag && (madeForCMQ || isNeeded)
		case priorityField:
			read = !in.hasPriorityFlag && madeForCMQ && !in.destination().refusesPriority
		case idField:
			read = own[f] || madeForCMQ || in.newDedupIDs
		}
		if !read {
			delete(columns, f)
		}
	}
	return columns
}

// checkForeignCell returns the reason to ignore a cell of a file that is sent with --body-column, or nil. It never
// ignores a value that tells duplicates apart. Rows with an invalid group share the default group, and so stay in order.
func (in *Input) checkForeignCell(v fieldValue) *api.Error {
	var fields api.MessageFields
	switch {
	case v.field == priorityField:
		fields.Priority = v.text
	case v.field == groupField && !in.destination().dedup.PerGroup:
		fields.GroupID = v.text
	}
	_, refusal := fields.Pack()
	return refusal
}
