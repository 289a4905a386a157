package pairing

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/site/link"
)

// Two clusters are linked in three steps. The host is the cluster that has the data and invites, and the guest is the empty cluster
// that joins.
//
//   1. The host records an invitation, and the operator carries its code to the guest.
//   2. The guest asks whether it may join, and then records the host and a new secret.
//   3. The host records the guest and that secret.
//
// In this order the host is never linked with a cluster that does not know of it. The code, which people have seen, is useless
// afterwards. A guest that has not learned the outcome of step 3 repeats that step when it is given a code again.

const (
	// invitationLifetime is how long a code is valid.
	invitationLifetime = time.Hour
	// linkUpTimeout is how long a guest waits for the link to come up.
	linkUpTimeout = 3 * time.Second
)

// joinRequest is the guest's call of link.Joins.
type joinRequest struct {
	Site       api.Site     `json:"site"`
	Former     []api.SiteID `json:"former"`
	Invitation string       `json:"invitation"`       // the invitation's secret
	Secret     string       `json:"secret,omitempty"` // the pair's secret; empty: the guest only asks whether it may join

	Level      api.ClusterLevel `json:"level,omitempty"`
	FirstBlock api.IndexBlock   `json:"firstBlock,omitempty"`
	Index      uint64           `json:"index,omitempty"` // see local.Sets.HighestIndex

	IDSalts api.IDSalts  `json:"idSalts,omitempty"` // with Secret: the list that the guest has recorded for the pair
	Keyless []api.NodeID `json:"keyless,omitempty"` // see drift.Site.Keyless
}

// joinResponse is the host's response.
type joinResponse struct {
	Site       api.Site     `json:"site"`
	Former     []api.SiteID `json:"former"`
	OwnerSince api.SwitchID `json:"reign"`

	Reached map[api.SiteID]api.IndexBlock `json:"reached,omitempty"` // see reachedForGuest
	Level   api.ClusterLevel              `json:"level,omitempty"`

	LongNumbers bool        `json:"longNumbers,omitempty"` // see api.Sites.LongNumbers
	IDSalts     api.IDSalts `json:"idSalts,omitempty"`
}

// mayLink returns an error if this cluster cannot be linked with any other.
func (l *Linker) mayLink(ctx context.Context) error {
	if err := l.pair.recordLinkAddr(ctx); err != nil {
		return err
	}
	if len(l.pair.localSite(l.meta.Table()).Addrs) == 0 {
		return refuse("no node of this cluster listens for the other site: set site.addr on every node, such as 0.0.0.0:7674, and restart the nodes")
	}
	return nil
}

func linkedAlready(s *api.Sites) error {
	if s.Linked() {
		return refuse("this cluster is linked with %s already, and a cluster can have only one link; see: cmq site status", s.Other.Name)
	}
	return nil
}

// invite creates a code, which replaces any earlier code.
func (l *Linker) invite(ctx context.Context, c *adminapi.LinkChange, result *adminapi.Link) error {
	if err := l.mayLink(ctx); err != nil {
		return err
	}
	if err := linkedAlready(l.meta.Table().Sites()); err != nil || c.DryRun {
		return err
	}
	invitation, until := link.Invitation{Secret: link.NewSecret()}, l.node.Clock.Now().Add(invitationLifetime).Truncate(time.Second)
	err := l.meta.ChangeSites(ctx, "InviteSite", func(s *api.Sites) error {
		s.Secret, s.InvitedUntil = l.secrets.EncryptPairSecret(invitation.Secret), until.UnixMilli()
		return linkedAlready(s)
	})
	invitation.Site = l.pair.localSite(l.meta.Table())
	result.Code, result.Until, result.UnusedNumber = invitation.Code(), until, l.meta.Table().Sites().UnusedNumber(l.node.Site)
	return err
}

