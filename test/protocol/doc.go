// Package protocol tests the CMQ, SQS and SNS protocols against the real server. It has no code outside its tests, which only send requests
// and advance the clock.
//
// Each test runs on the in-memory server of package cmqtest. At the large size, it also runs on one node and on three nodes
// with real disks:
//
//	CMQ_TEST_SIZE=large go test ./test/protocol
//
// With CMQ_TEST_DEPLOYMENTS=all, it also runs on two sites and with split queues; see differences_test.go.
//
// The tests that need access to the internals of a front end are in the package of that front end.
package protocol
