// Package transactor is the client side of a transaction. A [Transactor] ties a producer, and
// optionally a consumer's offsets, to the coordinator of a transactional ID. It speaks the protocol
// of package txn with a new epoch for each transaction.
package transactor
