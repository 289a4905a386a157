package policy

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestDenialByAddressCountsOnlyIfTheRoleWouldLiftIt(t *testing.T) {
	permissions := func(effect, action, queue, condition string) *Permissions {
		const form = `{"version":"2.0","statement":{"effect":%q,"action":"cmqqueue:%s","resource":"qcs::tdmq:::queue/%s"%s}}`
		return For("2", []Policy{{"p", mustParse(t, fmt.Sprintf(form, effect, action, queue, condition), ownAccount)}})
	}
	const outside = `,"condition":{"ip_not_equal":{"qcs:ip":"10.0.0.0/8"}}`
	role := permissions("allow", "SendMessage", "orders-*", "")
	for _, row := range []struct {
		action, queue, condition, from string
		denied                         bool
	}{
		{"*", "*", outside, "192.0.2.1", true},
		{"SendMessage", "orders-eu", outside, "192.0.2.1", true},
		{"SendMessage", "*-eu", outside, "192.0.2.1", true},
		{"*", "*", outside, "10.0.0.1", false},
		{"DeleteQueue", "*", outside, "192.0.2.1", false},
		{"*", "pay*", outside, "192.0.2.1", false},
		{"*", "*", "", "192.0.2.1", false},
	} {
		in := &RequestContext{Address: netip.MustParseAddr(row.from)}
		assert.Equal(t, row.denied, permissions("deny", row.action, row.queue, row.condition).DeniesByAddress(role, in), row)
	}
}
