// Package interop is the root of a test-only module that checks Samsa against other software:
// Kafka clients, an independent batch decoder, a linearizability checker and a browser. It is a
// separate module to keep those dependencies out of applications.
package interop
