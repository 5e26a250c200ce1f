// Package requests tests the requests of clients against whole brokers, in virtual time. A file's prefix
// names its subject:
//
//   - histories: Topic.History and Producer.SendIfUnchanged.
//   - outages: under each kind of outage, the error of each public call that waits for the cluster names
//     the cause, and consumers log it.
//   - permissions: dialled clients of brokers that enforce ACLs.
//   - shared_requests: a producer whose batches share requests.
//   - updates: the metadata that dialled clients receive when a running cluster changes.
//
// With -mistakes, it plants the opposite of each rule of histories and shared requests, and must detect it.
//
// A new public call with a context needs a row in the tests of outages.
package requests
