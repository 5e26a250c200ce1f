package samsatest

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// This file names faults in subtests, and describes them in reports.

// name returns the name of the trial's subtest, which needs no quotes in a shell.
func (t trial) name() string {
	var names []string
	for _, i := range t {
		names = append(names, i.name())
	}
	return strings.Join(names, ",")
}

var unsafeInName = regexp.MustCompile(`[^\w.-]`)

func (i injection) name() string {
	parts := []string{string(i.action), string(i.kind), i.group, i.topic, i.key, fmt.Sprint(i.occurrence)}
	switch i.action {
	case lag, outage:
		parts = []string{string(i.action), cmp.Or(i.group, "all"), cmp.Or(i.topic, "all")}
		if i.long {
			parts = append(parts, "long")
		}
	case crashDuring:
		parts = append(parts, fmt.Sprint(i.delay.Microseconds(), "us"))
	default:
	}
	parts = slices.DeleteFunc(parts, func(part string) bool { return part == "" })
	const maxBytes = 40
	for n, part := range parts {
		if safe := unsafeInName.ReplaceAllString(part, "_"); safe != part || len(part) > maxBytes {
			parts[n] = fmt.Sprintf("%.*s_%04x", maxBytes, safe, uint16(xxhash.Sum64String(part)))
		}
	}
	return strings.Join(parts, ":")
}

// describeOmitted returns a line for each kind of fault among trials that did not run, with the names of its first steps.
func describeOmitted(trials []trial) string {
	const maxNames = 3
	namesByKind := make(map[string][]string)
	for _, t := range trials {
		kind := string(t[0].action)
		if len(t) > 1 {
			kind = "pairs"
		}
		namesByKind[kind] = append(namesByKind[kind], t.name())
	}
	var lines []string
	for _, kind := range slices.Sorted(maps.Keys(namesByKind)) {
		names := namesByKind[kind]
		line := fmt.Sprintf("%d of %s: %s", len(names), kind, strings.Join(names[:min(len(names), maxNames)], " "))
		if len(names) > maxNames {
			line += " ..."
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

func (t trial) String() string {
	var texts []string
	for _, i := range t {
		texts = append(texts, i.String())
	}
	return strings.Join(texts, ", and ")
}

// String completes the sentence "the scenario fails if".
func (i injection) String() string {
	who := "the service"
	if i.group != "" {
		who = fmt.Sprintf("%q", i.group)
	}
	switch i.action {
	case crashAfter:
		return fmt.Sprintf("%s crashes after %s", who, i.activity())
	case crashBefore:
		return fmt.Sprintf("%s crashes before %s", who, i.activity())
	case crashDuring:
		return fmt.Sprintf("%s crashes %v into %s", who, i.delay, i.activity())
	case crashCommitted:
		return fmt.Sprintf("%s commits and crashes right after %s", who, i.activity())
	case crashUncommitted:
		return fmt.Sprintf("%s crashes without having committed since %s", who, i.activity())
	case crashDown:
		return fmt.Sprintf("%s crashes after %s, and is slow to restart", who, i.activity())
	case loseRequest:
		return fmt.Sprintf("%s times out without effect while %s", who, i.activity())
	case refuse:
		return fmt.Sprintf("%s is refused while %s", who, i.activity())
	case unavailable:
		return fmt.Sprintf("%s is refused up to %d times in a row, beginning with %s", who, unavailableRequests, i.activity())
	case hang:
		return fmt.Sprintf("%s never gets a response after %s", who, i.activity())
	case stalledRequest:
		return fmt.Sprintf("%s takes a minute in %s", who, i.activity())
	case unreplicated:
		return fmt.Sprintf("a leader fails before it replicates, while %s is %s with acks=1", who, i.activity())
	case slowRequest:
		return fmt.Sprintf("%s is slow in %s", who, i.activity())
	case slowResponse:
		return fmt.Sprintf("%s gets a late response after %s", who, i.activity())
	case retry:
		return fmt.Sprintf("%s cannot commit after %s", who, i.activity())
	case outage:
		return fmt.Sprintf("%s is %v late in %q", who, i.length, displayedTopic(i.topic, ""))
	case loseResponse:
		return fmt.Sprintf("%s gets no response after %s", who, i.activity())
	case rebalance:
		return fmt.Sprintf("%s stalls and loses its partition to a second instance while %s", who, i.activity())
	case zombie:
		return fmt.Sprintf("%s stalls while %s, and continues after a second instance has handled later records", who, i.activity())
	case shutdown:
		return fmt.Sprintf("%s is stopped cleanly while %s", who, i.activity())
	case handover:
		when := map[pointKind]string{callPoint: "after", fetchPoint: "before", requestPoint: "while"}[i.kind]
		return fmt.Sprintf("%s hands partitions to a second instance %s %s, and gets them back", who, when, i.activity())
	case failover:
		return fmt.Sprintf("a broker fails while %s is %s", who, i.activity())
	default:
	}
	switch {
	case i.group == "":
		return fmt.Sprintf("topic %q lags behind the others", i.topic)
	case i.topic == "":
		return fmt.Sprintf("%s lags behind the other groups", who)
	}
	return fmt.Sprintf("%s lags in topic %q", who, i.topic)
}

func (p point) activity() string {
	record, repeat := fmt.Sprintf("%.100q", p.key), ""
	if p.key == "" {
		record = fmt.Sprint("record ", p.occurrence)
	}
	if p.occurrence > 1 && (p.key != "" || p.kind == requestPoint) {
		repeat = fmt.Sprintf(" (occurrence %d)", p.occurrence)
	}
	switch p.kind {
	case callPoint:
		return fmt.Sprintf("handling %s of %q%s", record, p.topic, repeat)
	case fetchPoint:
		return fmt.Sprintf("fetching %s of %q%s", record, p.topic, repeat)
	case requestPoint:
		return fmt.Sprintf("requesting %.100q%s", p.topic+p.key, repeat)
	case sendPoint:
		return fmt.Sprintf("sending %s to %q%s", record, p.topic, repeat)
	case commitPoint:
		return fmt.Sprint("making commit ", p.occurrence)
	default:
		return fmt.Sprint("committing transaction ", p.occurrence)
	}
}
