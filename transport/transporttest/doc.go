// Package transporttest provides utilities for testing implementations of [transport.Transport] and
// the programs that use them. [Run] is the conformance suite that every Transport must pass.
// [Faulty] wraps a Transport to drop, delay and duplicate messages.
package transporttest
