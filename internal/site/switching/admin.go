package switching

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"

	"github.com/opencmq/cmq/internal/admin/lookup"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/failover"
)

// Switch evaluates the checks for a switch, and begins it unless this is a dry run or a check blocks.
func (d *Driver) Switch(ctx context.Context, c *adminapi.SwitchChange) (*adminapi.SwitchPlan, error) {
	table := d.meta.Table()
	r, err := d.switchRequest(table, c)
	if err != nil {
		return nil, err
	}
	p, err := failover.Begin(ctx, d.cluster, r)
	if err != nil {
		return nil, err
	}
	shown := &adminapi.SwitchPlan{From: table.Sites().Other.Name, To: d.node.SiteName, Started: p.Switch.Began != 0, SwitchPlan: *p}
	shown.NoLeader = p.Switch.Forced && d.peerHasNoLeader(p)
	if p.Switch.To != table.Site() {
		shown.From, shown.To = shown.To, shown.From
	}
	for _, id := range p.Switch.Only {
		if q := table.QueueByID(id); q != nil {
			shown.Names = append(shown.Names, q.Name)
		} else if t := table.TopicByID(api.TopicID(id)); t != nil {
			shown.Names = append(shown.Names, t.Name)
		}
	}
	return shown, nil
}

func (d *Driver) switchRequest(table *meta.Table, c *adminapi.SwitchChange) (failover.SwitchRequest, error) {
	r := failover.SwitchRequest{Force: c.Force, OperatorConfirmed: c.OperatorConfirmed, DryRun: c.DryRun, IgnoreSettings: c.IgnoreSettings}
	other := table.Sites().Other
	switch {
	case c.OperatorConfirmed && !c.Force, c.Force && c.To == "":
		return r, adminapi.Errorf(adminapi.CodeInvalidRequest,
			"a forced failover needs the name of the site that becomes active, and oldSiteIsStopped is allowed only with force")
	case c.To == "" || other.Number == 0:
	case c.To == d.node.SiteName && c.To != other.Name, c.To == strconv.Itoa(int(table.Site())):
		r.To = table.Site()
	case c.To == other.Name && c.To != d.node.SiteName, c.To == strconv.Itoa(int(other.Number)):
		r.To = other.Number
	default:
		return r, adminapi.Errorf(adminapi.CodeNotFound, "%q does not identify one of the sites; give the name or number of %s (%d) or %s (%d)",
			c.To, d.node.SiteName, table.Site(), other.Name, other.Number)
	}
	for _, s := range c.Only {
		_, q, err := lookup.Layout(table, s)
		if err != nil {
			return r, err
		}
		r.Only = append(r.Only, q.ID)
	}
	return r, nil
}

// SwitchSite is Switch for programs. They may give the site as a number, and must name one.
func (d *Driver) SwitchSite(ctx context.Context, c *adminapi.SwitchSite) (*adminapi.SwitchPlan, error) {
	switch c.To.(type) {
	case string, float64:
		c.SwitchChange.To = fmt.Sprint(c.To)
	}
	if c.SwitchChange.To == "" {
		return nil, adminapi.Errorf(adminapi.CodeInvalidRequest, `"to" must be the name or the number of the site that takes over`)
	}
	return d.switchNamed(ctx, &c.SwitchChange)
}

// ReturnSite begins a failback.
func (d *Driver) ReturnSite(ctx context.Context, c *adminapi.ReturnSite) (*adminapi.SwitchPlan, error) {
	return d.switchNamed(ctx, &adminapi.SwitchChange{Only: c.Only, DryRun: c.DryRun, IgnoreSettings: c.IgnoreSettings})
}

// switchNamed rejects an empty list of queues, so that a program whose selection came out empty does not switch everything.
func (d *Driver) switchNamed(ctx context.Context, c *adminapi.SwitchChange) (*adminapi.SwitchPlan, error) {
	if c.Only != nil && len(c.Only) == 0 {
		return nil, adminapi.Errorf(adminapi.CodeInvalidRequest, `"only" is empty; leave it out if everything is to be switched`)
	}
	return d.Switch(ctx, c)
}

// LastSwitch returns the state of a switch; see failover.LastSwitch.
func (d *Driver) LastSwitch(ctx context.Context, id api.SwitchID) (*api.Switch, error) {
	return failover.LastSwitch(ctx, d.cluster, id)
}

// DeclareStandalone lets this site acknowledge requests for its synchronous queues without the other site.
func (d *Driver) DeclareStandalone(ctx context.Context, c *adminapi.Standalone) (*adminapi.SwitchPlan, error) {
	p, err := failover.DeclareStandalone(ctx, d.cluster, c.OperatorConfirmed, c.DryRun)
	if err != nil {
		return nil, err
	}
	return &adminapi.SwitchPlan{
		From: d.meta.Table().Sites().Other.Name, To: d.node.SiteName, Started: !c.DryRun && p.FirstBlocker() == nil,
		NoLeader: d.peerHasNoLeader(p), SwitchPlan: *p,
	}, nil
}

// peerHasNoLeader returns adminapi.SwitchPlan.NoLeader. The peer is not reachable if it could not read its metadata.
func (d *Driver) peerHasNoLeader(p *api.SwitchPlan) bool {
	return !p.Reachable && d.cluster.link.State().Unhealthy
}

// ChangeWitness adds or removes the witness at both sites. It returns the request without the witness's code.
func (d *Driver) ChangeWitness(ctx context.Context, c *adminapi.WitnessChange) (*adminapi.WitnessChange, error) {
	sites, code := *d.meta.Table().Sites(), strings.TrimSpace(c.Code)
	c.Code = ""
	if c.Remove {
		c.Addr = sites.Witness
		return c, failover.RemoveWitness(ctx, d.cluster, c.OperatorConfirmed, c.DryRun)
	}
	if host, port, err := net.SplitHostPort(c.Addr); err != nil || host == "" || port == "" || code == "" {
		return nil, adminapi.Errorf(adminapi.CodeInvalidRequest, "give the witness's address as HOST:PORT, and the code from the file \"code\" in its "+
			"data directory")
	}
	w := failover.WitnessChange{Addr: c.Addr, ID: rand.Uint64() | 1}
	sites.Witness = c.Addr
	if sites.Linked() {
		var err error
		w.Key, _, err = d.cluster.witness.MaskCode(&sites, []byte(code))
		if err != nil {
			return nil, err
		}
	}
	return c, failover.AddWitness(ctx, d.cluster, w, c.DryRun)
}
