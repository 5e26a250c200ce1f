// Package processes tests clusters of brokers that run in processes of their own, connected by TCP
// and TLS. It has no code of its own. The brokers are those of examples/cluster, or of
// testdata/probe where a real build of the previous release takes part.
//
//	SAMSA_TESTS=full go test ./internal/processes
//	go test ./internal/processes -run Killed -kills=2000 -timeout 3h
package processes
