// Package demo is the example shop of cmq dev --demo. Create makes its queues and topics, and Run keeps messages flowing through them. The
// package uses only the public SDK, like any application.
package demo
