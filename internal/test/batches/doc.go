// Package batches tests service.HandleBatch on whole brokers, in virtual time. It has only tests.
//
//	go test ./internal/test/batches
//	go test ./internal/test/batches -run Mistakes -mistakes
package batches
