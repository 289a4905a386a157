package frontend

import (
	"sync"
	"sync/atomic"
)

// Memory limits the memory of the requests in progress. Its last quarter is kept for accounts that use little, so that one account's
// requests do not make those of others fail. It is safe for concurrent use.
type Memory struct {
	limit    int64
	used     atomic.Int64
	accounts sync.Map // account number → *AccountMemory
}

// NewMemory returns a Memory of limit bytes.
func NewMemory(limit int64) *Memory { return &Memory{limit: limit} }

func (m *Memory) reserveUpTo(bytes, limit int64) bool {
	if m.used.Add(bytes) > limit && bytes > 0 {
		m.used.Add(-bytes)
		return false
	}
	return true
}

// Reserved returns the number of reserved bytes.
func (m *Memory) Reserved() int64 { return m.used.Load() }

// Of returns an account's part of the memory.
func (m *Memory) Of(account string) *AccountMemory {
	a, found := m.accounts.Load(account)
	if !found {
		a, _ = m.accounts.LoadOrStore(account, &AccountMemory{all: m})
	}
	return a.(*AccountMemory)
}

// AccountMemory is the part of a Memory that one account uses.
type AccountMemory struct {
	all  *Memory
	used atomic.Int64
}

// Reserve reserves memory for a request, or frees it if bytes is negative. It reports false if there is no room.
func (a *AccountMemory) Reserve(bytes int64) bool {
	limit := a.all.limit
	if a.used.Load() > limit/8 {
		limit -= limit / 4
	}
	if !a.all.reserveUpTo(bytes, limit) {
		return false
	}
	a.used.Add(bytes)
	return true
}
