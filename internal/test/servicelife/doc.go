// Package servicelife is a seeded, model-based test of a long-running service that embeds Samsa. It
// simulates weeks of virtual time, and observes the cluster only through the public API and the
// files on its fake disks.
//
// Each simulation, which covers the life of a service, is a random sequence of operations: traffic,
// idle periods, restarts and administrative changes. An operation acts on the cluster and updates a
// model of the records. The test then takes a snapshot of the cluster and checks the invariants
// against the model.
//
// The service uses its features together: handlers, consumers and tables, a ledger that keeps an exact
// total per key through transactions, an App with job IDs, state, a recurring job and a process with
// timers, a second process with a dialed client, and a continuous backup.
// When all disks are lost, the model rolls back to the restored records, and the simulation continues.
//
// With odd seeds, the states have a tiny cache and small segments, and the files of their key indexes get damaged.
//
// TestDeploys is a smaller simulation of two services, each in two builds with different types, which are
// started, deployed and rolled back in random order. It then draws changes from the table of package deploy,
// follows their remedies as they are logged, and lets one name change its kind at random.
//
//	go test ./internal/test/servicelife                              # one short simulation per profile
//	SAMSA_SEEDS=12 go test ./internal/test/servicelife -run Life     # full-length simulations
//	SAMSA_SEEDS=50 go test ./internal/test/servicelife -run Deploys  # two services
//	go test ./internal/test/servicelife -run Year -year -timeout 1h  # a year of failures without an operator
//	go test ./internal/test/servicelife -run Reverts -reverts        # check that each reverted fix is detected
//
// A seed determines the operations but not the goroutine schedule, so reproducing a failure may
// need -count.
//
// To cover a new feature, add an entry to operations, to invariants, or to both. Then add an entry
// to reverts to show that the test fails when the feature is broken.
//
// The year runs on one broker and on five, with default settings, through full disks, wrong clocks, a stop of 60 days,
// flipped bits, blocked files, lost machines and disks, and abandoned tenants. Heap, goroutines, files and metric series
// in month 12 must be within a tenth of month 2. A seed takes about five minutes.
package servicelife
