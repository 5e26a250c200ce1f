// Package processes tests clusters whose brokers run as separate operating system processes and
// communicate over TCP and TLS. It contains only tests. The broker program is examples/cluster, or
// testdata/probe or testdata/totals in tests that involve a real build of an earlier release.
//
//	SAMSA_TESTS=full go test ./internal/test/processes
//	go test ./internal/test/processes -run Killed -kills=2000 -timeout 3h
package processes
