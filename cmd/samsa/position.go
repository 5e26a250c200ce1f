package main

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
)

const startPositionUsage = "`place`: start (earliest), end (latest), a time such as 2026-01-31T08:00:00Z, or how long ago, such as 1h30m or 7d"

// parseStartPosition parses a position in a topic: its start or end, a time, or a duration before
// now.
func parseStartPosition(text string) (samsa.Start, error) {
	word := strings.ToLower(strings.TrimSpace(text))
	switch word {
	case "start", "earliest", "beginning":
		return samsa.StartEarliest, nil
	case "end", "now", "latest", "-1":
		return samsa.StartLatest, nil
	}
	if _, err := strconv.Atoi(word); err == nil {
		return samsa.Start{}, fmt.Errorf("%s may be an offset, and each partition has its own; use start, end or a time", text)
	}
	if ago, err := parseDuration(strings.TrimSuffix(strings.TrimPrefix(text, "-"), " ago")); err == nil && ago >= 0 {
		return samsa.StartAt(time.Now().Add(-ago)), nil
	}
	if at, ok := parseTime(text); ok {
		return samsa.StartAt(at), nil
	}
	return samsa.Start{}, fmt.Errorf("%q is no place; use start, end, a time such as 2026-01-31T08:00:00Z, or how long ago, such as 1h30m", text)
}

var timeNormalizer = strings.NewReplacer(" +0000 UTC", "Z", " UTC", "Z", " Z", "Z", " +", "+", " -", "-", "T", " ", "/", "-")

// parseTime reads a date that starts with the year, with an optional time of day and zone. A time
// without a zone is local.
func parseTime(text string) (time.Time, bool) {
	text = timeNormalizer.Replace(strings.ToUpper(strings.Join(strings.Fields(text), " ")))
	for _, clock := range []string{" 15:04:05", " 15:04"} {
		for _, zone := range []string{"", "Z07:00", "Z0700", "Z07"} {
			if at, err := time.ParseInLocation("2006-1-2"+clock+zone, text, time.Local); err == nil {
				return at, true
			}
		}
	}
	at, err := time.ParseInLocation("2006-1-2", text, time.Local)
	return at, err == nil
}
