package sim

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// site is one cluster. Most seeds have only one.
type site struct {
	w          *world
	id         api.SiteID
	firstBlock api.IndexBlock // the block of raft indexes in which the logs of its sets start
	cluster    uint64         // its cluster id
	nodes      []*node
	metadata   *metadata
	relocator  *relocator // nil if nothing is relocated

	other         *site                // nil if the run has one site
	lost          bool                 // permanently, with its disks
	powerFaults   int                  // number of active faults that keep it without power
	witnessFaults int                  // number of active faults that keep it from reaching the witness
	witnessSlow   bool                 // the witness answers it late, and not at all after the other site's forced failover
	opened        map[api.QueueID]bool // queues and topics that its sets have opened

	// The remaining fields are used only in the operations workload.
	restored          *siteCopy     // the older copy from which it has started; nil if it was not restored
	raised            bool          // it was bootstrapped during the run, and its sets have reached their feature level
	failoverConfirmed bool          // its forced failover has the operator's confirmation, and the other site has not acknowledged it
	unlinkConfirmed   bool          // an operator has confirmed to "cmq site unlink" that the other site is stopped
	peerReportEmptyAt time.Duration // it has unlinked, and up to this time the other site had no uncertain messages
	lastExport        time.Duration // when the operator last exported its whole report

	nextNearlyFull time.Duration // maybeNearlyFill does nothing before this time
}

// addSite creates one of the clusters with which a run starts.
func (w *world) addSite() *site {
	number := 1 + len(w.sites)
	if number > 1 && w.knobs.operations {
		number = w.knobs.secondSite
	}
	s := w.newSite(number)
	w.sites = append(w.sites, s)
	return s
}

// newSite creates a cluster with the given site.number. Its nodes get the next free ids.
func (w *world) newSite(number int) *site {
	s := &site{w: w, cluster: cluster + uint64(len(w.allSites)), opened: map[api.QueueID]bool{}}
	s.id, s.firstBlock = api.SiteOfNumber(number)
	for range w.cfg.Nodes {
		n := newNode(s, api.NodeID(1+len(w.nodes)))
		s.nodes, w.nodes = append(s.nodes, n), append(w.nodes, n)
	}
	w.allSites = append(w.allSites, s)
	s.metadata = newMetadata(s)
	for _, id := range s.firstSets() {
		w.memberships[id] = &membership{}
	}
	return s
}

// asOther returns the record that the other site keeps of this site.
func (s *site) asOther() api.Site {
	return api.Site{Number: s.id, Name: sprint("site ", s.id), Cluster: s.cluster}
}

func (s *site) relocates() bool { return !s.lost && len(s.metadata.table().Relocations()) > 0 }

// survivingSite returns a site that is not lost.
func (w *world) survivingSite() *site {
	if w.home().lost {
		return w.home().other
	}
	return w.home()
}

// home returns the site at which the queues start.
func (w *world) home() *site { return w.sites[0] }

// siteOf returns the site that has a set, or that had it last.
func (w *world) siteOf(id api.SetID) *site {
	for _, s := range slices.Backward(w.allSites) {
		if s.id == id.Site() {
			return s
		}
	}
	panic(sprint("BUG: no site has set ", id))
}

// stream returns a random stream that is specific to the site.
func (s *site) stream(name string) stream {
	if s.id != api.FirstSite {
		name = sprint(name, " at site ", s.id)
	}
	return newStream(s.w.cfg.Seed, name)
}

// nodeIDs returns the ids of the site's nodes.
func (s *site) nodeIDs() []api.NodeID {
	ids := make([]api.NodeID, len(s.nodes))
	for i, n := range s.nodes {
		ids[i] = n.id
	}
	return ids
}

// firstSets returns the data sets with which the site starts.
func (s *site) firstSets() []api.SetID {
	first, _ := s.id.SetRange()
	count := s.w.knobs.sets
	if s.id != api.FirstSite {
		count = s.w.knobs.secondSiteSets
	}
	ids := make([]api.SetID, count)
	for i := range ids {
		ids[i] = first + api.SetID(i)
	}
	return ids
}

// setIDs returns the site's current data sets.
func (s *site) setIDs() []api.SetID {
	if s.w.placement == nil {
		return s.firstSets()
	}
	return s.metadata.table().DataSets()
}

// setIDs returns the current data sets of all sites that are not lost.
func (w *world) setIDs() (ids []api.SetID) {
	for _, s := range w.sites {
		if !s.lost {
			ids = append(ids, s.setIDs()...)
		}
	}
	return ids
}
