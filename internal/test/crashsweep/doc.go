// Package crashsweep crashes whole clusters at every disk call of a start or a join, in virtual time.
//
// Each run performs one operation, such as a first start or a resize, with default settings and under
// traffic. It stops at one call that changes one broker's disk, and kills that broker or all of them, or
// cuts their power in the middle of a write. The brokers then restart, and the interrupted program runs
// again. Without an operator, every partition whose durability covers the crash must come back with
// all its replicas and acknowledged records, at the right metadata level.
//
// A plain run tries one call in 80, which SAMSA_FIRST_SEED selects. SAMSA_TESTS=full and .ci/long sweep try all:
//
//	SAMSA_TESTS=full go test ./internal/test/crashsweep -timeout 3h
package crashsweep