// HandleJoin serves link.Joins.
func (l *Linker) HandleJoin(ctx context.Context, payload []byte) ([]byte, error) {
	guest, err := api.ReadPayload[joinRequest](payload)
	if err != nil {
		return nil, err
	}
	if guest.Secret == "" {
		err = l.meta.Sync(ctx)
		if err == nil {
			err = l.checkJoin(&guest, l.meta.Table().Sites())
		}
		if err == nil && len(guest.Keyless) > 0 && l.pair.cfg.CollectSettings(ctx).Encrypts() {
			err = refuse("%s encrypts its files, but node %s of this cluster has reported no storage key; restart it with storage.key_file "+
				"or storage.key_command, or with storage.encryption: off to allow plaintext", l.node.SiteName, api.JoinIDs(guest.Keyless))
		}
	} else {
		err = l.meta.ChangeSites(ctx, "LinkSite", func(s *api.Sites) error {
			err := l.checkJoin(&guest, s)
			s.Other, s.Secret, s.InvitedUntil = guest.Site, l.secrets.EncryptPairSecret(guest.Secret), 0
			s.MetadataOwner, s.Former = l.node.Site, union(s.Former, guest.Former)
			s.PeerLevel = guest.Level
			s.IDSalts = guest.IDSalts
			s.RecordBlock(guest.Site.Number, api.BlockReached(guest.Index))
			return err
		})
	}
	table := l.meta.Table()
	sites := table.Sites()
	return api.Payload(joinResponse{
		Site: l.pair.localSite(table), Former: sites.Former, OwnerSince: sites.OwnerSince,
		Reached: l.reachedForGuest(*sites), Level: table.Level(), LongNumbers: sites.LongNumbers, IDSalts: sites.IDSalts,
	}), err
}

// checkJoin returns an error, worded for the guest's operator, if the guest may not join this cluster.
func (l *Linker) checkJoin(guest *joinRequest, s *api.Sites) error {
	secret, err := l.secrets.PairSecret(s)
	name, level, numberErr := l.node.SiteName, l.meta.Table().Level(), l.checkSiteNumber(guest, s)
	switch {
	case err != nil:
		return err
	case s.Linked() || secret != guest.Invitation:
		return notInvited(name)
	case l.node.Clock.Now().UnixMilli() > s.InvitedUntil:
		return refuse("the link code is more than an hour old; get a new code at %s with: cmq site link", name)
	case numberErr != nil:
		return numberErr
	case slices.Contains(guest.Former, l.node.Site):
		return refuse("this cluster was linked with a site that had site.number %d before, and cannot be linked again; "+
			"create it again in empty data directories", l.node.Site)
	case guest.Site.Name == name:
		return refuse("both clusters are called %s: give this cluster another site.name, and restart its nodes", name)
	case guest.Level < level: // the guest may be unable to read this cluster's queues
		return refuse("%s is at feature level %d, so the cluster that joins it needs that level too: install release %s or later on its nodes, "+
			"then run there: cmq cluster version --finalize", name, level, level.Release())
	}
	return nil
}

// notInvitedText follows the host's name in the refusal of a code. It is part of the protocol and must not change: all refusals of a
// join have the same error number, so the guest can recognize this one only by its text.
const notInvitedText = " does not know this code: it was used, or a newer one was made; get one there with: cmq site link"

func notInvited(host string) error { return api.ErrSite("%s"+notInvitedText, host) }

// isNotInvited reports whether err is the result of notInvited, at this site or at the host.
func isNotInvited(err error) bool {
	refusal, ok := errors.AsType[*api.Error](err)
	return ok && refusal.Is(api.ErrSite("")) && strings.HasSuffix(refusal.Text, notInvitedText)
}

