package topicconfig

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A valueType is the set of values that Kafka accepts for a config.
type valueType struct {
	kind kmsg.ConfigType
	// normalize returns text, which has no surrounding space, as Kafka describes it. The result is
	// a single line. The error says what is allowed.
	normalize func(text string) (string, error)
}

func integer(kind kmsg.ConfigType, low, high int64) valueType {
	return valueType{kind, func(text string) (string, error) {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil || n < low || n > high {
			return "", fmt.Errorf("it must be a whole number from %d to %d", low, high)
		}
		return strconv.FormatInt(n, 10), nil
	}}
}

func intBetween(low, high int64) valueType { return integer(kmsg.ConfigTypeInt, low, high) }
func intFrom(low int64) valueType          { return intBetween(low, math.MaxInt32) }
func longFrom(low int64) valueType         { return integer(kmsg.ConfigTypeLong, low, math.MaxInt64) }

// orExponent also accepts a number such as 6e5, as earlier releases did for some names.
func (t valueType) orExponent() valueType {
	return valueType{t.kind, func(text string) (string, error) {
		if f, err := strconv.ParseFloat(text, 64); err == nil && strings.ContainsAny(text, "eE") {
			text = strconv.FormatFloat(f, 'f', -1, 64)
		}
		return t.normalize(text)
	}}
}

var gzipLevel = valueType{kmsg.ConfigTypeInt, func(text string) (string, error) {
	level, err := intBetween(-1, 9).normalize(text)
	if err != nil || level == "0" {
		return "", errors.New("it must be 1 to 9, or -1")
	}
	return level, nil
}}

var boolean = valueType{kmsg.ConfigTypeBoolean, func(text string) (string, error) {
	return oneOf("true", "false").normalize(strings.ToLower(text))
}}

func oneOf(values ...string) valueType {
	return valueType{kmsg.ConfigTypeString, func(text string) (string, error) {
		if !slices.Contains(values, text) {
			return "", fmt.Errorf("it must be one of %s", strings.Join(values, ", "))
		}
		return text, nil
	}}
}

// ratio is a number from 0 to 1, written as Java writes a double.
var ratio = valueType{kmsg.ConfigTypeDouble, func(text string) (string, error) {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(f) || f < 0 || f > 1 {
		return "", errors.New("it must be a number from 0 to 1")
	}
	digits, exponent := strconv.FormatFloat(f, 'f', -1, 64), ""
	if f > 0 && f < 1e-3 {
		digits, exponent, _ = strings.Cut(strconv.FormatFloat(f, 'e', -1, 64), "e-")
		exponent = "E-" + strings.TrimLeft(exponent, "0")
	}
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	return digits + exponent, nil
}}

var cleanupPolicies = valueType{kmsg.ConfigTypeList, func(text string) (string, error) {
	var policies []string
	for _, p := range splitList(text) {
		if p != "compact" && p != "delete" {
			return "", errors.New("it may list delete and compact")
		}
		if !slices.Contains(policies, p) {
			policies = append(policies, p)
		}
	}
	return strings.Join(policies, ","), nil
}}

var replicaPattern = regexp.MustCompile(`^([0-9]+:[0-9]+)?$`)

var replicaList = valueType{kmsg.ConfigTypeList, func(text string) (string, error) {
	items := splitList(text)
	if text != "*" && slices.ContainsFunc(items, func(item string) bool { return !replicaPattern.MatchString(item) }) {
		return "", errors.New("it must be * or a list of partition:broker")
	}
	return strings.Join(items, ","), nil
}}

// splitList returns the items of a comma-separated list, without surrounding space.
func splitList(text string) []string {
	if strings.TrimSpace(text) == "" {
		return nil
	}
	items := strings.Split(text, ",")
	for i, item := range items {
		items[i] = strings.TrimSpace(item)
	}
	return items
}
