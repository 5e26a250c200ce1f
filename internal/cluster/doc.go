// Package cluster is the client side of Samsa's protocol. It routes each request to the broker that
// can serve it: the leader of a partition, the coordinator of a group, or the controller.
//
// A [Router] looks that broker up in the client's [View] of the metadata. It waits while the view
// names no such broker, and cancels a call when newer metadata names a different one. It implements
// the Cluster interfaces of the producer and the consumer.
//
// Other requests belong to a small client for each subject, such as [TopicAdmin], [GroupClient] and
// [TransactionClient]. The router's methods in clients.go return them.
//
// The requests are declared in internal/protocol and served by internal/broker.
//
// # Source files
//
//   - Sending batches: produce.go
//   - Retries of requests to a coordinator: retry.go
//   - Why a call has given up, or consumers are stalled: outage.go, and peer_monitor.go with the failure detectors
//   - Topics that ACLs hide: hidden_topics.go
//   - Subscriptions to a pattern: pattern.go
//   - The owners of generated transactional IDs: generated_ids.go
//   - Restoring topics: restore.go
//   - Lag and counts across the gap of a restore: gaps.go
package cluster
