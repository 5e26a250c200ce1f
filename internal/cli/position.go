package cli

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
)

// A Position is a place in a partition. The zero value is its start.
type Position struct {
	IsEnd    bool
	Time     time.Time // zero unless the position is a time
	IsOffset bool
	Offset   samsa.Offset
}

// ParsePosition parses "start", "end", an offset, a time, or a duration before now.
func ParsePosition(text string) (Position, error) {
	text = strings.TrimSpace(text)
	word := strings.ToLower(text)
	switch word {
	case "start", "earliest", "beginning":
		return Position{}, nil
	case "end", "now", "latest", "-1": // -1 is the end, as in Kafka.
		return Position{IsEnd: true}, nil
	}
	if n, err := strconv.ParseInt(word, 10, 64); err == nil && n < 0 {
		return Position{}, fmt.Errorf("%s is no offset; use start, end, a time, or an offset from 0 on", text)
	} else if err == nil {
		return Position{IsOffset: true, Offset: samsa.Offset(n)}, nil
	}
	if ago, err := ParseDuration(strings.TrimSuffix(strings.TrimPrefix(text, "-"), " ago")); err == nil && ago >= 0 {
		return Position{Time: time.Now().Add(-ago)}, nil
	}
	if at, ok := ParseTime(text); ok {
		return Position{Time: at}, nil
	}
	return Position{}, fmt.Errorf("%q is no place; use start, end, a time such as 2026-01-31T08:00:00Z, or how long ago, such as 1h30m", text)
}

// ParseStartPosition parses a position that applies to all partitions of a topic, which an offset does not.
func ParseStartPosition(text string) (samsa.Start, error) {
	pos, err := ParsePosition(text)
	if err == nil && pos.IsOffset {
		err = fmt.Errorf("%s may be an offset, and each partition has its own; use start, end or a time", text)
	}
	return pos.Start(), err
}

// Start converts a position that is not an offset.
func (pos Position) Start() samsa.Start {
	switch {
	case pos.IsEnd:
		return samsa.StartLatest
	case !pos.Time.IsZero():
		return samsa.StartAt(pos.Time)
	}
	return samsa.StartEarliest
}
