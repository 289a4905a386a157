package frontend

import (
	"maps"
	"sync"
	"sync/atomic"
)

// RequestKind is what the requests of one counter have in common. No field may have a client's text: the number of kinds must be small.
type RequestKind struct {
	Protocol string
	Action   string // empty if the request was refused before its action was known, or has no valid action
	Code     int    // api.Error.Module; 0 if the request succeeded or the error has a Name
	Name     string // the error code of a protocol that names its errors
}

// RequestCounts counts the answered requests of all front ends. It is safe for concurrent use. The zero value is empty, and counting
// in a nil value does nothing.
type RequestCounts struct {
	mu       sync.Mutex                                     // serializes the addition of kinds
	counters atomic.Pointer[map[RequestKind]*atomic.Uint64] // the map is replaced, never modified
}

// Count counts one request.
func (c *RequestCounts) Count(kind RequestKind) {
	if c == nil {
		return
	}
	counter := c.load()[kind]
	if counter == nil {
		counter = c.addKind(kind)
	}
	counter.Add(1)
}

func (c *RequestCounts) load() map[RequestKind]*atomic.Uint64 {
	if counters := c.counters.Load(); counters != nil {
		return *counters
	}
	return nil
}

func (c *RequestCounts) addKind(kind RequestKind) *atomic.Uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	counters := map[RequestKind]*atomic.Uint64{kind: new(atomic.Uint64)}
	maps.Copy(counters, c.load()) // this keeps a counter that another goroutine has just added for the kind
	c.counters.Store(&counters)
	return counters[kind]
}

// All returns the counts since the start.
func (c *RequestCounts) All() map[RequestKind]uint64 {
	counts := map[RequestKind]uint64{}
	for kind, counter := range c.load() {
		counts[kind] = counter.Load()
	}
	return counts
}
