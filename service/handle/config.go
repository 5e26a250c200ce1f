package handle

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/samsalog/samsa"
)

// A Config says what [Run] reads, and how often it tries. Group and Topics are needed.
type Config struct {
	// Group is the name of the consumer group. All programs that call Run with it share the
	// records. It must be a valid name of a topic, because the group's dead letters are in the
	// topic that has this name with ".dead" at its end.
	Group  string
	Topics []string

	// Workers is how many handlers run at the same time.
	//
	// Zero means 16.
	Workers int

	// Attempts is how often the handler gets a record before the record becomes a dead letter.
	// -1 means no limit.
	//
	// Zero means 10.
	Attempts int

	// Backoff returns the wait after a failed attempt. The number of the first attempt is 1.
	//
	// Nil means 200 ms after the first attempt, then 3 times as long each time, and 10 min at
	// most. With 10 attempts that is 21 min in all.
	Backoff func(attempt int) time.Duration

	// Grace is how long running handlers may go on when Run stops, or when their partition
	// goes to another member. Then their contexts end. It must be shorter than the consumer's
	// RebalanceTimeout.
	//
	// Zero means 10 s.
	Grace time.Duration

	// Consumer has other settings of the consumer, such as Start. Run sets Group, Topics, Manual
	// and the call-backs itself. CommitInterval is how often the state of the records is
	// committed.
	//
	// Zero means the defaults of a consumer.
	Consumer samsa.ConsumerConfig

	// Stats counts what the handlers do. Package service/ops shows it to Prometheus.
	//
	// Nil counts nothing.
	Stats *Stats

	// Logger receives an ERROR for each dead letter and for open records that have expired,
	// and a WARN with the stack of each panic.
	//
	// Nil means silence.
	Logger *slog.Logger
}

// complete returns c with its defaults, or says what is wrong with it.
func (c Config) complete() (Config, error) {
	var wrong []error
	check := func(bad bool, format string, args ...any) {
		if bad {
			wrong = append(wrong, fmt.Errorf(format, args...))
		}
	}
	check(c.Group == "", "Group is missing")
	check(len(c.Topics) == 0, "Topics are missing")
	if c.Group != "" {
		wrong = append(wrong, checkName("Group", c.Group, againTopic))
	}
	c.Topics = slices.Clone(c.Topics)
	for _, topic := range c.Topics {
		wrong = append(wrong, checkName("topic", topic, ""))
		check(topic == c.Group+deadTopic || topic == c.Group+againTopic,
			"Topics has %q, which belongs to this group's dead letters; read them with another group", topic)
	}
	check(c.Workers < 0, "Workers is %d; give 1 or more, or 0 for 16", c.Workers)
	check(c.Attempts < -1, "Attempts is %d; give 1 or more, 0 for 10, or -1 for no limit", c.Attempts)
	check(c.Grace < 0, "Grace is %v; give a positive time, or 0 for 10 s", c.Grace)
	in := c.Consumer
	check(in.Group != "" || len(in.Topics) > 0, "Consumer has Group or Topics; set them in Config itself")
	check(max(len(in.InstanceID), len(in.Client), len(in.Assignor)) > maxName,
		"Consumer.InstanceID, Client and Assignor may have at most %d bytes", maxName)
	check(len(in.Partitions) > 0, "Consumer.Partitions: %w; give Topics", samsa.ErrUnsupported)
	check(in.ExternalOffsets != nil, "Consumer.ExternalOffsets: %w; use a Consumer without handlers", samsa.ErrUnsupported)
	check(in.OnAssigned != nil || in.OnRevoked != nil || in.OnLost != nil, "call-backs in Consumer: %w", samsa.ErrUnsupported)
	if c.Workers == 0 {
		c.Workers = 16
	}
	if c.Attempts == 0 {
		c.Attempts = 10
	}
	if c.Backoff == nil {
		c.Backoff = backoff
	}
	if c.Grace == 0 {
		c.Grace = 10 * time.Second
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Consumer.CommitInterval <= 0 {
		c.Consumer.CommitInterval = time.Second
	}
	if in.RebalanceTimeout == 0 {
		c.Consumer.RebalanceTimeout = time.Minute
	}
	check(c.Grace >= c.Consumer.RebalanceTimeout, "Grace is %v, and must be shorter than Consumer.RebalanceTimeout, which is %v",
		c.Grace, c.Consumer.RebalanceTimeout)
	if err := errors.Join(wrong...); err != nil {
		return c, fmt.Errorf("handle: bad Config: %w", err)
	}
	return c, nil
}

// backoff is the default of Config.Backoff.
func backoff(attempt int) time.Duration {
	wait := 200 * time.Millisecond
	for ; attempt > 1 && wait < 10*time.Minute; attempt-- {
		wait *= 3
	}
	return min(wait, 10*time.Minute)
}
