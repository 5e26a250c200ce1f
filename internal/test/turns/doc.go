// Package turns tests how loops, polls and handlers share themselves among partitions, in virtual time.
// With -v it prints the figures. Package group/turns has the rule and its model.
//
// A burst's wait must grow with its size, a Poll must keep a goroutine per partition busy, and handlers must fetch a
// backlog about once. SAMSA_TESTS=full adds bursts of up to 400 MB.
package turns
