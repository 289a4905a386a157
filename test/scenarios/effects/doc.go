// Package effects checks that no request reports "no effect" after it has made a change.
//
// Each operation of the CMQ, SQS, SNS and admin APIs has a row. The test runs the row on whole nodes once for each of its
// calls to a replica set and each kind of fault. Whenever the client is told that the request had no effect, the
// metadata, the messages and the jobs must be as before. For operations on whole sites and nodes, go test takes a
// sample of the faults, and `make soak NAME=large` takes all.
package effects
