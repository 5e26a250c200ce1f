// Package scenario tests whole clusters through the public API, mostly in virtual time. It contains
// only tests, with one file for each feature or kind of failure.
//
//	go test ./internal/test/scenario -all-link-faults               # cuts off each kind of broker by each kind of fault
//	go test ./internal/test/scenario -run Directories               # the directories of earlier releases open
//	go test ./internal/test/scenario -run SelfHealingModel          # repairs and wrong clocks keep every acknowledged record
//	go test ./internal/test/scenario -run HealingMistakes -mistakes # that model detects planted bugs
//	SAMSA_TESTS=full go test ./internal/test/scenario -run Linearizable # rival conditional writers under random faults
package scenario
