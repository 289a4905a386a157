// Package cost measures the allocations and wake-ups of whole nodes that are idle, have many queues, or
// handle a large backlog in an incident.
// Allocations are counted for the whole process, so a test that measures them must not run in parallel with another.
// A count that includes periodic jobs is a goal, which only make soak NAME=cost-bench enforces.
package cost
