// Package storetest provides a conformance suite for implementations of [backup.Store], and an
// in-memory store for tests.
package storetest
