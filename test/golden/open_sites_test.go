//go:build integration

package golden

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/site/witness"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/memnet"
)

// visitSites checks the data of maker.sites. It resumes replication, sends new messages, and switches each queue and topic to the
// site that had its standby mirror. So every message is finally received from a mirror that the release began and the present
// program completed.
func (v *visitor) visitSites() {
	var between memnet.Network // The sites and the witness have the addresses that they stored, on a network in memory.
	v.startWitness(&between)
	other := newVisitor(v.t, v.r, filepath.Join(v.dir, "site2"))
	v.dir, other.clock = filepath.Join(v.dir, "site1"), v.clock
	for i, site := range []*visitor{v, other} {
		site.checkReplay()
		site.startSite(api.SiteID(i+1), &between)
	}
	other.connect()
	v.connect()

	status := v.awaitStatus(func(s *adminapi.SitesStatus) bool {
		return len(s.Sites) == 2 && s.Sites[0].Link.Up && s.Sites[1].Answers && s.Sites[0].Link.LeaseSeconds > 0 && s.Sites[0].Link.WitnessDown == ""
	})
	require.True(v.t, status.Sites[0].Link.Paused)
	require.Equal(v.t, v.r.Pair.Witness, status.Sites[0].Link.Witness)
	require.True(v.t, status.Sites[1].OwnsMetadata)
	v.awaitActiveSites(map[string]string{"logs": "site-1", "pay": "site-2", "news": "site-2"})
	for _, q := range v.r.Queries {
		q.check(v.ctx, v.t, v.at)
	}

	v.change(adminapi.ChangeLink.Path, adminapi.LinkChange{Do: adminapi.Resume})
	require.NoError(v.t, awaitReplicated(v.ctx, v.at))
	v.change(adminapi.ReconcileSites.Path, adminapi.Reconcile{Entries: &api.Reconcile{Settle: api.Restored}})
	for _, queue := range []string{"logs", "pay"} {
		id, err := other.c.Queue(queue).Send(v.ctx, "after the upgrade")
		require.NoError(v.t, err)
		v.r.Messages = append(v.r.Messages, &message{Place: queue, ID: id, Text: "after the upgrade"})
	}
	v.switchTo("site-1", adminapi.Subject{Name: "pay"}, adminapi.Subject{Name: "news", Topic: true})
	v.awaitActiveSites(map[string]string{"pay": "site-1", "news": "site-1"})
	v.switchTo("site-2", adminapi.Subject{Name: "logs"})
	v.awaitActiveSites(map[string]string{"logs": "site-2"})
	if mirrored := v.r.Pair.Mirrored; len(mirrored) > 0 {
		v.awaitActiveSites(allAt("site-2", mirrored))
		v.switchTo("site-1", mirrored...)
		v.awaitActiveSites(allAt("site-1", mirrored))
	}
	v.use([2]addresses{v.at, other.at})
	v.unlockAll()
	v.receive(0)
	require.Empty(v.t, v.r.Messages)
}

// startSite starts the nodes as one of two linked sites, and does not wait for them.
func (v *visitor) startSite(site api.SiteID, between *memnet.Network) {
	addr := v.r.Pair.Links[site-1]
	l, err := between.Listen(addr)
	require.NoError(v.t, err)
	v.site = site
	v.link = node.Link{Listener: l, Advertise: addr, Dial: between.Dial}
	v.startNodes(v.r.Time + 1000)
}

func allAt(site string, subjects []adminapi.Subject) map[string]string {
	sites := map[string]string{}
	for _, s := range subjects {
		sites[s.Name] = site
	}
	return sites
}

// startWitness serves the directory of the witness until the test ends.
func (v *visitor) startWitness(network *memnet.Network) {
	server, err := witness.Open(vfs.OS(), filepath.Join(v.dir, witnessDir), slog.New(slog.DiscardHandler))
	require.NoError(v.t, err)
	require.True(v.t, server.Enrolled())
	l, err := network.Listen(v.r.Pair.Witness)
	require.NoError(v.t, err)
	ended := make(chan error)
	go func() { ended <- server.Serve(v.ctx, l) }()
	v.t.Cleanup(func() { require.NoError(v.t, errors.Join(<-ended, server.Close())) })
}

// change sends a change that may be repeated to the admin API, until the node accepts it.
func (v *visitor) change(path string, body any) {
	require.NoError(v.t, cluster.Eventually(waitTimeout, func() error {
		_, err := callAdmin[any](v.ctx, v.at, path, body)
		return err
	}))
}

// switchTo orders a planned switchover. A site rejects the order until the previous switchover is finished and the mirrors have
// caught up.
func (v *visitor) switchTo(site string, only ...adminapi.Subject) {
	require.NoError(v.t, cluster.Eventually(waitTimeout, func() error {
		plan, err := callAdmin[adminapi.SwitchPlan](v.ctx, v.at, adminapi.StartSwitch.Path, adminapi.SwitchChange{To: site, Only: only})
		if err == nil && !plan.Started {
			err = fmt.Errorf("the switch was not ordered: %+v", plan)
		}
		return err
	}))
}

// awaitActiveSites waits until the queues and topics, given by name, are active at these sites.
func (v *visitor) awaitActiveSites(want map[string]string) {
	v.awaitStatus(func(s *adminapi.SitesStatus) bool {
		found := 0
		for _, q := range s.Queues {
			if !q.Presumed && len(q.ActiveAt) == 1 && q.ActiveAt[0] == want[q.Name] {
				found++
			}
		}
		return found == len(want)
	})
}

func (v *visitor) awaitStatus(condition func(*adminapi.SitesStatus) bool) adminapi.SitesStatus {
	status, err := awaitStatus(v.ctx, v.at, condition)
	require.NoError(v.t, err)
	return status
}

func awaitStatus(ctx context.Context, at addresses, condition func(*adminapi.SitesStatus) bool) (status adminapi.SitesStatus, err error) {
	err = cluster.Eventually(waitTimeout, func() (err error) {
		status, err = callAdmin[adminapi.SitesStatus](ctx, at, adminapi.GetSiteStatus.Path+"?queues=true", nil)
		if err == nil && !condition(&status) {
			err = fmt.Errorf("the sites are not in the expected state: %s", toJSON(status))
		}
		return err
	})
	return status, err
}

// awaitReplicated waits until each queue and topic is active at one site and has a complete mirror at the other.
func awaitReplicated(ctx context.Context, at addresses) error {
	_, err := awaitStatus(ctx, at, func(s *adminapi.SitesStatus) bool {
		for _, q := range s.Queues {
			if len(q.States()) > 0 || q.Behind.Messages > 0 {
				return false
			}
		}
		return len(s.Queues) > 0 && len(s.Sites) == 2 && s.Sites[1].Answers
	})
	return err
}
