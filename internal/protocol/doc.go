// Package protocol declares the requests that a client can send to a broker. Each request is one
// [Method], which ties a frame kind to the codecs of its request and response. The client's router
// (internal/cluster), the broker's table (internal/broker) and the bridge to Apache Kafka
// (transport/kafka/remote) all use these values. The message types are defined in the packages
// that act on them, such as partition, group and offsets.
//
// To add a request:
//
//  1. Declare a Method in requests.go, with the next unused kind.
//  2. Add a row with its authorization policy and handler to the table in internal/broker.
//  3. Add a method to cluster.Router that sends it.
//
// A response that the ACLs deny carries the missing permission; see denial.go.
package protocol
