package trips

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// unambiguousLayouts show their order by themselves. Beside a month's name, a two-digit year comes
// last, as spreadsheets write it.
var unambiguousLayouts = []string{
	"2006-1-2", "2006.1.2", "2.1.2006", "2-Jan-2006", "2 Jan 2006", "2 January 2006", "Jan 2 2006", "January 2 2006",
	"2-Jan-06", "2 Jan 06", "2 January 06", "Jan 2 06", "January 2 06",
}

// dateOrders has the layouts of the other dates: with the day, the month or the year first.
var dateOrders = [...][]string{{"2-1-2006", "2-1-06", "2.1.06"}, {"1-2-2006", "1-2-06", "1.2.06"}, {"06-1-2", "06.1.2"}}

// A dateParser parses the dates of one file. A date that is valid in only one order, such as
// 23/03/2019, determines the order of those that are valid in several.
type dateParser struct {
	ruledOut [len(dateOrders)]bool
}

// observe rules out the orders in which a date of the file is invalid.
func (p *dateParser) observe(text string) {
	valid := parseInEachOrder(text)
	for order := range dateOrders {
		if _, ok := valid[order]; !ok && len(valid) > 0 {
			p.ruledOut[order] = true
		}
	}
}

// parse parses a date with a time of day. It fails if the file leaves the date ambiguous.
func (p *dateParser) parse(text string) (time.Time, error) {
	if t, ok := parseWithLayouts(text, unambiguousLayouts...); ok {
		return t, nil
	}
	valid := parseInEachOrder(text)
	if len(valid) == 0 {
		return time.Time{}, errors.New("is not a time such as 2019-03-23 20:21:09")
	}
	if len(distinctTimes(valid)) > 1 {
		maps.DeleteFunc(valid, func(order int, _ time.Time) bool { return p.ruledOut[order] })
	}
	if times := distinctTimes(valid); len(times) == 1 {
		return times[0], nil
	}
	return time.Time{}, errors.New("does not show the order of day, month and year; write a four-digit year first, as in 2019-03-23 20:21:09")
}

var shortFirstNumber = regexp.MustCompile(`^\d\d?\D`)

// parseInEachOrder returns the valid interpretations of a date, by their index in dateOrders.
func parseInEachOrder(text string) map[int]time.Time {
	if !shortFirstNumber.MatchString(text) {
		return nil
	}
	valid := make(map[int]time.Time)
	for order, layouts := range dateOrders {
		if t, ok := parseWithLayouts(text, layouts...); ok {
			valid[order] = t
		}
	}
	return valid
}

func distinctTimes(times map[int]time.Time) []time.Time {
	return slices.CompactFunc(slices.SortedFunc(maps.Values(times), time.Time.Compare), time.Time.Equal)
}

var (
	isoSeparator   = regexp.MustCompile(`(\d)T(\d)`)
	dateNormalizer = strings.NewReplacer("/", "-", ", ", " ", " AM", "AM", " PM", "PM", " UTC", "Z", " +", "+", " -", "-")
)

// parseWithLayouts tries to parse text with each of the given date layouts, combined with the
// common time-of-day layouts.
func parseWithLayouts(text string, dateLayouts ...string) (time.Time, bool) {
	text = dateNormalizer.Replace(strings.ToUpper(strings.Join(strings.Fields(text), " ")))
	text = isoSeparator.ReplaceAllString(text, "$1 $2")
	for _, date := range dateLayouts {
		for _, clock := range []string{"15:04:05", "15:04", "3:04:05PM", "3:04PM", "15:04:05Z07:00", "15:04:05Z0700", "15:04:05Z07", "15:04Z07:00"} {
			if t, err := time.Parse(date+" "+clock, text); err == nil {
				return t, true
			}
		}
	}
	return time.Time{}, false
}
