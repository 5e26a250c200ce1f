// Package batchformat tests package log against franz-go's implementation of Kafka's record batch
// format, in both directions.
package batchformat
