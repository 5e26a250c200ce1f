//go:build !unix

package main

import "time"

// cpuTime returns 0, because this platform has no getrusage. The tables then show no CPU
// measurements.
func cpuTime() time.Duration { return 0 }
