// Package classic (engine internals) implements Kafka's classic group protocol, in which a client assigns.
//
// A rebalance has two phases. In the first, all members send Join, and the responses start a new
// generation and name a leader. In the second, all members send Sync, and the leader's request
// carries everyone's assignment. A member learns from its next Heartbeat that it must rejoin.
//
// [Group] is the state machine, with the rules of Kafka's coordinator. It does no I/O and reads no
// clock. The coordinator of package group runs it and stores its state. The Kafka listener converts
// its clients' requests to [Request] and forwards them there, so it keeps no state of its own.
//
// Protocol metadata and assignments are opaque here. If the clients are consumers, the listener
// adds their decoded form, from which the coordinator knows the owner of each partition.
package classic
