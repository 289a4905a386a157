// Package sites shows what two linked sites promise, with real processes in network namespaces that are joined by slow and lossy wires. It uses
// them as their users do: through the command line, the metrics and the SDK. Each test prints its figures beside their goals, and fails if one is
// missed.
//
// The tests run where those of package faults do, and need wirefilter and vde_plug as well. Each has a target in the Makefile, which gives it
// its full size.
package sites
