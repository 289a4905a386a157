// Package overload measures whole nodes behind full links, on virtual time: make soak NAME=overload.
//
// Each subtest is one row of a table, and fails if it misses a goal. Select rows by path, bandwidth and round trip:
//
//	go test -tags soak -v -run 'TestOverload/^forward/^2Mbit/150ms' ./test/scenarios/overload
//
// A row's processor time and memory grow with its bandwidth. CMQ_OVERLOAD_LOG=1 adds the nodes' logs.
package overload
