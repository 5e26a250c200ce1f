// Package kafkaclients tests the Kafka listener with widely used clients and tools.
package kafkaclients
