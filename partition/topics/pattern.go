package topics

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// maxNameBytes limits the length of a topic name, and of a pattern.
const maxNameBytes = 249

// IsPattern reports whether an entry of a subscription is a pattern rather than a topic name.
func IsPattern(entry string) bool { return strings.Contains(entry, "*") }

// Validate returns an error unless entry is a valid topic name or pattern. The error names the entry
// and the remedy. Callers wrap it together with their ErrInvalidTopic.
func Validate(entry string) error {
	if err := validate(entry); err != nil {
		return fmt.Errorf("%.300q: %w", entry, err)
	}
	return nil
}

func validate(entry string) error {
	contains := func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(entry, part) })
	}
	switch {
	case strings.ContainsAny(entry, "#>"):
		return errors.New("# and > are not wildcards; use ** to match across dots, as in orders.**")
	// "orders-.*" would be a legal pattern, but one that silently misses the intended topics.
	case strings.ContainsAny(entry, `\^$+?|()[]{}`), strings.HasPrefix(entry, ".*"), contains("-.*", "_.*", "..*"):
		return errors.New("regular expressions are not supported; use * to match between dots, and ** to match across them")
	case contains("***"):
		return errors.New("the only wildcards are * and **")
	case entry == "" || entry == "." || entry == ".." || len(entry) > maxNameBytes || strings.ContainsFunc(entry, isIllegal):
		return fmt.Errorf("use 1 to %d of a-z A-Z 0-9 . _ - and the wildcards * and **", maxNameBytes)
	}
	return nil
}

func isIllegal(c rune) bool {
	return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && !strings.ContainsRune("._-*", c)
}

// Match reports whether entry, a topic name or a pattern, matches the whole of name. In a pattern,
// "*" matches any characters except a dot, and "**" matches any characters. Both also match none.
// Every other character matches itself, and case matters.
//
// Match compares names only. A consumer also excludes the topics for which [IsInternal] is true, or
// [Classify] finds an owner.
func Match(entry, name string) bool {
	prefix, _, found := strings.Cut(entry, "*")
	if !found {
		return entry == name
	}
	name, found = strings.CutPrefix(name, prefix)
	if !found || len(name) > maxNameBytes {
		return false
	}
	// matched[n] is true if the pattern so far matches name[:n]. Unlike backtracking, this takes
	// polynomial time for any pattern.
	matched := [maxNameBytes + 1]bool{0: true}
	for i := len(prefix); i < len(entry); i++ {
		if entry[i] != '*' {
			for n := len(name); n > 0; n-- {
				matched[n] = matched[n-1] && name[n-1] == entry[i]
			}
			matched[0] = false
			continue
		}
		crossesDots := strings.HasPrefix(entry[i:], "**")
		for n := range len(name) {
			matched[n+1] = matched[n+1] || matched[n] && (crossesDots || name[n] != '.')
		}
	}
	return matched[len(name)]
}

// MatchAny reports whether [Match] is true for one of the entries.
func MatchAny(entries []string, name string) bool {
	return slices.ContainsFunc(entries, func(entry string) bool { return Match(entry, name) })
}

// Matcher returns [MatchAny] for the patterns of a group's members. A pattern that begins with "^" is
// the regular expression of a Kafka client.
func Matcher(patterns []string) func(name string) bool {
	var expressions []*regexp.Regexp
	for _, pattern := range patterns {
		if !strings.HasPrefix(pattern, "^") {
			continue
		}
		if expression, err := regexp.Compile(pattern); err == nil {
			expressions = append(expressions, expression)
		}
	}
	return func(name string) bool {
		matches := func(e *regexp.Regexp) bool { return e.MatchString(name) }
		return MatchAny(patterns, name) || slices.ContainsFunc(expressions, matches)
	}
}
