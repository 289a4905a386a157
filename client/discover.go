package client

import (
	"context"
	"net/url"
	"slices"
	"time"
)

// discoveryInterval is how often an active client asks the service for its nodes. A client that lives for a shorter time never asks.
const discoveryInterval = time.Minute

// maybeDiscover runs discover in the background if discoveryInterval has passed.
func (s *endpoints) maybeDiscover() {
	now, last := int64(time.Since(s.created)), s.discoveredAt.Load()
	if now-last < int64(discoveryInterval) || !s.discoveredAt.CompareAndSwap(last, now) {
		return
	}
	s.c.background.run(context.Background(), s.discover)
}

// discover asks the service for the addresses of its nodes, so that the client keeps working when all configured endpoints are gone.
// It adds only addresses that are reachable from here, after the configured ones. Behind a load balancer no node is reachable, so
// the balancer stays in use.
func (s *endpoints) discover(ctx context.Context) {
	named, err := s.listEndpoints(ctx, s.inUse().endpoint)
	if err != nil {
		// Other services do not have this action.
		s.c.log.Debug("the service did not return its list of nodes", "error", err)
		return
	}
	old, list := *s.list.Load(), slices.Clone(s.configured)
	for _, site := range [][]string{named.HTTP, named.OtherHTTP} {
		for _, host := range site {
			same := func(e *endpoint) bool { return e.Host == host }
			if slices.ContainsFunc(list, same) {
				continue
			}
			if i := slices.IndexFunc(old, same); i >= 0 {
				list = append(list, old[i])
			} else if e := s.configured[0].withHost(host); e != nil && s.isSameService(ctx, e, site) {
				list = append(list, e)
			}
		}
	}
	s.list.Store(&list)
}

// endpointList is the response to ListEndpoint: the addresses of the answering site and of the other site.
type endpointList struct {
	HTTP      []string `json:"http"`
	OtherHTTP []string `json:"otherSiteHttp"`
}

// listEndpoints asks an endpoint for the addresses of the service.
func (s *endpoints) listEndpoints(ctx context.Context, e *endpoint) (out endpointList, err error) {
	err = s.c.roundTrip(ctx, e, "ListEndpoint", nil, 0, decodeInto(&out))
	return out, err
}

// isSameService reports whether e is a node of the same service, by comparing its list of addresses with named. A private address in
// the service's network may belong to an unrelated machine in the client's network.
func (s *endpoints) isSameService(ctx context.Context, e *endpoint, named []string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	same, err := s.listEndpoints(ctx, e)
	return err == nil && slices.Equal(same.HTTP, named)
}

// withHost returns a copy of the endpoint with another host, or nil if that is not a valid address.
func (e *endpoint) withHost(host string) *endpoint {
	u, err := url.Parse(e.URL)
	if err != nil {
		return nil
	}
	u.Host = host
	a, err := parseEndpoint(u.String())
	if err != nil {
		return nil
	}
	return newEndpoint(a)
}
