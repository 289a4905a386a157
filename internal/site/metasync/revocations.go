package metasync

import (
	"context"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/globalmeta"
	"github.com/opencmq/cmq/internal/site/link"
)

// revocationsRequest is the part of a Request by which the sites merge their revocations.
type revocationsRequest struct {
	Sum     uint64           // checksum of the requester's records; if the responder's is equal, it returns no records
	Records meta.Revocations `json:",omitempty"` // records that the responder is missing
}

// exchangeRevocations returns nil when each site has all revocations that the other site had before the call.
func (s *Syncer) exchangeRevocations(ctx context.Context) error {
	own := s.meta.Table()
	a, err := link.CallJSON[Response](ctx, s.link, link.Metadata, &Request{Merge: &revocationsRequest{Sum: own.RevocationSum()}})
	switch {
	case err != nil:
		return err
	case a.RevocationSum == nil:
		return api.ErrUpgradePending
	}
	if err := s.MergeRevocations(ctx, a.Revocations); err != nil || *a.RevocationSum == own.RevocationSum() {
		return err
	}
	if missing := a.Revocations.Missing(own.Revocations()); len(missing) > 0 {
		_, err = link.CallJSON[Response](ctx, s.link, link.Metadata, &Request{Merge: &revocationsRequest{s.meta.Table().RevocationSum(), missing}})
	}
	return err
}

func (s *Syncer) handleRevocationsRequest(ctx context.Context, q *revocationsRequest) (*Response, error) {
	if err := s.meta.Sync(ctx); err != nil {
		return nil, err
	}
	if err := s.MergeRevocations(ctx, q.Records); err != nil {
		return nil, err
	}
	table := s.meta.Table()
	a := &Response{RevocationSum: globalmeta.RevocationSum(table)}
	if table.RevocationSum() != q.Sum {
		a.Revocations = table.Revocations()
	}
	return a, nil
}

// MergeRevocations commits the records of the other site that this site does not have yet.
func (s *Syncer) MergeRevocations(ctx context.Context, records meta.Revocations) error {
	table := s.meta.Table()
	for _, c := range globalmeta.Merges(table, records) {
		if _, err := s.meta.Commit(ctx, c); err != nil {
			return err
		}
		s.meta.RequestHistoryAdvance()
	}
	return nil
}

// ShareRevocation implements controller.OtherSite.
func (s *Syncer) ShareRevocation(ctx context.Context) {
	if sites := s.meta.Table().Sites(); s.meta.WentBack(sites) {
		adminapi.Warn(ctx, fmt.Sprintf("the revocation applies only at %s, which has outdated data and replicates nothing to %s; run the same command there",
			s.node.SiteName, sites.Other.Name))
		return
	}
	s.meta.RequestHistoryAdvance()
	call, cancel := clock.WithTimeout(ctx, s.node.Clock, 2*propagateTimeout)
	defer cancel()
	if s.exchangeRevocations(call) != nil {
		adminapi.Warn(ctx, fmt.Sprintf("the revocation applies at %[1]s, but %[2]s does not have it yet. It is sent when the link is back, "+
			"and no failover undoes it. If %[2]s is running, or the link may never return, "+
			"run the same command at %[2]s", s.node.SiteName, s.meta.Table().Sites().Other.Name))
	}
}

// enforceTimeout is how long the other site may take to enforce a revocation. It is enough for the lease of a node that
// has just been cut off, and for finding that a set is out of reach.
const enforceTimeout = 5 * time.Second

// Enforce implements controller.OtherSite.
func (s *Syncer) Enforce(ctx context.Context) error {
	sites := s.meta.Table().Sites()
	if !s.link.Up() || sites.Paused || s.meta.WentBack(sites) {
		return nil // ShareRevocation or Await has issued the warning
	}
	ask := func(q *Request, limit time.Duration) (*Response, error) {
		call, cancel := clock.WithTimeout(ctx, s.node.Clock, limit)
		defer cancel()
		return link.CallJSON[Response](call, s.link, link.Metadata, q)
	}
	a, err := ask(&Request{NoWait: true}, propagateTimeout) // a link that has just failed must not cost the long wait
	if err == nil {
		a, err = ask(&Request{NoWait: true, Enforce: true}, enforceTimeout+propagateTimeout)
	}
	if err != nil {
		adminapi.Warn(ctx, fmt.Sprintf("%s has not confirmed that all its nodes enforce the change; see: cmq site status", sites.Other.Name))
	} else if a.NotEnforced != "" {
		return fmt.Errorf("at %s, %s", sites.Other.Name, a.NotEnforced)
	}
	return nil
}

func (s *Syncer) handleEnforceRequest(ctx context.Context) *Response {
	ctx, cancel := clock.WithTimeout(ctx, s.node.Clock, enforceTimeout)
	defer cancel()
	if err := s.meta.Enforce(ctx); err != nil {
		return &Response{NotEnforced: err.Error()}
	}
	return &Response{}
}
