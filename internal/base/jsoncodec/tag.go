package jsoncodec

import (
	"strings"
	"unicode"
)

// reservedInName are the characters that encoding/json does not accept in a tag's name.
const reservedInName = "\"'`\\"

// parseTag splits a field's tag as encoding/json does, which keeps the valid beginning of a malformed name or
// option. name is "" if the tag has no valid one.
func parseTag(tag string) (name string, options []string) {
	parts := strings.Split(tag, ",")
	name = parts[0]
	if strings.ContainsAny(name, reservedInName) {
		name = leadingIdentifier(name)
	}
	for _, option := range parts[1:] {
		options = append(options, leadingIdentifier(option))
	}
	return name, options
}

func leadingIdentifier(s string) string {
	for i, r := range s {
		if r != '_' && !unicode.IsLetter(r) && (i == 0 || !unicode.IsNumber(r)) {
			return s[:i]
		}
	}
	return s
}
