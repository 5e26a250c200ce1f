package partition

import (
	"errors"
	"fmt"
)

// Validate checks a configuration whose defaults have been applied. It reports all problems in one
// error, which matches [InvalidTopic].
func (c TopicConfig) Validate() error {
	if err := c.CheckNoUseDefault(); err != nil {
		return err
	}
	var errs []error
	report := func(err error) {
		if err != nil {
			errs = append(errs, err)
		}
	}
	for _, group := range topicSettings {
		for _, s := range group.settings {
			report(s.validate(&c))
		}
		if group.checkCombination != nil {
			report(group.checkCombination(&c))
		}
	}
	if len(errs) > 0 {
		return &Error{Code: InvalidTopic, Text: joinWithSemicolons(errs)}
	}
	return nil
}

// A valueCheck validates v, the value of the named field of c.
type valueCheck[T any] func(field string, v T, c *TopicConfig) error

// inRange accepts the values from low to high, inclusive.
func inRange[T int | int64](low, high T) valueCheck[T] {
	return func(field string, v T, _ *TopicConfig) error {
		if v < low || v > high {
			return fmt.Errorf("%s is %d; it may be %d to %d", field, v, low, high)
		}
		return nil
	}
}

// atLeast accepts the values from low up, and -1, whose meaning is minusOne.
func atLeast[T ~int64](low T, minusOne string) valueCheck[T] {
	return func(field string, v T, _ *TopicConfig) error {
		if v != -1 && v < low {
			return fmt.Errorf("%s is %v; it may be %v or more, or -1 for %s", field, v, low, minusOne)
		}
		return nil
	}
}

func checkTopicName(_, name string, _ *TopicConfig) error {
	if !isValidTopicName(name) {
		return errors.New(invalidTopicNameMessage(name))
	}
	return nil
}

func checkMinISR(field string, n int, c *TopicConfig) error {
	if n < 1 || n > max(1, c.Replicas) {
		return fmt.Errorf("%s is %d; it may be 1 to Replicas, which is %d", field, n, c.Replicas)
	}
	return nil
}

func checkDurability(field string, d Durability, _ *TopicConfig) error {
	if d > Unsynced {
		return fmt.Errorf("%s has no level %d", field, uint8(d))
	}
	return nil
}

func checkKeyHash(field string, h KeyHash, _ *TopicConfig) error {
	if h.Check() != nil {
		return fmt.Errorf("%s has no value %d", field, uint8(h))
	}
	return nil
}

func checkReplicatedDurability(c *TopicConfig) error {
	if c.Durability == Replicated && (c.Replicas < 3 || c.MinISR < 2) {
		return fmt.Errorf("Durability Replicated needs 3 replicas and MinISR 2; they are %d and %d", c.Replicas, c.MinISR)
	}
	return nil
}

func checkCompactionLags(c *TopicConfig) error {
	if c.MaxCompactionLag > 0 && c.MaxCompactionLag < c.MinCompactionLag {
		return fmt.Errorf("MaxCompactionLag is %v; it must be at least MinCompactionLag, which is %v", c.MaxCompactionLag, c.MinCompactionLag)
	}
	return nil
}

func checkKeyHistory(c *TopicConfig) error {
	if c.KeyHistory && (c.Compact || c.CompactAndDelete) {
		return errors.New("a topic with KeyHistory cannot be compacted, because that would remove the earlier records of each key; use a separate topic for the latest values")
	}
	return nil
}
