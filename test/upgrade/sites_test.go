//go:build integration

package upgrade

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/cluster"
)

// upgradeLinkedSites upgrades and finalizes the first site, and then the second, under load on a synchronous and an asynchronous
// queue, and from SQS and SNS clients. In each mixed state the queues are switched to the other site and back.
func upgradeLinkedSites(t *testing.T) {
	released, this := binaries(t)
	p := startPair(t, 3, released, released)
	first, second := p.sites[0], p.sites[1]
	ledgers := map[string]*cluster.Ledger{"logs": cluster.NewLedger(), "pay": cluster.NewLedger()}
	var loads []*cluster.Load
	for queue, ledger := range ledgers {
		for _, c := range p.sites {
			loads = append(loads, c.Load(t.Context(), queue, ledger, cluster.LoadOptions{Senders: 1, Receivers: 1, Every: sendEvery, Leave: 5}))
		}
	}
	aws := startAWSLoad(t, slices.Concat(first.Nodes, second.Nodes)...)
	restart := func(c *cluster.Cluster, binary string, nodes ...*cluster.Node) {
		for _, n := range nodes {
			stop(t, c, n)
			start(c, n, binary)
		}
	}
	bothWays := func(state string, levels ...api.Level) {
		t.Log(state)
		require.Equal(t, levels, []api.Level{levelAt(t, first.Nodes[0]), levelAt(t, second.Nodes[0])})
		confirmed := map[string]int{}
		for queue, ledger := range ledgers {
			confirmed[queue] = ledger.Totals().Confirmed
		}
		p.replicatesTo(second)
		p.replicatesTo(first)
		aws.requireProgress()
		eventually(t, func() error {
			for queue, ledger := range ledgers {
				if ledger.Totals().Confirmed == confirmed[queue] {
					return fmt.Errorf("queue %s has confirmed nothing", queue)
				}
			}
			return nil
		})
	}

	restart(first, this, first.Nodes[0])
	bothWays("one node of the first site is upgraded", lastLevel, lastLevel)
	restart(first, this, first.Nodes[1:]...)
	bothWays("the first site is upgraded", lastLevel, lastLevel)
	for range rounds(t) {
		restart(first, released, first.Nodes...)
		bothWays("the first site has gone back", lastLevel, lastLevel)
		restart(first, this, first.Nodes...)
	}
	finalize(t, first)
	bothWays("the first site is finalized, and the second runs the release", api.NewestLevel, lastLevel)
	restart(second, this, second.Nodes...)
	bothWays("the second site is upgraded", api.NewestLevel, lastLevel)
	finalize(t, second)
	storeSQS(t, second.Nodes[0])
	extensions := client.Settings{SQSExtensions: new(true)}
	eventually(t, func() error { return first.SDK(false).Queue("logs").SetAttributes(t.Context(), extensions) })
	bothWays("both sites are finalized", api.NewestLevel, api.NewestLevel)
	p.replicatesTo(second)
	eventually(t, func() error {
		a, err := second.SDK(false).Queue("logs").Attributes(t.Context())
		if err == nil && !a.SQSExtensions {
			return errors.New("the second site lacks the setting sqs-extensions")
		}
		return err
	})
	consumeSQS(t, first.Nodes[0])
	p.replicatesTo(first)

	aws.nothingIsLost()
	for _, load := range loads {
		load.Stop()
	}
	for queue, ledger := range ledgers {
		require.NoError(t, first.Drain(t.Context(), queue, ledger, time.Minute), queue)
		require.Empty(t, ledger.Wrong(), queue)
		t.Logf("%s: %+v", queue, ledger.Totals())
	}
}

// failOverBetweenReleases links a site of a release with a site at the newest level, in either role. The second site is killed with a message that
// only it has, and a forced failover activates the first. When the second is back, the sites reconcile, and the message is copied to the first.
func failOverBetweenReleases(t *testing.T) {
	released, this := binaries(t)
	for name, programs := range map[string][2]string{"to the release": {released, this}, "from the release": {this, released}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startPair(t, 1, released, programs[1])
			survivor, lost := p.sites[0], p.sites[1]
			here, there := survivor.Nodes[0], lost.Nodes[0]
			if programs[0] == this { // the release cannot join a site at the newest level, so that site is upgraded after linking
				stop(t, survivor, here)
				start(survivor, here, this)
				awaitNewestLevel(t, here)
				p.awaitCopies(survivor)
			}
			require.ElementsMatch(t, []api.Level{lastLevel, api.NewestLevel}, []api.Level{levelAt(t, here), levelAt(t, there)})
			p.replicatesTo(lost)

			paid := send(t, lost.SDK(false).Queue("pay"), "at both sites", client.SendOptions{})
			operate(t, there, "site", "pause")
			stranded := send(t, lost.SDK(false).Queue("logs"), "only at the lost site", client.SendOptions{})
			lost.KillAll()
			operate(t, here, "site", "switch", "--to", p.name(survivor), "--force", "--old-site-is-stopped", "--yes")
			receive(t, survivor.SDK(false).Queue("pay"), paid)

			start(lost, there, there.Binary)
			operate(t, here, "site", "resume")
			p.awaitCopies(survivor)
			require.True(t, ask[api.ReportEntry](t, here, "site", "reconcile", "--kind", "only-there", "--id", stranded).Confirmed)
			operate(t, here, "site", "reconcile", "--restore")
			p.replicatesTo(lost)
			receive(t, lost.SDK(false).Queue("logs"), stranded)
		})
	}
}

