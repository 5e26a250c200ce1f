// Package kafkaclients tests the Kafka listener with widely used clients and tools.
//
// The Python, Node.js and Java clients are downloaded on first use, with pip, npm and Maven. A test
// is skipped if its client is unavailable, except that the Python clients are required if CI=true.
package kafkaclients
