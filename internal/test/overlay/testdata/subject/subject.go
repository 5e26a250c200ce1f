// Package subject has functions of several shapes to plant bugs in.
package subject

import "time"

const step = 1

type counter struct{ n int }

func (c *counter) add(_ string, amounts ...int) {
	for _, n := range amounts {
		c.n += n * step
	}
}

func (counter) double(time time.Duration) time.Duration { return time * 2 }

func limit[T ~int](n int) (limited T) {
	limited, unused := T(min(n, 10)), 0
	_ = unused
	return
}
