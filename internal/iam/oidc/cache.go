package oidc

import (
	"context"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
)

const (
	// fetchInterval is the minimum time between two fetches of a document. Anyone can send a token with an unknown key id.
	fetchInterval = 5 * time.Second
	// freshFor is how long a node goes on accepting a key that the issuer has withdrawn.
	freshFor = 5 * time.Minute
	// usableFor replaces freshFor while the issuer is unavailable.
	usableFor = 24 * time.Hour
)

// cache holds a document of an issuer, and fetches it when a request needs it. Requests share one fetch.
type cache[T any] struct {
	clock clock.Clock
	fetch func(context.Context) (T, error)

	mu       sync.Mutex
	value    *T            // nil until a fetch has succeeded
	fetched  time.Duration // when value was fetched, in monotonic time
	err      error         // of the last fetch
	next     time.Duration // no fetch starts before this time
	fetching chan struct{} // closed when the running fetch ends; nil if none runs
}

func newCache[T any](c clock.Clock, fetch func(context.Context) (T, error)) *cache[T] {
	return &cache[T]{clock: c, fetch: fetch}
}

// get returns the document and the error of the last fetch. The document is nil only with an error. get first fetches it, or waits for
// the running fetch, if it is not fresh or refresh is set, unless the last fetch is too recent.
func (c *cache[T]) get(ctx context.Context, refresh bool) (*T, error) {
	done, starts := c.beginFetch(refresh)
	if starts {
		c.endFetch(c.fetch(context.WithoutCancel(ctx))) // other requests wait for the result
	} else if done != nil {
		select {
		case <-done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil && c.olderThanLocked(usableFor) {
		return nil, c.err
	}
	return c.value, c.err
}

// reload fetches the document in the background. Requests neither wait for it nor share its failure.
func (c *cache[T]) reload(ctx context.Context) (T, error) {
	began := c.clock.Mono()
	value, err := c.fetch(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil && c.fetched <= began { // otherwise a request may have got a newer document
		c.value, c.fetched, c.err = &value, began, nil
	}
	return value, err
}

// failing reports whether the last fetch for a request has failed.
func (c *cache[T]) failing() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err != nil
}

func (c *cache[T]) olderThanLocked(age time.Duration) bool {
	return c.value == nil || c.clock.Mono()-c.fetched > age
}

// beginFetch returns the channel of a fetch to wait for, or reports that the caller must fetch, or does neither.
func (c *cache[T]) beginFetch(refresh bool) (done <-chan struct{}, starts bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !refresh && !c.olderThanLocked(freshFor), c.clock.Mono() < c.next:
		return nil, false
	case c.fetching == nil:
		c.fetching = make(chan struct{})
		return nil, true
	case !refresh && c.err != nil && !c.olderThanLocked(usableFor): // an outage delays only the request that fetches
		return nil, false
	}
	return c.fetching, false
}

func (c *cache[T]) endFetch(value T, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.clock.Mono()
	c.err, c.next = err, now+fetchInterval
	if err == nil {
		c.value, c.fetched = &value, now
	}
	close(c.fetching)
	c.fetching = nil
}
