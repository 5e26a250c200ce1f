package cli

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Day is the unit "d" of durations.
const Day = 24 * time.Hour

var timeUnits = map[string]time.Duration{
	"ns": time.Nanosecond, "us": time.Microsecond, "ms": time.Millisecond,
	"s": time.Second, "sec": time.Second, "second": time.Second, "seconds": time.Second,
	"m": time.Minute, "min": time.Minute, "minute": time.Minute, "minutes": time.Minute,
	"h": time.Hour, "hour": time.Hour, "hours": time.Hour,
	"d": Day, "day": Day, "days": Day,
	"w": 7 * Day, "week": 7 * Day, "weeks": 7 * Day,
}

var sizeUnits = map[string]int64{
	"": 1, "k": 1e3, "m": 1e6, "g": 1e9, "t": 1e12,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
}

var (
	quantityPattern    = regexp.MustCompile(`^(\d{1,20}(?:\.\d{1,20})?) *([a-zA-Z]+) *`)
	errInvalidDuration = errors.New("give a number and a unit, such as 90s or 48h")
	errInvalidSize     = errors.New("give a number of bytes, or a size such as 500MB or 1GiB")
	errTooLarge        = errors.New("the value is too large")
)

// multiplyByUnit multiplies a decimal number by a unit without floating-point error, and rounds
// down.
func multiplyByUnit(number string, unit int64) (n int64, fits bool) {
	r, _ := new(big.Rat).SetString(number)
	r.Mul(r, big.NewRat(unit, 1))
	whole := new(big.Int).Quo(r.Num(), r.Denom())
	return whole.Int64(), whole.IsInt64()
}

// ParseDuration extends [time.ParseDuration] with days, weeks, spaces and unit names.
func ParseDuration(text string) (time.Duration, error) {
	text = strings.TrimSpace(text)
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	var sum int64
	for {
		m := quantityPattern.FindStringSubmatch(text)
		if m == nil || m[2] == "M" || timeUnits[strings.ToLower(m[2])] == 0 { // 1M may mean a month.
			return 0, errInvalidDuration
		}
		n, fits := multiplyByUnit(m[1], int64(timeUnits[strings.ToLower(m[2])]))
		if !fits || n > math.MaxInt64-sum {
			return 0, errTooLarge
		}
		sum += n
		if text = text[len(m[0]):]; text == "" {
			return time.Duration(sum), nil
		}
	}
}

// ParseSize reads a number of bytes. MB and GB are powers of 1000, MiB and GiB powers of 1024.
func ParseSize(text string) (int64, error) {
	text = strings.TrimSpace(text)
	if n, err := ParseInt(text, 64); err == nil || errors.Is(err, errTooLarge) {
		return n, err
	}
	m := quantityPattern.FindStringSubmatch(text)
	if m == nil || m[0] != text {
		return 0, errInvalidSize
	}
	unit := sizeUnits[strings.TrimSuffix(strings.ToLower(m[2]), "b")]
	if unit == 0 {
		return 0, errInvalidSize
	}
	n, fits := multiplyByUnit(m[1], unit)
	if !fits {
		return 0, errTooLarge
	}
	return n, nil
}

// ParseRate reads a number of bytes per second, such as 50MB or 50MB/s, or -1 for no limit.
func ParseRate(text string) (int64, error) {
	text = strings.TrimSuffix(strings.TrimSpace(text), "/s")
	if bitsPattern.MatchString(text) {
		return 0, errors.New("the rate is in bytes, and b may mean bits; write it as in 50MB")
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && (n > 0 || n == -1) {
		return n, nil
	}
	if n, err := ParseSize(text); err == nil && n > 0 {
		return n, nil
	}
	return 0, errors.New("give the bytes per second, such as 50MB or 1GiB/s, or -1 for no limit")
}

var bitsPattern = regexp.MustCompile(`([KMGT]i?b|(?i:bits?|bps))$`)

// FormatDuration formats a setting for a person, in a form that a flag reads.
func FormatDuration(d time.Duration) string {
	switch {
	case d < 0:
		return "forever"
	case d > 0 && d%Day == 0:
		return fmt.Sprintf("%dd", d/Day)
	}
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}

var timeNormalizer = strings.NewReplacer(" +0000 UTC", "Z", " UTC", "Z", " Z", "Z", " +", "+", " -", "-", "T", " ", "/", "-")

// ParseTime reads a date that starts with the year, with an optional time of day and zone. A time
// without a zone is local.
func ParseTime(text string) (time.Time, bool) {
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

// SplitList splits a list at commas and spaces.
func SplitList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}
