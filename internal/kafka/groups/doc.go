// Package groups serves Kafka's consumer group protocols on top of Samsa's group coordinator.
//
// A Kafka client never talks to that coordinator directly. A proxy in the listener joins the Samsa
// group on its behalf, sends its own heartbeats, and commits offsets for it. A client takes one of
// three paths:
//
//  1. Consumer protocol (KIP-848; consumer_protocol.go). Each client has a memberProxy, and the
//     coordinator assigns the partitions. The two protocols are alike, so the proxy mostly relays.
//  2. Classic protocol with an assignor that the coordinator has (classic_protocol.go). Each client
//     again has a memberProxy, and the coordinator assigns. The listener emulates JoinGroup and
//     SyncGroup as if some other client were the group leader.
//  3. Classic protocol with client-side assignment, for Kafka Connect, Kafka Streams and custom
//     assignors (classic_group.go). The listener at the coordinator runs Kafka's rebalance protocol
//     in memory, and one groupProxy represents all clients as a single member of the Samsa group.
//     This package calls such a group client-assigned.
//
// Clients on the first two paths can share a group with each other and with Samsa's own consumers. A
// client-assigned group cannot be shared.
//
// Results of type int16 are Kafka error codes from package errcode, where 0 means success.
package groups
