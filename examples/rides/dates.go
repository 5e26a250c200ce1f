package main

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// dateOrder records whether a file writes 04/03/2019 with the day or the month first. A date
// that is valid in only one order, such as 23/03/2019, decides for the whole file.
type dateOrder struct {
	dayFirst, monthFirst bool
	// ruledOut marks the shortLayouts in which some date of the file is invalid.
	ruledOut [len(shortLayouts)]bool
}

// shortLayouts are the possible orders of a date such as 04/03/19, whose year may also come first.
var shortLayouts = [...]string{"2-1-06", "1-2-06", "06-1-2"}

var yearLast = regexp.MustCompile(`^\d\d?[/-]\d\d?[/-]\d{4}\b`)

// observe takes one date of the file as evidence.
func (o *dateOrder) observe(text string) {
	if yearLast.MatchString(text) {
		_, day := parseAs(text, "2-1-2006")
		_, month := parseAs(text, "1-2-2006")
		o.dayFirst = o.dayFirst || day && !month
		o.monthFirst = o.monthFirst || month && !day
	}
	if readings := shortReadings(text); len(readings) > 0 {
		for i := range shortLayouts {
			if _, valid := readings[i]; !valid {
				o.ruledOut[i] = true
			}
		}
	}
}

// parse reads a date with a time of day. It refuses to guess the order of day, month and year.
// Beside the name of a month, a two-digit year comes last, as spreadsheets write it.
func (o *dateOrder) parse(text string) (time.Time, error) {
	t, ok := parseAs(text, "2006-1-2", "2006.1.2", "2.1.2006", "2-Jan-2006", "2 Jan 2006", "2 January 2006", "Jan 2 2006", "January 2 2006",
		"2-Jan-06", "2 Jan 06", "2 January 06", "Jan 2 06", "January 2 06")
	if ok {
		return t, nil
	}
	if readings := shortReadings(text); len(readings) > 0 {
		return o.resolveShort(readings)
	}
	dayFirst, day := parseAs(text, "2-1-2006")
	monthFirst, month := parseAs(text, "1-2-2006")
	switch {
	case !day && !month:
		return t, errors.New("is not a time such as 2019-03-23 20:21:09")
	case !month, dayFirst.Equal(monthFirst), day && o.dayFirst && !o.monthFirst:
		return dayFirst, nil
	case !day, o.monthFirst && !o.dayFirst:
		return monthFirst, nil
	}
	return t, errors.New("may have the day or the month first; write the year first, as in 2019-03-23 20:21:09")
}

var shortDate = regexp.MustCompile(`^(\d\d?)[/.-](\d\d?)[/.-](\d\d?)([\sT,])`)

// shortReadings returns the valid readings of a numeric date with a two-digit year, by index in
// shortLayouts.
func shortReadings(text string) map[int]time.Time {
	if !shortDate.MatchString(text) {
		return nil
	}
	text = shortDate.ReplaceAllString(text, "$1-$2-$3$4")
	readings := make(map[int]time.Time)
	for i, layout := range shortLayouts {
		if t, ok := parseAs(text, layout); ok {
			readings[i] = t
		}
	}
	return readings
}

// agreedTime returns the time of the readings, if there are any and all are equal.
func agreedTime(readings map[int]time.Time) (time.Time, bool) {
	times := slices.CompactFunc(slices.Collect(maps.Values(readings)), time.Time.Equal)
	if len(times) != 1 {
		return time.Time{}, false
	}
	return times[0], true
}

// resolveShort chooses among the readings of one date, by the other dates of the file if necessary.
func (o *dateOrder) resolveShort(readings map[int]time.Time) (time.Time, error) {
	if t, ok := agreedTime(readings); ok {
		return t, nil
	}
	maps.DeleteFunc(readings, func(i int, _ time.Time) bool { return o.ruledOut[i] })
	if t, ok := agreedTime(readings); ok {
		return t, nil
	}
	return time.Time{}, errors.New("does not show the order of day, month and year; write a four-digit year first, as in 2019-03-23 20:21:09")
}

var (
	isoSeparator = regexp.MustCompile(`(\d)T(\d)`)
	punctuation  = strings.NewReplacer("/", "-", ", ", " ", " AM", "AM", " PM", "PM", " UTC", "Z", " +", "+", " -", "-")
)

// parseAs tries each layout of a date with the usual layouts of a time of day.
func parseAs(text string, dates ...string) (time.Time, bool) {
	text = punctuation.Replace(strings.ToUpper(strings.Join(strings.Fields(text), " ")))
	text = isoSeparator.ReplaceAllString(text, "$1 $2")
	for _, date := range dates {
		for _, clock := range []string{"15:04:05", "15:04", "3:04:05PM", "3:04PM", "15:04:05Z07:00", "15:04:05Z0700", "15:04:05Z07", "15:04Z07:00"} {
			if t, err := time.Parse(date+" "+clock, text); err == nil {
				return t, true
			}
		}
	}
	return time.Time{}, false
}
