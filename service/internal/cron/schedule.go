// Package cron decides which slots of a recurring job are enqueued. A [Schedule] computes the slots, and a
// [Planner] derives the next [Entry] of the job's topic from its last one. Package service does the I/O.
package cron

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	crontab "github.com/robfig/cron/v3"

	"github.com/samsalog/samsa/internal/base/times"
)

const (
	maxScheduleBytes = 1 << 10
	allHours         = 1<<24 - 1

	// maxGapYears is the longest time between two slots: a fifth Sunday of February, across a century without a leap day.
	maxGapYears = 40
)

// A Schedule is an endless series of slots, each at a whole second.
//
// The library's own handling of time zones drops a time that daylight saving skips, and returns a repeated
// one twice. So it only ever sees wall-clock readings, labelled as UTC.
type Schedule struct {
	text     string
	zone     *time.Location
	interval time.Duration         // of "@every"
	fields   *crontab.SpecSchedule // nil for "@every"; matches every day
	days     days

	differsFromLinux bool

	makesUpSkipped bool // times that a change of the zone's offset skips share one slot, at that change
	keepsPace      bool // times that a change repeats are slots twice
}

// Parse parses a crontab schedule with an optional prefix CRON_TZ=ZONE.
func Parse(text string) (*Schedule, error) {
	if len(text) > maxScheduleBytes {
		return nil, fmt.Errorf("the schedule has %d bytes; the limit is %d", len(text), maxScheduleBytes)
	}
	words := strings.Fields(text)
	s := &Schedule{text: strings.Join(words, " "), zone: time.UTC}
	if err := s.parse(words); err != nil {
		return nil, fmt.Errorf("schedule %q: %w", text, err)
	}
	return s, nil
}

const syntaxHint = `write minute, hour, day, month and weekday (0-7), as in "CRON_TZ=Europe/Berlin 30 6 * * MON-FRI"`

func (s *Schedule) parse(words []string) (err error) {
	if len(words) > 0 && (strings.HasPrefix(words[0], "CRON_TZ=") || strings.HasPrefix(words[0], "TZ=")) {
		_, name, _ := strings.Cut(words[0], "=")
		if s.zone, err = loadZone(name, time.LoadLocation); err != nil {
			return err
		}
		words = words[1:]
	}
	switch {
	case len(words) == 0 || strings.Contains(words[0], "="):
		return errors.New(syntaxHint)
	case words[0] == "@every":
		s.interval, err = time.ParseDuration(strings.Join(words[1:], " "))
		if err != nil || s.interval < time.Second || s.interval%time.Second != 0 {
			return errors.New(`give a positive interval in whole seconds, as in "@every 90s" or "@every 48h"`)
		}
		return nil
	}
	return s.parseFields(words)
}

func (s *Schedule) parseFields(words []string) (err error) {
	standard, hasFields := words, len(words) == 5
	if hasFields {
		if standard, err = s.days.extract(words); err != nil {
			return err
		}
	}
	parsed, err := crontab.ParseStandard("CRON_TZ=UTC " + strings.Join(standard, " "))
	if err != nil {
		return fmt.Errorf("%w; %s", err, syntaxHint)
	}
	if err := validateItems(words); err != nil {
		return err
	}
	s.fields, _ = parsed.(*crontab.SpecSchedule)
	s.days.takeOver(s.fields)
	s.differsFromLinux = hasFields && s.days.differsFromLinux(words)
	if s.fields.Minute == 0 || s.fields.Hour == 0 || s.nextReading(time.Unix(0, 0)).IsZero() {
		return errors.New("it never fires, because no date matches all its fields")
	}
	hourly := s.fields.Hour&allHours == allHours
	s.makesUpSkipped, s.keepsPace = !hourly, hourly || strings.HasPrefix(words[0], "*")
	return nil
}

