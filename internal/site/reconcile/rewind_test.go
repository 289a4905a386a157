package reconcile

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestRewoundMessageFromBeforeTheLinkHidesNoRemovedMessage(t *testing.T) {
	for name, afterRewind := range map[string]func(old *testSite){
		"with traces":              func(*testSite) {},
		"without traces":           func(old *testSite) { old.untraced = true },
		"rewinding disabled since": func(old *testSite) { old.do(pay, &api.SetShard{Version: 3, Attributes: attributes()}) },
	} {
		t.Run(name, func(t *testing.T) {
			old, dest := twoSites(t)
			old.partition(true)
			linked := attributes()
			linked.Rewind = time.Hour
			unlinked := linked
			unlinked.Site.Home = 0
			old.open(pay, unlinked)
			start := time.UnixMilli(old.now)
			old.send("before the link")
			old.consume(pay, 1)
			old.do(pay, &api.SetShard{Version: 2, Attributes: linked})
			old.do(pay, &api.Rewind{Time: start})
			require.Len(t, old.receive(pay, 1), 1)
			old.send("after it")
			require.Equal(t, []string{"after it"}, old.consume(pay, 1))
			afterRewind(old)

			dest.promote(18, pay)
			old.comeBack()
			entries := dest.entries()
			require.Len(t, entries, 2)
			require.Equal(t, "before the link", string(entries[0].Body))
			require.Equal(t, "done-there pay 1 never", summarize(entries)[1])
		})
	}
}
