package nodetest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/node"
)

// StartSite starts a cluster that can be linked. Its name is "site-" and the number, which is the setting site.number.
func StartSite(t *testing.T, number, size int, changes ...Option) *Cluster {
	t.Helper()
	asSite := func(o *node.Options) {
		o.Site, o.FirstBlock = api.SiteOfNumber(number)
		o.Logger = o.Logger.With("site", number)
	}
	c := Start(t, size, append([]Option{asSite}, changes...)...)
	c.AwaitNewestLevel()
	return c
}

// StartSites starts and links the sites 1 and 2, with size nodes each. The first site owns the metadata.
func StartSites(t *testing.T, size int, changes ...Option) (first, second *Cluster) {
	t.Helper()
	first, second = StartSite(t, 1, size, changes...), StartSite(t, 2, size, changes...)
	LinkSites(t, first.Node(1), second.Node(1))
	for _, n := range append(first.Nodes(), second.Nodes()...) {
		Await(t, n.Site.Link.Up)
	}
	return first, second
}

// LinkSites lets the site of guest join that of host.
func LinkSites(t *testing.T, host, guest *Node) {
	t.Helper()
	code := host.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Invite}).Code
	guest.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Join, Code: code})
	Await(t, func() bool { return host.Site.Link.Up() && guest.Site.Link.Up() })
}

// MustChangeLink changes the link between the sites.
func (n *Node) MustChangeLink(t *testing.T, change adminapi.LinkChange) *adminapi.Link {
	t.Helper()
	done, err := n.Site.Linker.ChangeLink(Context(t), &change)
	require.NoError(t, err)
	return done
}
