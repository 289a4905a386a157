package policy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGainedByTags(t *testing.T) {
	statement := func(effect, action, resource, condition string) string {
		return fmt.Sprintf(`{"effect":%q,"action":%q,"resource":%q,"condition":{%s}}`, effect, action, resource, condition)
	}
	tag := func(operator, value string) string { return fmt.Sprintf(`%q:{"qcs:resource_tag":%q}`, operator, value) }
	const allowAll, outside = `{"effect":"allow","action":"*","resource":"*"}`, `,"ip_not_equal":{"qcs:ip":"10.0.0.0/8"}`
	prod := tag("string_equal", "env&prod")
	deny := func(condition string) string { return statement("deny", "cmqqueue:DeleteQueue", "*", condition) }
	allow := func(condition string) string { return statement("allow", "cmqqueue:DeleteQueue", "*", condition) }
	for name, row := range map[string]struct {
		statements          []string
		kind                Kind
		before, after, want string
	}{
		"removing the denied tag":     {[]string{deny(prod)}, Queue, "env&prod", "", "DeleteQueue"},
		"overwriting the denied tag":  {[]string{deny(prod)}, Queue, "env&prod", "env&test", "DeleteQueue"},
		"adding the denied tag":       {[]string{deny(prod)}, Queue, "", "env&prod", ""},
		"changing another tag":        {[]string{deny(prod)}, Queue, "env&prod a&1", "env&prod a&2", ""},
		"another denial remains":      {[]string{deny(prod), deny(tag("string_like", "env&*"))}, Queue, "env&prod", "env&test", ""},
		"a partial denial remains":    {[]string{deny(prod), deny(tag("string_like", "env&*") + outside)}, Queue, "env&prod", "env&test", "DeleteQueue"},
		"denial for other addresses":  {[]string{deny(prod + outside)}, Queue, "env&prod", "", "DeleteQueue"},
		"adding an exempting tag":     {[]string{deny(tag("string_not_equal", "env&test"))}, Queue, "a&1", "a&1 env&test", "DeleteQueue"},
		"denial for another queue":    {[]string{statement("deny", "*", "qcs::tdmq:::queue/other", prod)}, Queue, "env&prod", "", ""},
		"denial for queues, on topic": {[]string{deny(prod)}, Topic, "env&prod", "", ""},
		"denial for one subscription": {[]string{statement("deny", "cmqtopic:Unsubscribe", "qcs::tdmq:::subscription/x/s", prod)}, Topic, "env&prod", "", "Unsubscribe"},
		"adding an allowed tag":       {[]string{allow(prod)}, Queue, "", "env&prod", "DeleteQueue"},
		"removing an excluded tag":    {[]string{allow(tag("string_not_equal_if_exist", "env&prod"))}, Queue, "env&prod", "", "DeleteQueue"},
		"allowed anyway":              {[]string{allowAll, allow(prod)}, Queue, "", "env&prod", ""},
		"between two allowed tags":    {[]string{allow(prod), allow(tag("string_equal", "env&test"))}, Queue, "env&test", "env&prod", ""},

		// A concurrent request could add the other tag.
		"one of two allowed tags":   {[]string{allow(prod + "," + tag("string_like", "team&*"))}, Queue, "", "env&prod", "DeleteQueue"},
		"one of two exempting tags": {[]string{deny(tag("string_not_equal", "a&1")), deny(tag("string_not_equal", "b&1"))}, Queue, "c&1", "c&1 a&1", "DeleteQueue"},
	} {
		t.Run(name, func(t *testing.T) {
			d, err := Parse(`{"version":"2.0","statement":[`+strings.Join(row.statements, ",")+`]}`, Options{})
			require.NoError(t, err)
			r := For("7", []Policy{{Document: d}})
			require.True(t, r.ByTag())
			require.Equal(t, row.want, r.GainedByTags(Resource{Kind: row.kind, Name: "x"}, strings.Fields(row.before), strings.Fields(row.after)).String())
		})
	}
}
