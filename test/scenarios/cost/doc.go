// Package cost measures the allocations and wake-ups of whole nodes that are idle or have many queues.
// Allocations are counted for the whole process, so a test that measures them must not run in parallel with another.
package cost
