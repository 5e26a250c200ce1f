package main

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/unexported"
)

// A selection is a whole topic, or one of its partitions.
type selection struct {
	topic      *samsa.Topic
	partitions []*samsa.Partition
	wholeTopic bool
}

// A namedPartition is a partition handle together with its topic's name. It prints as "orders/3".
type namedPartition struct {
	*samsa.Partition
	topic string
}

func (p namedPartition) topicPartition() samsa.TopicPartition {
	return samsa.TopicPartition{Topic: p.topic, Partition: p.ID()}
}

func (p namedPartition) String() string { return formatPartition(p.topicPartition()) }

func formatPartition(p samsa.TopicPartition) string {
	return fmt.Sprintf("%s/%d", p.Topic, p.Partition)
}

// named returns the selected partitions.
func (s selection) named() []namedPartition {
	all := make([]namedPartition, len(s.partitions))
	for i, p := range s.partitions {
		all[i] = namedPartition{p, s.topic.Name()}
	}
	return all
}

// narrow selects partition n of the topic. A negative n, the default of -partition, changes nothing.
func (s selection) narrow(n int) (selection, error) {
	switch {
	case n < 0:
		return s, nil
	case !s.wholeTopic && int(s.partitions[0].ID()) != n:
		return s, cli.UsageError(fmt.Sprintf("-partition %d contradicts %s", n, s.named()[0]))
	case !s.wholeTopic:
		return s, nil
	case n >= len(s.partitions):
		return s, fmt.Errorf("topic %s has no partition %d: its last one is %d", s.topic.Name(), n, len(s.partitions)-1)
	}
	return selection{topic: s.topic, partitions: s.partitions[n : n+1]}, nil
}

var partitionSyntax = regexp.MustCompile(`^(.+)[/:-](\d{1,9})$`)

// findSelection resolves an argument that names a topic, or a partition as in "orders/3", "orders:3"
// or "orders-3". The last form is also a valid topic name, and such a topic takes precedence. partition is the value of
// the flag -partition.
func (c *invocation) findSelection(arg string, partition int) (selection, error) {
	s, ok := c.selectTopic(strings.TrimSuffix(arg, "/"))
	if !ok {
		var err error
		if s, err = c.selectPartition(arg); err != nil {
			return s, err
		}
	}
	return s.narrow(partition)
}

// findUnambiguousSelection is findSelection for commands that must not guess: it fails if arg names
// both a topic and a partition of another topic.
func (c *invocation) findUnambiguousSelection(arg string, partition int) (selection, error) {
	if _, isTopic := c.selectTopic(arg); isTopic {
		if other, err := c.selectPartition(arg); err == nil {
			return selection{}, cli.UsageError(fmt.Sprintf("%s is ambiguous: write %s for the partition, or %s/ for the topic", arg, other.named()[0], arg))
		}
	}
	return c.findSelection(arg, partition)
}

// findPartition resolves an argument that names one partition. The name of a topic is enough if it
// has only one.
func (c *invocation) findPartition(arg string) (namedPartition, error) {
	s, err := c.findUnambiguousSelection(arg, -1)
	if err != nil {
		return namedPartition{}, err
	}
	if len(s.partitions) > 1 {
		return namedPartition{}, cli.UsageError(fmt.Sprintf("topic %s has %d partitions; name one, such as %s", s.topic.Name(), len(s.partitions), s.named()[0]))
	}
	return s.named()[0], nil
}

func (c *invocation) selectTopic(name string) (s selection, exists bool) {
	t := c.client.Topic(name)
	s = selection{topic: t, partitions: unexported.KnownPartitions(c.client, name), wholeTopic: true}
	return s, len(s.partitions) > 0
}

func (c *invocation) selectPartition(arg string) (selection, error) {
	m := partitionSyntax.FindStringSubmatch(arg)
	if m == nil {
		return selection{}, c.unknownTopicError(arg)
	}
	s, ok := c.selectTopic(m[1])
	switch {
	case !ok && arg[len(m[1])] == '-':
		return s, c.unknownTopicError(arg)
	case !ok:
		return s, c.unknownTopicError(m[1])
	}
	n, _ := strconv.Atoi(m[2]) // the pattern limits the digits
	return s.narrow(n)
}
