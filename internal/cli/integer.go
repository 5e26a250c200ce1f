package cli

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
)

var leadingZeros = regexp.MustCompile(`^([+-]?)0[0_]*(\d)`)

// ParseInt reads an integer as package flag does, except that a leading zero does not make it octal.
func ParseInt(text string, bits int) (int64, error) {
	n, err := strconv.ParseInt(leadingZeros.ReplaceAllString(strings.TrimSpace(text), "$1$2"), 0, bits)
	switch {
	case errors.Is(err, strconv.ErrRange):
		return 0, errTooLarge
	case err != nil:
		return 0, errors.New("give a whole number, such as 1000")
	}
	return n, nil
}
