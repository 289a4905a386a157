package client

import (
	"context"
	"net/url"
	"slices"
	"time"
)

// learnEvery is how often a client in use asks which nodes the service has. One that lives shorter never does.
const learnEvery = time.Minute

// maybeLearn asks in the background if it is time.
func (s *endpoints) maybeLearn() {
	now, last := int64(time.Since(s.born)), s.learned.Load()
	if now-last < int64(learnEvery) || !s.learned.CompareAndSwap(last, now) {
		return
	}
	s.c.background.run(context.Background(), s.learn)
}

// learn asks the service for the addresses of its nodes, so that the client goes on when all those it was given are gone. Only those that
// can be reached from here count, and they are tried after the given ones: behind a balancer none can, and the balancer stays in use.
func (s *endpoints) learn(ctx context.Context) {
	named, err := s.named(ctx, s.now().endpoint)
	if err != nil {
		s.c.log.Debug("the service does not name its nodes", "error", err) // release 0.1.0 cannot
		return
	}
	old, list := *s.list.Load(), slices.Clone(s.given)
	for _, site := range [][]string{named.HTTP, named.OtherHTTP} {
		for _, host := range site {
			same := func(e *endpoint) bool { return e.Host == host }
			if slices.ContainsFunc(list, same) {
				continue
			}
			if i := slices.IndexFunc(old, same); i >= 0 {
				list = append(list, old[i])
			} else if e := s.given[0].at(host); e != nil && s.belongs(ctx, e, site) {
				list = append(list, e)
			}
		}
	}
	s.list.Store(&list)
}

// namedEndpoints are those of the site that answers, and of the other one.
type namedEndpoints struct {
	HTTP      []string `json:"http"`
	OtherHTTP []string `json:"otherSiteHttp"`
}

// named gives the addresses that an endpoint says the service has.
func (s *endpoints) named(ctx context.Context, e *endpoint) (out namedEndpoints, err error) {
	err = s.c.ask(ctx, e, "ListEndpoint", nil, 0, into(&out))
	return out, err
}

// belongs reports whether there is a node of the same service: what is private there may be another machine here.
func (s *endpoints) belongs(ctx context.Context, e *endpoint, named []string) bool {
	ctx, cancel := context.WithTimeout(ctx, proofWithin)
	defer cancel()
	same, err := s.named(ctx, e)
	return err == nil && slices.Equal(same.HTTP, named)
}

// at is the same service at another host; nil: that is no address.
func (e *endpoint) at(host string) *endpoint {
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
