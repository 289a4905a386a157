package node

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

// partitionablePair is two linked sites with a witness, whose link a test can interrupt.
type partitionablePair struct {
	north, south *cluster
	a, b         *Node
	between      *cable
}

func startPartitionablePair(t *testing.T, change ...func(*Options)) *partitionablePair {
	third := startWitness(t)
	p := &partitionablePair{between: &cable{spared: third.Addr}}
	options := func(o *Options) { o.Link.Dial, o.LeaseTerm = p.between.dial, time.Second }
	change = append(change, options)
	p.north, p.south = startSite(t, 1, change...), startSite(t, 2, change...)
	p.a, p.b = p.north.nodes[0], p.south.nodes[0]
	linkSites(t, p.a, p.b)
	_, err := p.a.site.Switches.ChangeWitness(timeout(t), third)
	require.NoError(t, err)
	p.awaitHealthy(t)
	return p
}

func (p *partitionablePair) awaitHealthy(t *testing.T) {
	t.Helper()
	awaitSites(t, func() bool {
		a, b := p.a.meta.Table(), p.b.meta.Table()
		return a.GlobalSync().Version == b.GlobalSync().Version && len(a.Tasks())+len(b.Tasks()) == 0 && !p.a.site.Health.Status(timeout(t), true).Degraded()
	})
}

func (p *partitionablePair) partition(t *testing.T) {
	p.between.set(true)
	awaitSites(t, func() bool { return !p.a.site.Link.Up() && !p.b.site.Link.Up() })
}

func (p *partitionablePair) repair(t *testing.T) {
	t.Helper()
	p.between.set(false)
	p.awaitHealthy(t)
}

// failOverToSouth promotes everything at south while the link is down, and returns when north knows of the failover.
func (p *partitionablePair) failOverToSouth(t *testing.T) {
	p.b.mustSwitch(t, adminapi.SwitchChange{To: "site-2", Force: true}, p.b)
	awaitSites(t, func() bool { return p.a.meta.Table().Sites().PeerFailover != nil })
}

// warningsOf runs an operator's change that must succeed, and returns its warnings.
func warningsOf(t *testing.T, change func(context.Context) error) string {
	t.Helper()
	header := http.Header{}
	require.NoError(t, change(adminapi.WithWarnings(timeout(t), header)))
	return strings.Join(header.Values(adminapi.WarningHeader), "\n")
}

func (n *Node) mustChangeKey(t *testing.T, do, id string) (warnings string) {
	t.Helper()
	return warningsOf(t, func(ctx context.Context) error {
		_, err := adminapi.ChangeKey.Call(ctx, n.adminClient(), &adminapi.KeyChange{Do: do, ID: id, Force: true})
		return err
	})
}

func (n *Node) mustCreateKey(t *testing.T) string {
	key, err := createRootKey(timeout(t), n)
	require.NoError(t, err)
	return key.ID
}

func (n *Node) acceptsKey(id string) bool {
	table := n.meta.Table()
	return table.Key(id) != nil && table.Usable(table.Key(id))
}

func TestEitherSiteRevokesDuringAnOutage(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ctx, p := timeout(t), startPartitionablePair(t)
		a, b := p.a, p.b
		both, atLeader, atFollower, forcedOut := a.mustCreateKey(t), a.mustCreateKey(t), a.mustCreateKey(t), a.mustCreateKey(t)
		require.Empty(t, b.mustChangeKey(t, "disable", both))
		require.False(t, a.acceptsKey(both) || b.acceptsKey(both))

		p.partition(t)
		require.Contains(t, a.mustChangeKey(t, "delete", atLeader), "site-2 does not have it yet")
		require.Contains(t, b.mustChangeKey(t, "disable", atFollower), "site-1 does not have it yet")
		require.False(t, a.acceptsKey(atLeader) || b.acceptsKey(atFollower))
		require.Contains(t, warningsOf(t, func(ctx context.Context) error {
			return a.meta.ChangeIAM(ctx, &meta.PutPolicy{Policy: api.Policy{Account: "1", Name: "p", Document: "{}", Version: 1}})
		}), "A forced failover to site-2 would undo it")

		p.failOverToSouth(t)
		require.Contains(t, a.mustChangeKey(t, "disable", forcedOut), "site-2 does not have it yet")
		require.False(t, a.acceptsKey(forcedOut))
		err := a.meta.ChangeIAM(ctx, &meta.DeletePolicy{Account: "1", Name: "p"})
		require.ErrorIs(t, err, api.ErrSiteDown)
		require.ErrorContains(t, err, "the other site has forced a switch")

		p.repair(t)
		for _, id := range []string{both, atLeader, atFollower, forcedOut} {
			require.False(t, a.acceptsKey(id) || b.acceptsKey(id))
		}
		require.Contains(t, a.meta.Table().ConflictNotes(), "DisableKey of key "+forcedOut+": kept")
		require.Empty(t, a.mustChangeKey(t, "enable", forcedOut))
		require.Empty(t, b.mustChangeKey(t, "enable", atFollower))
		b.mustSwitch(t, adminapi.SwitchChange{To: "site-1"}, b)
		for _, id := range []string{atFollower, forcedOut} {
			require.True(t, a.acceptsKey(id) && b.acceptsKey(id))
		}
	})
}

