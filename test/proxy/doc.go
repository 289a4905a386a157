// Package proxy takes the HAProxy and nginx recipes out of the manual and runs them with the real programs, in front of a cmq process. It has no
// code outside its tests, which need Linux, both programs and the build tag integration, but not root:
//
//	go test -tags integration ./test/proxy
//
// The tests change only addresses and file names in a recipe. All three nodes of a recipe are the same process, or
// fakes that show which requests a proxy repeats. test/faults runs the recipes against nodes that fail.
package proxy
