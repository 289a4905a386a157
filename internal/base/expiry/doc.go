// Package expiry has the arithmetic of request expiry, which keeps a request from taking effect after its sender has given it up:
// how long a request is valid (Validity), and what its expiry time is on the clock of another process (PeerClock).
// internal/route/DESIGN.md states the rule.
//
// The package reads no clock. All times are monotonic instants, see clock.Instant.
package expiry
