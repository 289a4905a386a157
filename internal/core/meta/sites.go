package meta

import (
	"encoding/json"

	"github.com/opencmq/cmq/internal/cmq"
)

// PutSites replaces what is known about the link, if that still has the revision of Sites. Otherwise it is refused with cmq.ErrSitesChanged.
type PutSites struct {
	Sites  cmq.Sites
	Action string // for the audit; empty: it is what the cluster notes for itself
}

func (c *PutSites) kind() kind { return kindPutSites }

func (c *PutSites) fields(f *form) {
	sites(f, &c.Sites)
	text(f, &c.Action)
}

func sites(f *form, s *cmq.Sites) {
	var data []byte
	if f.Writes {
		data = cmq.Payload(s)
	}
	if f.Bytes(&data); f.reads() && json.Unmarshal(data, s) != nil {
		f.fail("sites")
	}
}

func (s *State) putSites(c *PutSites) Result {
	switch {
	case s.level < cmq.HasSites:
		return Result{Err: cmq.ErrNotYet}
	case c.Sites.Revision != s.sites.Revision:
		return Result{Err: cmq.ErrSitesChanged}
	}
	s.sites = c.Sites
	s.sites.Revision++
	s.changed()
	return Result{}
}

// Sites is what is known about the link.
func (t *Table) Sites() *cmq.Sites { return &t.sites }

// Site is the number of this cluster, which its sets tell.
func (t *tables) Site() cmq.SiteID {
	last, _, _ := t.sets.Max()
	return last.Site()
}
