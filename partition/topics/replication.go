package topics

import (
	"fmt"

	"github.com/samsalog/samsa/partition"
)

// The sources of a topic that Samsa creates are the topics whose records depend on it. With a higher
// MinISR than theirs it stops the work while they are available, and with a lower one it protects their
// records less than they do.

// The defaults of a cluster with enough brokers.
const (
	defaultReplicas = 3
	defaultMinISR   = 2
)

// highestReplication returns the highest Replicas and MinISR of sources. known is false if there are no
// sources, or if one is a Kafka topic whose configuration this client may not read.
func highestReplication(sources []partition.TopicConfig) (highest partition.Replication, known bool) {
	known = len(sources) > 0
	for _, s := range sources {
		known = known && s.MinISR > 0
		highest.Replicas = max(highest.Replicas, s.Replicas)
		highest.MinISR = max(highest.MinISR, effectiveMinISR(s))
	}
	return highest, known
}

// effectiveMinISR allows for Kafka, where the setting may exceed the number of replicas.
func effectiveMinISR(c partition.TopicConfig) int { return min(c.MinISR, c.Replicas) }

// WithReplicationOf returns the configuration c of a new topic with the highest MinISR of its sources.
// It has the default number of replicas, unless a source has more.
func WithReplicationOf(c partition.TopicConfig, sources []partition.TopicConfig) partition.TopicConfig {
	highest, known := highestReplication(sources)
	if highest.Replicas > defaultReplicas || highest.MinISR > defaultMinISR {
		c.Replicas = highest.Replicas
	}
	// The default is left unset, because only then does it adapt to the number of brokers.
	if highest.MinISR > defaultMinISR || known && highest.MinISR < defaultMinISR {
		c.MinISR = highest.MinISR
	}
	return c
}

// A Mismatch is an existing topic whose MinISR is not the highest of its sources. Samsa only reports
// it, because an operator may have chosen the value.
type Mismatch struct {
	Topic      string
	Have, Want partition.Replication
}

// FindMismatch compares a topic with its sources. It accepts a higher MinISR if the topic has the
// replicas to survive as many failures as they do.
func FindMismatch(c partition.TopicConfig, sources []partition.TopicConfig) (m Mismatch, found bool) {
	want, known := highestReplication(sources)
	have := partition.Replication{Replicas: c.Replicas, MinISR: effectiveMinISR(c)}
	m = Mismatch{Topic: c.Name, Have: have, Want: want}
	lessAvailable := m.TooHigh() && have.Replicas-have.MinISR < want.Replicas-want.MinISR
	return m, known && c.MinISR > 0 && (lessAvailable || have.MinISR < want.MinISR)
}

// TooHigh reports whether the topic's MinISR is above that of its sources.
func (m Mismatch) TooHigh() bool { return m.Have.MinISR > m.Want.MinISR }

// Remedy returns a sentence with the commands that remove the mismatch.
func (m Mismatch) Remedy() string {
	alter := fmt.Sprintf("`samsa topic alter %s -min-isr %d`", m.Topic, m.Want.MinISR)
	if !m.TooHigh() && m.Have.Replicas < m.Want.Replicas {
		return fmt.Sprintf("Give %s %d replicas with `samsa partition reassign`, then run %s.", m.Topic, m.Want.Replicas, alter)
	}
	return "Run " + alter + "."
}

// GroupMismatches checks the topics of a group of handlers. consumed lists the distinct topics that the
// group reads, with or without its own. lookUp returns the configuration of a topic if it exists.
func GroupMismatches(group string, consumed []partition.TopicConfig, lookUp func(name string) (partition.TopicConfig, bool)) (found []Mismatch) {
	exists := func(name string) bool { _, ok := lookUp(name); return ok }
	check := func(name string, sources ...partition.TopicConfig) {
		c, ok := lookUp(name)
		if _, role := Classify(c, exists); !ok || role == Application {
			return
		}
		if m, ok := FindMismatch(c, sources); ok {
			found = append(found, m)
		}
	}
	var sources []partition.TopicConfig
	for _, c := range consumed {
		if owner, role := Classify(c, exists); owner != group || !role.OfHandlers() {
			sources = append(sources, c)
		}
	}
	for _, name := range []string{DeadLetterTopic(group), RequeueTopic(group), WaitTopic(group, RequeueTopic(group)), ControlTopic(group)} {
		check(name, sources...)
	}
	for _, s := range sources {
		for _, name := range SourceTopics(group, s.Name) {
			check(name, s)
		}
	}
	return found
}
