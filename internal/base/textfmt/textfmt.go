// Package textfmt formats counts, sizes and long texts for people.
package textfmt

import (
	"fmt"
	"strings"
)

// Plural returns a count with its noun, such as "1 vote" or "2 votes".
func Plural(n int, noun string) string { return fmt.Sprint(n, " ", Noun(n, noun)) }

// Noun returns the form of a regular noun that goes with a count.
func Noun[N int | int64](n N, singular string) string {
	if n == 1 {
		return singular
	}
	return singular + "s"
}

// Size formats a number of bytes with a binary unit. A negative number is unknown, and gives "?".
func Size(n int64) string {
	if n < 0 {
		return "?"
	}
	if n < 1<<10 {
		return fmt.Sprintf("%d B", n)
	}
	size, units := float64(n)/(1<<10), "KMGT"
	for size >= 1023.95 && len(units) > 1 {
		size, units = size/(1<<10), units[1:]
	}
	return fmt.Sprintf("%.1f %ciB", size, units[0])
}

// Truncate returns the valid UTF-8 in the first maxBytes bytes of s.
func Truncate(s string, maxBytes int) string {
	return strings.ToValidUTF8(s[:min(len(s), maxBytes)], "")
}
