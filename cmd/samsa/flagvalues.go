package main

import (
	"errors"
	"flag" //nolint:depguard // a program has flags
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
)

// extendValueSyntax makes every duration flag accept the syntax of cli.ParseDuration, every flag
// named *-bytes that of cli.ParseSize, and every other integer flag that of cli.ParseInt.
func extendValueSyntax(f *flagSet) {
	f.VisitAll(func(one *flag.Flag) {
		allowDefault := slices.Contains(resettableFlags, one.Name)
		if strings.HasSuffix(one.Name, "-bytes") {
			one.Value = sizeFlagValue{one.Value, allowDefault}
		} else if value, ok := one.Value.(flag.Getter); ok {
			switch value.Get().(type) {
			case int:
				one.Value = &intFlagValue{target: value, bits: strconv.IntSize}
			case int64:
				one.Value = &intFlagValue{target: value, bits: 64}
			case time.Duration:
				one.Value = durationFlagValue{one.Value, one.Name != "timeout", allowDefault}
			}
		}
	})
}

// resettableFlags are the settings of a topic that accept the word "default", for [samsa.UseDefault].
var resettableFlags = []string{"retention", "retention-bytes", "tombstone-retention"}

var errNegativeLimit = errors.New("give a positive value, -1 for no limit, or default")

type durationFlagValue struct {
	target         flag.Value // nil in the zero value that package flag compares defaults with
	allowUnlimited bool       // accepts -1 and "forever" for no limit
	allowDefault   bool
}

func (v durationFlagValue) String() string {
	if v.target == nil {
		return "0s"
	}
	if v.allowDefault && v.target.String() == time.Duration(samsa.UseDefault).String() {
		return "default"
	}
	return v.target.String()
}

func (v durationFlagValue) Set(text string) error {
	if v.allowDefault && text == "default" {
		return v.target.Set(time.Duration(samsa.UseDefault).String())
	}
	if v.allowUnlimited && (text == "-1" || text == "forever") {
		text = "-1ns"
	}
	d, err := cli.ParseDuration(text)
	if err != nil {
		return err
	}
	if v.allowDefault && d == samsa.UseDefault {
		return errNegativeLimit
	}
	return v.target.Set(d.String())
}

type sizeFlagValue struct {
	target       flag.Value
	allowDefault bool
}

func (v sizeFlagValue) String() string {
	if v.target == nil {
		return "0"
	}
	if v.allowDefault && v.target.String() == strconv.Itoa(samsa.UseDefault) {
		return "default"
	}
	return v.target.String()
}

func (v sizeFlagValue) Set(text string) error {
	if v.allowDefault && text == "default" {
		return v.target.Set(strconv.Itoa(samsa.UseDefault))
	}
	n, err := cli.ParseSize(text)
	if err != nil {
		return err
	}
	if v.allowDefault && n == samsa.UseDefault {
		return errNegativeLimit
	}
	return v.target.Set(strconv.FormatInt(n, 10))
}

type intFlagValue struct {
	target flag.Value
	bits   int
}

func (v *intFlagValue) String() string {
	if v.target == nil {
		return "0"
	}
	return v.target.String()
}

func (v *intFlagValue) Set(text string) error {
	n, err := cli.ParseInt(text, v.bits)
	if err != nil {
		return err
	}
	return v.target.Set(strconv.FormatInt(n, 10))
}

// An enumFlagValue is a flag whose values are the names of constants.
type enumFlagValue[T fmt.Stringer] struct {
	target *T // nil in the zero value that package flag compares defaults with
	values []T
}

func defineEnumFlag[T fmt.Stringer](f *flagSet, target *T, name, usage string, values ...T) {
	v := enumFlagValue[T]{target, values}
	f.Var(v, name, usage+": "+strings.Join(v.names(), ", "))
}

func (v enumFlagValue[T]) names() []string {
	names := make([]string, len(v.values))
	for i, value := range v.values {
		names[i] = value.String()
	}
	return names
}

func (v enumFlagValue[T]) String() string {
	if v.target == nil {
		return ""
	}
	return (*v.target).String()
}

func (v enumFlagValue[T]) Set(text string) error {
	for _, value := range v.values {
		if strings.EqualFold(strings.TrimSpace(text), value.String()) {
			*v.target = value
			return nil
		}
	}
	return fmt.Errorf("give one of %s", strings.Join(v.names(), ", "))
}
