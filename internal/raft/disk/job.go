// Package disk has what the Raft driver (package set) and the maintenance of its files (package maintain) share about
// the local disk: jobs that block on it, how full and how busy it is, and which of its errors are temporary. It does no
// I/O itself.
package disk

import "github.com/opencmq/cmq/internal/base/clock"

// Job is work that blocks on the disk. Any goroutine may call Run. The job must then be passed to the replica's loop,
// which calls Finish.
//
// Write jobs must run one at a time, in order. The same holds for Maintenance jobs, which run concurrently with Write
// jobs. Reader and Scrub jobs may run at any time.
type Job struct {
	Class Class
	Bytes int // approximate amount written or read
	Work  func() error
	Done  func(now clock.Reading, err error) // gets the result of Work
	err   error
}

// Class tells which goroutine should run a job.
type Class uint8

// The classes of jobs.
const (
	Write       Class = iota // changes the store
	Reader                   // reads from the store
	Maintenance              // writes a snapshot and compacts files; long and throttled
	Scrub                    // reads all files slowly; at most one runs at a time
)

// Run does the work.
func (j *Job) Run() { j.err = j.Work() }

// Finish processes the result of Run.
func (j *Job) Finish(now clock.Reading) { j.Done(now, j.err) }
