package page

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
)

// escapeLine returns text as a single line. Control and bidirectional formatting characters
// are replaced by escapes such as \u202e.
func escapeLine(text any) string { return escapeNonPrintable(text, "") }

// escapeMultiline is like escapeLine but preserves newlines and tabs.
func escapeMultiline(text any) string { return escapeNonPrintable(text, "\n\t") }

func escapeNonPrintable(text any, keep string) string {
	s, ok := text.(string)
	if b, isBytes := text.([]byte); isBytes {
		s = string(b)
	} else if !ok {
		s = fmt.Sprint(text)
	}
	var b strings.Builder
	var previous rune // 0 if it was escaped
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		if broken := r == utf8.RuneError && size == 1; !broken && (unicode.IsGraphic(r) || strings.ContainsRune(keep, r) || joins(previous, r)) {
			b.WriteRune(r)
			previous = r
		} else {
			previous = 0
			quoted := strconv.Quote(s[:size])
			b.WriteString(quoted[1 : len(quoted)-1])
		}
		s = s[size:]
	}
	return b.String()
}

// joins reports whether r is an invisible character that shapes the preceding one, as in an emoji or a Persian word.
func joins(previous, r rune) bool {
	const zeroWidthNonJoiner, zeroWidthJoiner, blackFlag = '\u200c', '\u200d', '\U0001f3f4'
	isTag := func(r rune) bool { return r >= '\U000e0020' && r <= '\U000e007f' } // they spell the region of a flag
	if r == zeroWidthJoiner || r == zeroWidthNonJoiner {
		return previous > unicode.MaxLatin1 && unicode.IsGraphic(previous)
	}
	return isTag(r) && (previous == blackFlag || isTag(previous))
}

// abbreviate is like escapeLine but truncates its input to 200 bytes.
func abbreviate(b []byte) string {
	if start := truncateUTF8(b, 200); len(start) < len(b) {
		return escapeLine(start) + "…"
	}
	return escapeLine(b)
}

// truncateUTF8 returns at most limit leading bytes of b without splitting a UTF-8 sequence.
func truncateUTF8(b []byte, limit int) []byte {
	if len(b) <= limit {
		return b
	}
	for end := limit; end > limit-utf8.UTFMax; end-- {
		if utf8.RuneStart(b[end]) {
			return b[:end]
		}
	}
	return b[:limit]
}

// formatOffset formats an offset. A negative offset means unknown.
func formatOffset(off samsa.Offset) string {
	if off < 0 {
		return "-"
	}
	return strconv.FormatInt(int64(off), 10)
}

// formatTime formats t in the server's time zone, which is also the zone in which searches
// interpret times.
func formatTime(t time.Time) string { return t.Local().Format("2006-01-02 15:04:05.000") }

// formatSecond is like formatTime but omits the milliseconds.
func formatSecond(t time.Time) string { return t.Local().Format(time.DateTime) }

// formatMinute is like formatTime but omits the seconds.
func formatMinute(t time.Time) string { return t.Local().Format("2006-01-02 15:04") }

// formatClock formats the time of day.
func formatClock(t time.Time) string { return t.Local().Format("15:04:05 MST") }

// formatAge formats the age of a backlog, or returns "" if it is below a second.
func formatAge(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < time.Second:
		return ""
	case d >= 2*day:
		return fmt.Sprintf("%d days", d/day)
	case d >= time.Hour:
		return strings.TrimSuffix(d.Round(time.Minute).String(), "0s")
	}
	return d.Round(time.Second).String()
}

// formatCount formats an integer of any type with thousands separators. A negative one means unknown.
func formatCount(n any) string {
	digits := fmt.Sprint(n)
	if strings.HasPrefix(digits, "-") {
		return "-"
	}
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// plural is like [textfmt.Plural], with the page's format for large counts.
func plural[N int | int64](n N, noun string) string {
	return formatCount(n) + " " + textfmt.Noun(n, noun)
}

// formatBytes shows an unknown size like the page's other unknown values.
func formatBytes(bytes int64) string {
	if bytes < 0 {
		return "-"
	}
	return textfmt.Size(bytes)
}

func formatBrokerIDs(brokers []samsa.BrokerID) string { return strings.Trim(fmt.Sprint(brokers), "[]") }

func timeZoneName() string { return time.Now().Format("MST") }

// formatRate formats a rate in records per second. A negative rate means unknown.
func formatRate(r float64) string {
	switch {
	case r < 0:
		return "-"
	case r == 0 || r >= 10:
		return formatCount(int64(r + 0.5))
	}
	return fmt.Sprintf("%.1f", r)
}
