package pairing

import (
	"fmt"

	"github.com/opencmq/cmq/internal/api"
)

// A cluster that replaces a lost site must repeat none of that site's message ids. So the host checks the guest's site.number against
// the index blocks that its former peers have reached, and the guest takes over that list. See api.SiteOfNumber.

// reachedForGuest returns the index blocks that a joining cluster must record for this site and its former peers.
func (l *Linker) reachedForGuest(s api.Sites) map[api.SiteID]api.IndexBlock {
	s.RecordBlock(l.node.Site, api.BlockReached(l.sets.HighestIndex()))
	return s.ReachedBlocks
}

// checkSiteNumber returns an error, worded for the guest's operator, if a cluster with the guest's site.number cannot join this
// cluster.
func (l *Linker) checkSiteNumber(guest *joinRequest, s *api.Sites) error {
	name, number := l.node.SiteName, guest.Site.Number.Number(guest.FirstBlock)
	advice := "and no unused site number is left: move the messages to a new cluster"
	if unused := s.UnusedNumber(l.node.Site); unused != 0 {
		advice = fmt.Sprintf("so create this cluster again in empty data directories, with site.number: %d", unused)
	}
	switch {
	case number == l.node.SiteNumber():
		return refuse("both clusters have site.number %d, which cannot be changed, %s", number, advice)
	case guest.Site.Number == l.node.Site:
		return refuse("site.number %d would produce the same message ids as site.number %d of %s, %s", number, l.node.SiteNumber(), name, advice)
	case !s.Unused(guest.Site.Number, guest.FirstBlock):
		return refuse("with site.number %d this cluster could repeat message ids of a site that %s was linked with before, %s", number, name, advice)
	}
	return nil
}
