package share

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Settings has a group's value for each of [Definitions], or "" for the default.
type Settings [settingCount]string

// The order of the settings is part of the stored format.
const (
	settingOffsetReset = iota
	settingIsolation
	settingLockDuration
	settingDeliveryLimit
	settingMaxLocks
	settingSessionTimeout
	settingHeartbeatInterval
	settingRenew
	settingCount
)

const (
	maxDeliveryLimit = 10
	maxSettingBytes  = 48
	byDurationPrefix = "by_duration:"
)

// A Definition describes one of Kafka's group configs.
type Definition struct {
	Name, Default, Documentation string

	Min, Max int      // of a number
	Choices  []string // of any other setting
}

// Definitions lists the settings of a share group.
var Definitions = [settingCount]Definition{
	settingOffsetReset: {
		Name: "share.auto.offset.reset", Default: "earliest", Choices: []string{"earliest", "latest", byDurationPrefix + "PT1H"},
		Documentation: "Where the group starts in a partition that is older than the group.",
	},
	settingIsolation: {
		Name: "share.isolation.level", Default: "read_committed", Choices: []string{"read_committed", "read_uncommitted"},
		Documentation: "Whether the group receives the records of open and aborted transactions.",
	},
	settingLockDuration: {
		Name: "share.record.lock.duration.ms", Default: "30000", Min: 1000, Max: 3_600_000,
		Documentation: "How long a member has to acknowledge or renew a record.",
	},
	settingDeliveryLimit: {
		Name: "share.delivery.count.limit", Default: "5", Min: 2, Max: maxDeliveryLimit,
		Documentation: "After how many failed deliveries a record becomes a dead letter.",
	},
	settingMaxLocks: {
		Name: "share.partition.max.record.locks", Default: "2000", Min: 100, Max: 4000,
		Documentation: "How many records of a partition may be unfinished before new ones wait.",
	},
	settingSessionTimeout: {
		Name: "share.session.timeout.ms", Default: "45000", Min: 45_000, Max: 60_000,
		Documentation: "How long a member stays in the group without a heartbeat.",
	},
	settingHeartbeatInterval: {
		Name: "share.heartbeat.interval.ms", Default: "5000", Min: 5000, Max: 15_000,
		Documentation: "How often members send a heartbeat.",
	},
	settingRenew: {
		Name: "share.renew.acknowledge.enable", Default: "true", Choices: []string{"true", "false"},
		Documentation: "Whether members may renew their locks.",
	},
}

// A Change sets one setting, or resets it if Reset is true.
type Change struct {
	Name, Value string
	Reset       bool
}

// With returns the settings after the changes, or an error for the user.
func (s Settings) With(changes []Change) (Settings, error) {
	for _, c := range changes {
		i := slices.IndexFunc(Definitions[:], func(d Definition) bool { return d.Name == c.Name })
		switch {
		case i < 0 && c.Reset:
		case i < 0:
			return s, fmt.Errorf("%.100q is not a group config that Samsa can change; describe the group's configs for a list", c.Name)
		case c.Reset:
			s[i] = ""
		default:
			value, err := normalizeSetting(i, strings.TrimSpace(c.Value))
			if err != nil {
				return s, fmt.Errorf("%s is %.100q: %w", c.Name, c.Value, err)
			}
			s[i] = value
		}
	}
	return s, nil
}

func normalizeSetting(i int, value string) (string, error) {
	d := &Definitions[i]
	if i == settingRenew {
		value = strings.ToLower(value)
	}
	if d.Choices == nil {
		n, err := strconv.Atoi(value)
		if err != nil || n < d.Min || n > d.Max {
			return "", fmt.Errorf("use a number from %d to %d", d.Min, d.Max)
		}
		return strconv.Itoa(n), nil
	}
	if _, ok := parseLookback(value); ok && i == settingOffsetReset || slices.Contains(d.Choices, value) {
		return value, nil
	}
	return "", errors.New("use one of " + strings.Join(d.Choices, ", "))
}

// isoDuration matches the positive durations of ISO 8601 that Java accepts.
var isoDuration = regexp.MustCompile(`^(?i)P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d*)?)S)?)?$`)

// parseLookback parses a value such as "by_duration:PT1H". It limits the result to a century.
func parseLookback(value string) (time.Duration, bool) {
	text, ok := strings.CutPrefix(value, byDurationPrefix)
	if !ok || len(value) > maxSettingBytes || strings.TrimRight(text, "PTpt") != text {
		return 0, false
	}
	match := isoDuration.FindStringSubmatch(text)
	if match == nil {
		return 0, false
	}
	const day = 24 * time.Hour
	var sum float64
	for i, unit := range []time.Duration{day, time.Hour, time.Minute, time.Second} {
		n, _ := strconv.ParseFloat(match[i+1], 64) // an absent part is 0
		sum += n * float64(unit)
	}
	return time.Duration(min(sum, float64(36500*day))), true
}

// String returns the stored form: the values, separated by commas.
func (s Settings) String() string { return strings.TrimRight(strings.Join(s[:], ","), ",") }

// parseSettings is the inverse of [Settings.String]. It omits the values that this release does not know.
func parseSettings(text string) (s Settings) {
	for i := 0; i < settingCount && text != ""; i++ {
		s[i], text, _ = strings.Cut(text, ",")
		s[i], _ = normalizeSetting(i, s[i])
	}
	return s
}

// A Config is the parsed form of [Settings].
type Config struct {
	// A group without a position starts at the oldest record with Earliest, and otherwise at the first one that is
	// younger than Lookback, or at the end if that is zero.
	Earliest bool
	Lookback time.Duration

	ReadCommitted     bool
	MayRenew          bool
	DeliveryLimit     int
	MaxLocks          int
	LockDuration      time.Duration
	SessionTimeout    time.Duration
	HeartbeatInterval time.Duration
}

// Config parses valid settings.
func (s Settings) Config() Config {
	for i, d := range Definitions {
		s[i] = cmp.Or(s[i], d.Default)
	}
	number := func(i int) int {
		n, _ := strconv.Atoi(s[i])
		return n
	}
	duration := func(i int) time.Duration { return time.Duration(number(i)) * time.Millisecond }
	lookback, _ := parseLookback(s[settingOffsetReset])
	return Config{
		Earliest: s[settingOffsetReset] == "earliest", Lookback: lookback,
		ReadCommitted: s[settingIsolation] == "read_committed", MayRenew: s[settingRenew] != "false",
		DeliveryLimit: number(settingDeliveryLimit), MaxLocks: number(settingMaxLocks),
		LockDuration: duration(settingLockDuration), SessionTimeout: duration(settingSessionTimeout), HeartbeatInterval: duration(settingHeartbeatInterval),
	}
}
