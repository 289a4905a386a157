// Package health has the node-wide conditions behind /livez and /readyz, and formats their responses. Components record conditions in
// a State. Package node combines the State with the checks of its components into a list of Checks.
package health

import "sync/atomic"

// State holds the node-wide conditions that /livez and /readyz report. It is safe for concurrent use.
type State struct {
	Draining Condition[bool]   // the node is stopping
	Failed   Condition[error]  // an error after which the node cannot continue
	Waiting  Condition[string] // why the node is still waiting for a cluster
	Excluded Condition[string] // why the node is excluded from its cluster, by removal or recovery
}

// Condition is one value of a State. The zero value of T means that the condition does not apply.
type Condition[T any] struct{ value atomic.Pointer[T] }

// Set replaces the value.
func (c *Condition[T]) Set(value T) { c.value.Store(&value) }

// Get returns the value.
func (c *Condition[T]) Get() (value T) {
	if p := c.value.Load(); p != nil {
		value = *p
	}
	return value
}
