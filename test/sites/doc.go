// Package sites shows what two linked sites promise, with real processes in network namespaces that are joined by slow and lossy wires. It uses
// them as their users do: through the command line, the metrics and the SDK. Each test prints its figures beside their goals, and fails if one is
// missed.
//
// The tests have the build tag faults. They need what the tests of package faults need, and wirefilter and vde_plug as well. make soak runs
// them at their full size.
package sites
