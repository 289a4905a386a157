package console

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// filterTerm is one condition of a job's filter. It has a Value, a Time, or only its Label.
type filterTerm struct {
	Label, Value string
	Time         time.Time
}

// JobFilter describes which messages a job selects. Conditions that may quote a message need the permission to peek,
// and the cluster erases them when the job ends.
func (v *pageRequest) JobFilter(j job) (terms []filterTerm) {
	if j.State.Over() || v.Denied("PeekMessage", j.Queue) != "" {
		j.Spec.Redact()
	}
	f := j.Spec.Filter
	add := func(label, value string) { terms = append(terms, filterTerm{Label: v.t(label), Value: value}) }
	if len(f.IDs) > 0 {
		add("jobs.selected", formatNumber(len(f.IDs)))
	}
	if j.Spec.Source != "" {
		add("jobs.source", j.Spec.Source)
	} else if f.Dead != nil {
		add("jobs.onlyDead", "")
	}
	if f.Dead != nil && f.Dead.Cause != "" {
		add("dead.cause", string(f.Dead.Cause))
	}
	if f.Dead != nil && f.Dead.Error != nil {
		add(labelOf(*f.Dead.Error, "jobs.error", "jobs.noError"), *f.Dead.Error)
	}
	if f.GroupID != nil {
		add(labelOf(*f.GroupID, "message.group", "groups.noID"), *f.GroupID)
	}
	if len(f.Word) > 0 {
		add("peek.search", string(f.Word))
	}
	if f.JSON != "" {
		add("peek.json", equation(string(f.JSON), f.Value))
	}
	if f.Header != "" {
		add("peek.header", equation(f.Header, f.HeaderValue))
	}
	return append(terms, v.timeTerms(&f)...)
}

func (v *pageRequest) timeTerms(f *api.Peek) (terms []filterTerm) {
	if f.Since != 0 {
		terms = append(terms, filterTerm{Label: v.t("jobs.since"), Time: time.UnixMilli(f.Since)})
	}
	if f.Until != 0 {
		terms = append(terms, filterTerm{Label: v.t("jobs.until"), Time: time.UnixMilli(f.Until)})
	}
	return terms
}

// labelOf chooses the label of a condition whose empty value has a meaning of its own.
func labelOf(value, label, ifEmpty string) string {
	if value == "" {
		return ifEmpty
	}
	return label
}

// equation returns NAME=VALUE, or NAME if any value matches.
func equation(name string, value *string) string {
	if value == nil {
		return name
	}
	return name + "=" + *value
}
