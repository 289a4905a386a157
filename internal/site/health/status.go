package health

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/internal/site/status"
)

// The status is needed most when something is down, so the timeouts are short. The timeout for the other site covers that of its
// sets plus the round trip.
const (
	setStatusTimeout  = time.Second
	siteStatusTimeout = 2 * time.Second
	// timePerUnit is added to a timeout for each placement unit and hop, because a report lists every unit.
	timePerUnit = 30 * time.Microsecond
)

// listingTime returns the time that is allowed for one hop of a list of all placement units.
func (m *Monitor) listingTime() time.Duration {
	table := m.meta.Table()
	return time.Duration(table.QueueCount()+table.TopicCount()) * timePerUnit
}

// Status returns the state of both sites, and with queues set also that of each queue and topic. It needs neither set 0 nor the other
// site, and never fails: the result says which sets or sites have not responded.
func (m *Monitor) Status(ctx context.Context, queues bool) *adminapi.SitesStatus {
	all := m.sitesStatus(ctx)
	if !queues {
		all.Queues = nil
	}
	return all
}

// sitesStatus queries the sets of both sites in parallel.
func (m *Monitor) sitesStatus(ctx context.Context) *adminapi.SitesStatus {
	soon, cancel := clock.WithTimeout(ctx, m.node.Clock, setStatusTimeout)
	defer cancel()
	_ = m.meta.Sync(soon) // if this fails, use the table at hand
	table := m.meta.Table()
	if !table.Sites().Linked() {
		here := adminapi.SiteStatus{Number: m.node.Site, Name: m.node.SiteName, OwnsMetadata: true, Answers: true}
		return &adminapi.SitesStatus{Sites: []adminapi.SiteStatus{here}, Troubles: []adminapi.SiteTrouble{}}
	}
	there := make(chan *status.Report, 1)
	go func() { there <- m.reportOfOtherSite(ctx, table.Sites().Other) }()
	here := m.siteReport(ctx)
	return status.Combine(table, here, <-there)
}

// onlySettings is the request of link.Status for a report that has only the settings.
const onlySettings = "settings"

// HandleStatus serves link.Status.
func (m *Monitor) HandleStatus(ctx context.Context, request []byte) ([]byte, error) {
	if string(request) == onlySettings {
		return api.Payload(status.Report{Settings: m.settings(ctx)}), nil
	}
	return api.Payload(m.siteReport(ctx)), nil
}

// SiteSettings returns the settings of this site's nodes.
func (m *Monitor) SiteSettings(ctx context.Context) drift.Site { return m.settings(ctx) }

// OtherSiteSettings returns the settings of the other site's nodes. The result is empty if the cluster is not linked. Otherwise it
// has the site's name, also after an error.
func (m *Monitor) OtherSiteSettings(ctx context.Context) (drift.Site, error) {
	sites := m.meta.Table().Sites()
	if !sites.Linked() {
		return drift.Site{}, nil
	}
	ctx, cancel := clock.WithTimeout(ctx, m.node.Clock, siteStatusTimeout)
	defer cancel()
	var report status.Report
	answer, err := m.link.Call(ctx, link.Status, []byte(onlySettings))
	if err == nil {
		report, err = api.ReadPayload[status.Report](answer)
	}
	report.Settings.Name = sites.Other.Name
	return report.Settings, err
}

func (m *Monitor) reportOfOtherSite(ctx context.Context, other api.Site) *status.Report {
	ctx, cancel := clock.WithTimeout(ctx, m.node.Clock, siteStatusTimeout+2*m.listingTime())
	defer cancel()
	var report status.Report
	answer, err := m.link.Call(ctx, link.Status, nil)
	if err == nil {
		report, err = api.ReadPayload[status.Report](answer)
	}
	switch {
	case errors.Is(err, api.ErrSiteDown):
		report = status.Report{Site: adminapi.SiteStatus{Why: "it cannot be reached"}}
	case err != nil && (ctx.Err() != nil || errors.Is(err, api.ErrUnknownOutcome)):
		report = status.Report{Site: adminapi.SiteStatus{Why: "timed out"}}
	case err != nil:
		report = status.Report{Site: adminapi.SiteStatus{Why: api.ErrorText(err)}}
	}
	report.Site.Number, report.Site.Name = other.Number, other.Name
	return &report
}

// siteReport asks the leaders of this site's sets about their placement units.
func (m *Monitor) siteReport(ctx context.Context) *status.Report {
	ctx, cancel := clock.WithTimeout(ctx, m.node.Clock, setStatusTimeout+m.listingTime())
	defer cancel()
	table := m.meta.Table()
	report := &status.Report{Switch: table.Sites().Switch, Site: adminapi.SiteStatus{Number: m.node.Site, Name: m.node.SiteName, Answers: true}}
	report.Site.Link, report.Site.Uncertain = m.Link(), int(m.report.UncertainCount())
	report.LedgerLacksRoom = m.report.LacksRoom()
	if table.Sites().MetadataOwner == m.node.Site {
		report.OwnerUnits = table.Units()
	}
	report.Site.Undone = m.meta.Table().UndoneChanges()
	var mu sync.Mutex
	var asked sync.WaitGroup
	asked.Go(func() { m.addSaturation(ctx, &report.Site.Link) })
	asked.Go(func() { report.Settings = m.settings(ctx) })
	for _, s := range table.Sets() {
		if s.ID == api.ControllerSet {
			continue
		}
		asked.Go(func() {
			units, err := m.sets.Mirrors(ctx, s.ID)
			mu.Lock()
			defer mu.Unlock()
			report.Units = append(report.Units, units...)
			if err != nil {
				report.Site.SilentSets = append(report.Site.SilentSets, s.ID)
			}
		})
	}
	asked.Wait()
	slices.Sort(report.Site.SilentSets)
	return report
}

// saturationTimeout is short, so that a silent node hardly delays the status.
const saturationTimeout = 300 * time.Millisecond

// addSaturation asks the nodes of this site whether the link is saturated. Only those that send data over it can tell.
func (m *Monitor) addSaturation(ctx context.Context, l *adminapi.LinkHealth) {
	ctx, cancel := clock.WithTimeout(ctx, m.node.Clock, saturationTimeout)
	defer cancel()
	for _, v := range m.lease.Views(ctx, false) {
		l.Saturated, l.Refusing = l.Saturated || v.Saturated, l.Refusing || v.Refusing
	}
}