// A site at the newest level may have queues and messages that a release cannot read.
func requireCannotJoin(t *testing.T) {
	released, this := binaries(t)
	host := cluster.Start(t, cluster.Options{Binary: this, Nodes: 1, Site: 1, Config: settings}).Nodes[0]
	guest := cluster.Start(t, cluster.Options{Binary: released, Nodes: 1, Site: 2, Config: settings}).Nodes[0]
	awaitNewestLevel(t, host)
	eventually(t, func() error {
		if level := levelAt(t, guest); level != lastLevel {
			return fmt.Errorf("the guest is at level %d", level)
		}
		return nil
	})
	_, err := command(released, "site", "link", "--admin", guest.Admin, ask[adminapi.Link](t, host, "site", "link").Code)
	require.ErrorContains(t, err, "the cluster that joins it needs that level too")
}

// pair is two linked sites with an asynchronous queue "logs" and a synchronous queue "pay". All queues are active at the first site in the beginning.
type pair struct {
	t      *testing.T
	sites  [2]*cluster.Cluster
	probes int // number of queues that replicatesTo has created
}

func startPair(t *testing.T, nodes int, first, second string) *pair {
	site := func(number int, binary string) *cluster.Cluster {
		// The changelog's step. The releases have different defaults, and a switchover needs equal values.
		config := settings + "\nauth.clock_skew: 15m"
		return cluster.Start(t, cluster.Options{Binary: binary, Nodes: nodes, Site: number, Config: config})
	}
	return linkPair(t, site(1, first), site(2, second))
}

func linkPair(t *testing.T, first, second *cluster.Cluster) *pair {
	p := &pair{t: t, sites: [2]*cluster.Cluster{first, second}}
	for name, mode := range map[string]client.SiteMode{"logs": client.SiteAsync, "pay": client.SiteSync} {
		s := shortLock()
		s.Site = mode
		createQueue(t, p.sites[0].SDK(false), name, s)
	}
	code := ask[adminapi.Link](t, p.sites[0].Nodes[0], "site", "link").Code
	operate(t, p.sites[1].Nodes[0], "site", "link", "--no-wait", code)
	p.awaitCopies(p.sites[0])
	return p
}

func (p *pair) number(c *cluster.Cluster) int { return 1 + slices.Index(p.sites[:], c) }

func (p *pair) name(c *cluster.Cluster) string { return fmt.Sprint("site-", p.number(c)) }

// replicatesTo checks replication from the active site to the other one, which it leaves active. A new queue gets one message, is
// seeded, and gets a second message. After a planned switchover, the other site must deliver both from its own mirror.
func (p *pair) replicatesTo(to *cluster.Cluster) {
	t, from := p.t, p.sites[2-p.number(to)]
	t.Helper()
	p.probes++
	name := fmt.Sprint("probe-", p.probes)
	q := createQueue(t, from.SDK(false), name, shortLock())
	options := client.SendOptions{Headers: map[string]string{"from": p.name(from)}}
	ids := []string{send(t, q, name, options)}
	p.awaitCopies(from)
	ids = append(ids, send(t, q, name, options))

	operate(t, from.Nodes[0], "site", "switch", "--to", p.name(to))
	p.awaitCopies(to)
	q = to.SDK(false).Queue(name)
	eventually(t, func() error {
		messages, err := q.BatchReceive(t.Context(), client.MaxBatch, time.Second)
		for _, m := range messages {
			require.Equal(t, name, m.Body)
			require.Equal(t, p.name(from), m.Headers.Get("from"))
			ids = slices.DeleteFunc(ids, func(id string) bool { return id == m.ID })
		}
		if len(ids) > 0 {
			return errors.Join(fmt.Errorf("messages %v have not come", ids), err)
		}
		return nil
	})
	require.EqualValues(t, p.number(to), api.SetID(cluster.SetOf(t, send(t, q, name, options))).Site(), "the site that stores new messages")
}

// awaitCopies waits until all queues are active at one site, and the other site has a complete mirror of each.
func (p *pair) awaitCopies(active *cluster.Cluster) {
	p.t.Helper()
	eventually(p.t, func() error {
		text, err := cluster.Get("http://" + active.Nodes[0].Admin + adminapi.GetSiteStatus.Path + "?queues=true")
		if err != nil {
			return err
		}
		status, err := api.ReadPayload[adminapi.SitesStatus]([]byte(text))
		ofThePair := 0
		for _, q := range status.Queues {
			if q.Name == "logs" || q.Name == "pay" || strings.HasPrefix(q.Name, "probe-") {
				ofThePair++
			}
		}
		if err != nil || !status.Linked || ofThePair != 2+p.probes {
			return errors.Join(fmt.Errorf("the status is %s", text), err)
		}
		for _, q := range status.Queues {
			if len(q.States()) > 0 || !slices.Equal(q.ActiveAt, []string{p.name(active)}) {
				return fmt.Errorf("queue %s is active at %v, and is %v", q.Name, q.ActiveAt, q.States())
			}
		}
		return nil
	})
}
