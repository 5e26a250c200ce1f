package backupcmd

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup"
)

func setDuration(target *time.Duration, text string, least time.Duration) (err error) {
	if *target, err = cli.ParseDuration(text); err == nil && *target < least {
		return fmt.Errorf("give %v or more", least)
	}
	return err
}

func defineTopicsFlag(f cli.Flags, verb string, target *[]string) {
	f.Func("topics", "the only `topics` to "+verb+", as names or patterns such as orders,payments.* (default all)", func(text string) error {
		entries := cli.SplitList(text)
		if len(entries) == 0 {
			return errors.New("give at least one topic")
		}
		for _, entry := range entries {
			if err := topics.Validate(entry); err != nil {
				return err
			}
		}
		*target = append(*target, entries...)
		return nil
	})
}

var renameSeparator = regexp.MustCompile(`\s*=\s*`)

// addRenames adds a list such as "a=b,c=d" to renames.
func addRenames(renames map[string]string, text string) error {
	entries := cli.SplitList(renameSeparator.ReplaceAllString(text, "="))
	errSyntax := errors.New("give the name in the archive and the new one, as in orders=orders-old")
	if len(entries) == 0 {
		return errSyntax
	}
	for _, entry := range entries {
		from, to, _ := strings.Cut(entry, "=")
		if from == "" || to == "" || topics.IsPattern(entry) {
			return errSyntax
		}
		if err := errors.Join(topics.Validate(from), topics.Validate(to)); err != nil {
			return err
		}
		if other, ok := renames[from]; ok && other != to {
			return fmt.Errorf("%s is already renamed to %s", from, other)
		}
		renames[from] = to
	}
	return nil
}

// gapPattern matches a number, which may have separators between thousands. Dots are ambiguous.
var gapPattern = regexp.MustCompile(`^(\d+|\d{1,3}([,_ ]\d{3})+)$`)

// parseGap reads a number of offsets. "none", 0 and -1 all give backup.NoGap, because nobody who types 0
// means the default.
func parseGap(text string) (samsa.Offset, error) {
	text = strings.ToLower(strings.TrimSpace(text))
	n, err := strconv.ParseInt(strings.NewReplacer(",", "", "_", "", " ", "").Replace(text), 10, 64)
	switch valid := err == nil && gapPattern.MatchString(text); {
	case text == "none" || text == "-1" || valid && n == 0:
		return backup.NoGap, nil
	case !valid:
		return 0, errors.New("give a number of offsets, such as 1000000, or none")
	}
	return samsa.Offset(n), nil
}

func parsePointNumber(text string) (uint64, error) {
	n, err := strconv.ParseUint(strings.TrimPrefix(strings.TrimSpace(text), "points/"), 10, 64)
	if err != nil || n == 0 {
		return 0, errors.New("give the number of a point, such as 12; -at takes a time")
	}
	return n, nil
}

// timeOfDayPattern matches a time without a date, and captures the day and the rest.
var timeOfDayPattern = regexp.MustCompile(`^(?:(today|yesterday) +)?(\d\d?:\d\d.*)$`)

// parsePastTime reads a time that is not after now: a duration before now, a date with an optional time, or
// a time of day, which means its last occurrence.
func parsePastTime(text string, now time.Time) (time.Time, error) {
	text = strings.TrimSpace(text)
	lower := strings.ToLower(text)
	if lower == "now" || lower == "latest" {
		return now, nil
	}
	if _, err := strconv.ParseUint(text, 10, 64); err == nil {
		return time.Time{}, errors.New("a number is no time; give a unit, as in 2h, or choose a point with -point")
	}
	if ago, err := cli.ParseDuration(strings.TrimSuffix(strings.TrimPrefix(text, "-"), " ago")); err == nil && ago >= 0 && text[0] != '+' {
		return now.Add(-ago), nil
	}
	at, ok := cli.ParseTime(text)
	if m := timeOfDayPattern.FindStringSubmatch(lower); m != nil {
		at, ok = parseTimeOfDay(m[1], m[2], now)
	}
	switch {
	case !ok:
		return time.Time{}, errors.New("give how long ago, such as 2h, or a time such as 08:00, \"yesterday 17:30\" or \"2026-01-31 08:00\", with the year first")
	case at.After(now):
		return time.Time{}, fmt.Errorf("%s is in the future; it is now %s, and a time without a zone is local", formatTime(at), formatTime(now))
	case at.IsZero():
		return time.Time{}, errors.New("no archive is that old")
	case at.Nanosecond() == 0: // the listed time of a point has no fraction, and must select that point
		at = at.Add(time.Second - time.Nanosecond)
	}
	return at, nil
}

// parseTimeOfDay reads a clock time with an optional zone. day is "today", "yesterday" or empty.
func parseTimeOfDay(day, clock string, now time.Time) (time.Time, bool) {
	on := func(date time.Time) (time.Time, bool) { return cli.ParseTime(date.Format(time.DateOnly) + " " + clock) }
	at, ok := on(now)
	if !ok {
		return at, false
	}
	now = now.In(at.Location()) // the clock's zone may have another date
	if at, _ = on(now); day == "yesterday" || day == "" && at.After(now) {
		return on(now.AddDate(0, 0, -1))
	}
	return at, true
}

// formatTime returns a time as one word, which -at reads.
func formatTime(t time.Time) string { return t.Local().Format(time.RFC3339) }

// formatAge returns the time since t, with less precision the longer it is.
func formatAge(t time.Time) string {
	switch age := max(time.Since(t), 0); {
	case age >= 2*cli.Day:
		return fmt.Sprintf("%dd%dh", age/cli.Day, age%cli.Day/time.Hour)
	case age >= time.Hour:
		return cli.FormatDuration(age.Truncate(time.Minute))
	default:
		return cli.FormatDuration(age.Truncate(time.Second))
	}
}

func describePoint(p backup.Point) string {
	return fmt.Sprintf("point %d of %s (%s ago)", p.Number, formatTime(p.Time), formatAge(p.Time))
}
