package main

import (
	"flag" //nolint:depguard // a program has flags
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa/internal/cli"
)

// enableUnitSuffixes makes every duration flag accept the syntax of cli.ParseDuration, and every flag
// named *-bytes that of cli.ParseSize.
func enableUnitSuffixes(f *flagSet) {
	f.VisitAll(func(one *flag.Flag) {
		if strings.HasSuffix(one.Name, "-bytes") {
			one.Value = sizeFlagValue{one.Value}
		} else if value, ok := one.Value.(flag.Getter); ok {
			if _, ok := value.Get().(time.Duration); ok {
				one.Value = durationFlagValue{one.Value, one.Name != "timeout"}
			}
		}
	})
}

type durationFlagValue struct {
	target         flag.Value // nil in the zero value that package flag compares defaults with
	allowUnlimited bool       // accepts -1 and "forever" for no limit
}

func (v durationFlagValue) String() string {
	if v.target == nil {
		return "0s"
	}
	return v.target.String()
}

func (v durationFlagValue) Set(text string) error {
	if v.allowUnlimited && (text == "-1" || text == "forever") {
		text = "-1ns"
	}
	d, err := cli.ParseDuration(text)
	if err != nil {
		return err
	}
	return v.target.Set(d.String())
}

type sizeFlagValue struct{ target flag.Value }

func (v sizeFlagValue) String() string {
	if v.target == nil {
		return "0"
	}
	return v.target.String()
}

func (v sizeFlagValue) Set(text string) error {
	n, err := cli.ParseSize(text)
	if err != nil {
		return err
	}
	return v.target.Set(strconv.FormatInt(n, 10))
}

// warnOctalFlags calls warnOctal for each numeric flag in args, which f has parsed.
func (c *invocation) warnOctalFlags(f *flagSet, args []string) {
	for i := 0; i < len(args); i++ {
		name, _ := cli.FlagName(args[i])
		given := f.Lookup(name)
		if given == nil || isBoolFlag(given) {
			continue
		}
		_, text, joined := strings.Cut(args[i], "=")
		if !joined && i+1 < len(args) {
			i++
			text = args[i]
		}
		if isIntegerFlag(given.Value) {
			c.warnOctal(name, text)
		}
	}
}

func isIntegerFlag(v flag.Value) bool {
	if size, ok := v.(sizeFlagValue); ok {
		v = size.target
	}
	if getter, ok := v.(flag.Getter); ok {
		switch getter.Get().(type) {
		case int, int64:
			return true
		}
	}
	return false
}

// warnOctal warns if a leading zero changes the value of a number. Package flag reads such a number
// as octal, and scripts may rely on that.
func (c *invocation) warnOctal(name, text string) {
	text = strings.TrimSpace(text)
	value, err := strconv.ParseInt(text, 0, 64)
	decimal, decimalErr := strconv.ParseInt(text, 10, 64)
	if err == nil && decimalErr == nil && value != decimal {
		c.Warn("-%s=%s is read as the octal number %d; remove the leading zero if you mean %d", name, text, value, decimal)
	}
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