func union(a, b []api.SiteID) []api.SiteID {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// joinSite links this cluster with the cluster that has created the code.
func (l *Linker) joinSite(ctx context.Context, c *adminapi.LinkChange, result *adminapi.Link) error {
	invitation, err := link.ReadCode(c.Code)
	if err != nil {
		return api.ErrSite("%v", err)
	}
	if result.Other != nil && result.Other.Cluster == invitation.Site.Cluster && l.link.Up() { // an earlier attempt has succeeded
		result.Reached = true
		return nil
	}
	if err := l.mayJoin(ctx, invitation); err != nil {
		return err
	}
	table := l.meta.Table()
	guest := joinRequest{Site: l.pair.localSite(table), Invitation: invitation.Secret, Level: table.Level(), FirstBlock: l.node.FirstBlock, Index: l.sets.HighestIndex()}
	if !table.Sites().Linked() { // otherwise an earlier attempt has added the former sites of the host, which may include the host's own SiteID
		guest.Former = table.Sites().Former
	}
	guest.Keyless = l.pair.cfg.CollectSettings(ctx).Keyless()
	host, err := l.sendJoin(ctx, invitation, &guest)
	if err == nil && host.Level < api.FloorLevel {
		err = refuse("this release needs feature level %d, but %s is at a lower level. At that site, %s",
			api.FloorLevel, host.Site.Name, api.AdviceBelowFloor)
	}
	result.Other = &host.Site
	if err != nil || c.DryRun {
		return err
	}
	before := *table.Sites()
	guest.Secret, err = l.recordHost(ctx, &host)
	if err != nil {
		return err
	}
	guest.IDSalts = l.saltsOfPair(&host)
	_, err = l.sendJoin(ctx, invitation, &guest)
	if refusesEveryRun(err) && !before.Linked() {
		return errors.Join(err, l.meta.ChangeSites(ctx, "UnlinkSite", func(s *api.Sites) error {
			s.Other, s.Secret, s.MetadataOwner, s.PeerLevel = api.Site{}, "", 0, 0
			s.Former, s.ReachedBlocks, s.IDSalts = before.Former, before.ReachedBlocks, before.IDSalts
			return nil
		}))
	}
	result.Reached = l.awaitLink(ctx)
	if err != nil && !result.Reached {
		return fmt.Errorf("%w; if cmq site status does not show the link up, run this command again", err)
	}
	return nil
}

// refusesEveryRun reports whether an error of sendJoin shows that the host has not recorded this cluster for any run of the command.
// A concurrent run may have used the code, or may reach the host although this run did not. The host is then linked with this cluster,
// which must keep the link.
func refusesEveryRun(err error) bool {
	return errors.Is(err, api.ErrSite("")) && !isNotInvited(err) && !errors.Is(err, link.ErrNotReached)
}

// hostNotReached is a refusal that also matches link.ErrNotReached.
type hostNotReached struct{ error }

func (e hostNotReached) Unwrap() []error { return []error{e.error, link.ErrNotReached} }

// mayJoin returns an error if this cluster cannot accept the invitation, as far as it can tell without the host.
func (l *Linker) mayJoin(ctx context.Context, invitation *link.Invitation) error {
	table := l.meta.Table()
	switch sites := table.Sites(); {
	case invitation.Site.Cluster == table.Cluster():
		return refuse("this cluster created the link code itself; run the command at the other cluster, with --admin and one of its admin addresses")
	case sites.Linked() && (sites.Other.Cluster != invitation.Site.Cluster || table.QueueCount()+table.TopicCount() > 0):
		return linkedAlready(sites)
	case table.QueueCount()+table.TopicCount() > 0:
		return refuse("this cluster has queues or topics, and only an empty cluster can join another. If %s is empty, "+
			"create the link code here and use it there. If neither cluster is empty, first move the queues of one into the other: "+
			"cmq export, cmq apply", invitation.Site.Name)
	}
	return l.mayLink(ctx)
}

// sendJoin calls the host. An *api.Error means that the host has certainly not recorded the guest.
func (l *Linker) sendJoin(ctx context.Context, invitation *link.Invitation, guest *joinRequest) (host joinResponse, err error) {
	answer, err := l.link.Join(ctx, invitation, api.Payload(guest))
	switch {
	case errors.Is(err, link.ErrNotInvited):
		return host, notInvited(invitation.Site.Name)
	case errors.Is(err, link.ErrNotReached):
		return host, hostNotReached{refuse("%s: %v; check that site.advertise of its nodes has addresses that this site can reach", invitation.Site.Name, err)}
	case err != nil:
		return host, err
	}
	return api.ReadPayload[joinResponse](answer)
}

// recordHost records the link, unless an earlier attempt has done so, and returns the pair's secret.
func (l *Linker) recordHost(ctx context.Context, host *joinResponse) (secret string, err error) {
	err = l.meta.ChangeSites(ctx, "LinkSite", func(s *api.Sites) (err error) {
		if s.Other.Cluster == host.Site.Cluster {
			s.IDSalts = l.saltsOfPair(host) // the host's list may have changed since the earlier attempt
			secret, err = l.secrets.PairSecret(s)
			return err
		}
		err, secret = linkedAlready(s), link.NewSecret()
		s.Other, s.Secret, s.InvitedUntil = host.Site, l.secrets.EncryptPairSecret(secret), 0
		s.MetadataOwner, s.OwnerSince, s.Former = host.Site.Number, host.OwnerSince, union(s.Former, host.Former)
		s.PeerLevel = host.Level
		s.LongNumbers, s.IDSalts = host.LongNumbers, l.saltsOfPair(host)
		s.ReachedBlocks = host.Reached
		return err
	})
	return secret, err
}

// saltsOfPair returns the host's salts with one for this cluster.
func (l *Linker) saltsOfPair(host *joinResponse) api.IDSalts {
	salt := api.NewIDSalt(l.meta.Table().Cluster())
	return host.IDSalts.With(api.IDRange{Salt: salt, Site: l.node.Site, Block: l.node.FirstBlock})
}

// awaitLink reports whether the link comes up within linkUpTimeout.
func (l *Linker) awaitLink(ctx context.Context) bool {
	ctx, cancel := clock.WithTimeout(ctx, l.node.Clock, linkUpTimeout)
	defer cancel()
	for !l.link.Up() && ctx.Err() == nil {
		clock.Wait(ctx, l.node.Clock, 10*time.Millisecond, nil)
	}
	return l.link.Up()
}
