// Package overload floods nodes whose memory the kernel limits. It has only tests, which need root and run in the
// release check: make soak NAME=overload-memory.
package overload
