// Package surface checks that programs written for a release keep working. Each text file in this directory, client/api.txt and
// cmqtest/api.txt have one line for each thing that programs may rely on, such as a method of the SDK, a flag or a field of a response, under
// the release that added it.
//
// docs/compatibility.md states the promise. A test fails when a released line is no longer true, and when something new has no line.
// The only exception that exceptions.go admits is a default limit that was raised.
//
//	go test -tags integration ./test/surface ./internal/cli -p 1 -run 'Surface' -update
//
// rewrites the lines under "Unreleased" and never changes those of a release. To make a release, rename that heading in each file.
//
// aws.txt has SQS, SNS and STS. Its actions, fields and errors come from the code, and its attributes from a running server. http-code.txt has the
// parts of CMQ's protocol that the sample requests of http.txt cannot show.
//
// The test of cli.txt and cli-json.txt is in internal/cli, because it needs the tree of commands.
package surface
