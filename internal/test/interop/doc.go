// Package interop is the root of a test-only module that checks Samsa against other software:
// Kafka clients, an independent batch decoder, a linearizability checker and a browser. It is a
// separate module to keep those dependencies out of applications. Run go test from this directory
// or below, because ./... in the repository root does not include it.
package interop
