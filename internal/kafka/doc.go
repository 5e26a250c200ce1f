// Package kafka implements the listener that serves the Kafka protocol on top of a Samsa client.
// Its public API, with the user documentation and the black-box tests, is package transport/kafka.
//
// A [Listener] runs one goroutine per connection. That goroutine reads a request within the memory
// budget (conn.go, memory_budget.go), looks up its handler in the table in api.go, and writes the
// response. Each handler is in a file api_<request>.go, checks the client's permissions, and calls
// the cluster through the client's router. Handlers and their helpers report failures as Kafka error
// codes, of type int16, where 0 means success.
//
// Produce and Fetch have fast paths. A Produce request is read into a pooled buffer (buffer_pool.go),
// and waits for its acknowledgements while the connection goes on (produce_pipeline.go). A Fetch
// response is written without copying its records (fetch_encode.go, response.go).
//
// The requests of transactions share transactions.go. Those of share groups are forwarded to the group's
// coordinator by share_group.go and share_exchange.go; the listener keeps only their sessions (share_session.go).
//
// Package groups implements the consumer group protocols, package sasl the authentication
// mechanisms, and package errcode the error codes.
//
// topic_config.go and package topicconfig map Kafka's topic configs to a topic's settings.
// fetch_empty_batches.go hides batches without records, on which some clients stall.
package kafka
