// Package notbefore (engine internals) defines the record header that schedules a record for package service/handle.
package notbefore

import (
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
)

// Key is the key of the header. Its value is a time in the format of RFC 3339.
const Key = "samsa-not-before"

// MaxDelay is how far ahead a record may be scheduled: a year, even a leap year.
const MaxDelay = 366 * 24 * time.Hour

// Header returns the header for a record that is due at t.
func Header(t time.Time) log.Header {
	return log.Header{Key: Key, Value: t.UTC().AppendFormat(nil, time.RFC3339Nano)}
}

// Parse returns the time at which a record with the given headers is due, or the zero time if it is
// not scheduled. If there are several headers, the last one counts.
func Parse(headers []log.Header) (time.Time, error) {
	for _, header := range slices.Backward(headers) {
		if header.Key != Key {
			continue
		}
		due, err := time.Parse(time.RFC3339, string(header.Value))
		if err != nil {
			return time.Time{}, fmt.Errorf("header %s is %.64q; want a time such as 2031-01-02T15:04:05Z", Key, header.Value)
		}
		return due, nil
	}
	return time.Time{}, nil
}
