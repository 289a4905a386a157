package doctor

import (
	"fmt"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// noticeIneffective lists the stored values that have no effect, with the commands that remove them.
func noticeIneffective(states []*adminapi.State) (list []Finding) {
	s := newestMetadata(states, func(*adminapi.State) bool { return true })
	if s == nil {
		return nil
	}
	for _, v := range s.Ineffective.First {
		kind, name := "queue", v.Name
		if v.Topic != "" {
			kind, name = "subscription", v.Topic+" "+v.Name
		}
		means := "The " + kind + " works as it would without this value."
		if v.Flag == "tag" || v.Flag == "key" {
			means = "The subscription also gets the messages that do not match this filter."
		}
		command := fmt.Sprintf("cmq %s set %s --%s=%s", kind, name, v.Flag, v.Reset)
		if v.Flag == "tag" {
			command = "cmq subscription clear-tags " + name
		}
		list = append(list, Finding{Notice, fmt.Sprintf("account %s, %s %s", v.Account, kind, name),
			fmt.Sprintf("--%s has no effect, because %s", v.Flag, v.Cause), means,
			"To remove it, run with a key of that account: " + command})
	}
	if more := s.Ineffective.Count - len(s.Ineffective.First); more > 0 {
		what := countNoun(more, "more value has", "more values have") + " no effect"
		list = append(list, Finding{Notice, "cluster", what,
			"The list above is not complete.", "Remove the listed values, and run cmq doctor again."})
	}
	return list
}
