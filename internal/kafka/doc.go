// Package kafka implements the listener that serves the Kafka protocol on top of a Samsa client.
// Its public API, with the user documentation, is the package transport/kafka.
package kafka
