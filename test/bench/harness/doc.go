// Package harness has the parts of the benchmarks that cmq bench does not need: asynchronous clients, and the
// summary of several runs.
package harness
