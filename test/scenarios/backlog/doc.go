// Package backlog tests that the backlog of one queue can use the disks of the whole cluster.
package backlog