func TestRebuiltSiteRestoresNoRevokedKey(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		join := func(host *Node, number api.SiteID, key string) (*cluster, string) {
			guest := startSite(t, number, func(o *Options) { o.Key.ID = key })
			code := host.mustChangeLink(t, adminapi.LinkChange{Do: adminapi.Invite}).Code
			return guest, warningsOf(t, func(ctx context.Context) error {
				_, err := guest.nodes[0].site.Linker.ChangeLink(ctx, &adminapi.LinkChange{Do: adminapi.Join, Code: code})
				return err
			})
		}
		a := startSite(t, 1, func(o *Options) { o.Key.ID = "AKIDnorth" }).nodes[0]
		a.mustCreateKey(t)
		a.mustChangeKey(t, "delete", "AKIDnorth")
		south, said := join(a, 2, "AKIDsouth")
		require.Regexp(t, "work only at site-2.*AKIDsouth", said)
		south.nodes[0].mustChangeKey(t, "disable", "AKIDsouth")

		for i, key := range []string{"AKIDnorth", "AKIDsouth"} {
			south.stop(0)
			a.mustChangeLink(t, adminapi.LinkChange{Do: adminapi.Unlink})
			south, said = join(a, api.SiteID(3+i), key)
			require.Regexp(t, "no longer work.*"+key, said)
			require.False(t, south.nodes[0].acceptsKey(key))
		}
	})
}

// The guest has a key of the host, which is local only until the host's metadata arrives.
func TestJoinJudgesKeysByTheMetadataOfTheHost(t *testing.T) {
	for delay, want := range map[time.Duration]string{6 * time.Second: "^$", time.Hour: "^the metadata of site-1 has not arrived yet.*AKIDboth"} {
		test := func(t *testing.T) {
			var linkUp time.Time
			var dials atomic.Int32
			options := func(o *Options) {
				o.Key.ID = "AKIDboth"
				o.Link.Dial = func(ctx context.Context, protocol, addr string) (net.Conn, error) {
					if dials.Add(1) > 2 && time.Now().Before(linkUp) { // the join itself takes two connections
						return nil, errors.New("the link is not up yet")
					}
					return network.Dial(ctx, protocol, addr)
				}
			}
			host, guest := startSite(t, 1, options).nodes[0], startSite(t, 2, options).nodes[0]
			code := host.mustChangeLink(t, adminapi.LinkChange{Do: adminapi.Invite}).Code
			linkUp = time.Now().Add(delay)
			require.Regexp(t, want, warningsOf(t, func(ctx context.Context) error {
				_, err := guest.site.Linker.ChangeLink(ctx, &adminapi.LinkChange{Do: adminapi.Join, Code: code})
				return err
			}))
		}
		t.Run(delay.String(), func(t *testing.T) { inVirtualTime(t, test) })
	}
}

func TestChangeRightAfterAStartWaitsForTheOtherSite(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		north, south := startSite(t, 1), startSite(t, 2)
		linkSites(t, north.nodes[0], south.nodes[0])
		north.stop(0)
		_, err := north.startAgain().router.CreateQueue(timeout(t), "1", "early", api.QueueSettings{})
		require.NoError(t, err)

		north.stop(0)
		south.stop(0)
		_, err = north.startAgain().router.CreateQueue(timeout(t), "1", "alone", api.QueueSettings{})
		require.ErrorContains(t, err, "the node has not heard from the other site since it started")
	})
}