// validateItems rejects the items that the library misreads: "*/90 * * * *" would fire every 60 minutes, and
// "*-5 * * * *" every minute.
func validateItems(fields []string) error {
	sizes := []int{60, 24, 31, 12, 7}
	for i := range min(len(fields), len(sizes)) {
		for item := range strings.SplitSeq(fields[i], ",") {
			span, text, _ := strings.Cut(item, "/")
			if strings.HasPrefix(span, "*-") || strings.HasPrefix(span, "?-") {
				return fmt.Errorf(`the range %q has no start; write "*/5" for every fifth value, or "0-5" for a range`, item)
			}
			if step, err := strconv.Atoi(text); err == nil && step > sizes[i] {
				return fmt.Errorf(`the step of %q exceeds the %d values of its field; give an interval instead, as in "@every 90m"`, item, sizes[i])
			}
		}
	}
	return nil
}

func loadZone(name string, load func(string) (*time.Location, error)) (*time.Location, error) {
	if name == "" || name == "Local" {
		return nil, errors.New("name a time zone, such as Europe/Berlin, so that all instances agree on it")
	}
	zone, err := load(name)
	if err == nil {
		return zone, nil
	}
	if _, probeErr := load("Europe/Berlin"); probeErr != nil {
		return nil, errors.New(`this machine has no time zone database; add import _ "time/tzdata" to the program, or install tzdata`)
	}
	return nil, fmt.Errorf("%w; give an IANA name, such as Europe/Berlin", err)
}

// String returns the schedule's text, with single spaces.
func (s *Schedule) String() string { return s.text }

// DiffersFromLinux reports whether a date has to match only one of the two day fields, where the cron of Linux
// requires both.
func (s *Schedule) DiffersFromLinux() bool { return s.differsFromLinux }

// Zone returns the schedule's time zone.
func (s *Schedule) Zone() *time.Location { return s.zone }

// Next returns the first slot after t, in the schedule's time zone.
func (s *Schedule) Next(t time.Time) time.Time {
	if s.fields == nil {
		return t.Truncate(s.interval).Add(s.interval).In(s.zone)
	}
	for p := s.periodAt(t); ; t, p = p.end.Add(-time.Second), s.periodAt(p.end) {
		if !s.keepsPace && !p.start.IsZero() {
			before := p.start.Add(-time.Second)
			t = times.Later(t, before.Add(s.periodAt(before).offset-p.offset)) // the end of the repeated times
		}
		slot := s.nextReading(t.Add(p.offset)).Add(-p.offset)
		if p.end.IsZero() || slot.Before(p.end) {
			return slot.In(s.zone)
		}
		if skipped := s.periodAt(p.end).offset - p.offset; s.makesUpSkipped && slot.Sub(p.end) < skipped {
			return p.end
		}
	}
}

// nextReading returns the first matching wall-clock reading after the given one, or zero if there is none.
func (s *Schedule) nextReading(after time.Time) time.Time {
	for limit := after.AddDate(maxGapYears, 0, 1); after.Before(limit); {
		next := s.fields.Next(after)
		if next.IsZero() || s.days.match(next.UTC()) {
			return next
		}
		after = next.Truncate(24 * time.Hour).Add(24*time.Hour - time.Second)
	}
	return time.Time{}
}

// A period is a time in which a zone's offset is constant. A zero bound means none.
type period struct {
	start, end time.Time
	offset     time.Duration
}

func (s *Schedule) periodAt(t time.Time) period {
	t = t.In(s.zone)
	_, offset := t.Zone()
	start, end := t.ZoneBounds()
	if !end.IsZero() && !end.After(t) { // where a rule replaces the zone's table, package time ends a leap year a day early
		end = end.Add(24 * time.Hour)
	}
	return period{start, end, time.Duration(offset) * time.Second}
}

// latest returns the last slot up to now, given one such slot. It bisects, because there may be millions.
func (s *Schedule) latest(slot, now time.Time) time.Time {
	for high := now; !s.Next(slot).After(now); {
		middle := slot.Add(high.Sub(slot) / 2)
		if next := s.Next(middle); next.After(now) {
			high = middle
		} else {
			slot = next
		}
	}
	return slot
}
