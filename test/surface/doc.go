// Package surface lists the interfaces that programs use, so that none changes by accident. Each text file in this
// directory, client/api.txt and cmqtest/api.txt have one line for each thing that programs may rely on today, such as
// a method of the SDK, a flag or a field of a response. docs/compatibility.md states the promise.
//
// A test fails when a list differs from the code. This command rewrites the lists:
//
//	go test -tags integration ./test/surface ./internal/cli -p 1 -run Surface -update
//
// A line that the last release had may go only with an upgrade step. TestRemovedLinesHaveUpgradeSteps looks for the
// removed name in the section "Unreleased" of the changelog.
//
// aws.txt has SQS, SNS and STS. Its actions, fields and errors come from the code, and its attributes from a running server. http-code.txt has the
// parts of CMQ's protocol that the sample requests of http.txt cannot show.
//
// The test of cli.txt and cli-json.txt is in internal/cli, because it needs the tree of commands.
package surface
