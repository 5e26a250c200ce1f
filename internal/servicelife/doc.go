// Package servicelife is a seeded model test of the life of a service that embeds Samsa. It uses
// only the public API and the files on fake disks, and runs for weeks of virtual time.
//
// A life is a random sequence of operations: traffic, idle periods, restarts and the work of an
// operator. Each operation acts on the cluster and updates a model of the records. The test then
// takes a snapshot of the cluster, and checks the invariants against the model.
//
//	go test ./internal/servicelife                                 # a short life of each profile
//	go test ./internal/servicelife -run Life -first=100 -seeds=12  # full lives
//	go test ./internal/servicelife -run Reverts -reverts           # each reverted fix is detected
//
// A seed fixes the operations but not the goroutine schedule, so a replay may need -count.
//
// To cover a new feature, add a row to operations, to invariants, or to both. Then add a row to
// reverts that shows that the test fails when the feature is broken.
package servicelife
