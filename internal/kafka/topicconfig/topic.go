package topicconfig

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxStoredBytes limits the KafkaConfigs of a topic, which every broker and client holds in memory.
const maxStoredBytes = 32 << 10

// A Cluster holds the properties of a cluster on which a topic's defaults depend.
type Cluster struct {
	Brokers  int // the number of brokers that store replicas; it only matters for a new topic
	InMemory bool
}

// An Op is one operation of IncrementalAlterConfigs.
type Op struct {
	Kind        kmsg.IncrementalAlterConfigOp
	Name, Value string
}

// Create returns a new topic, given its name, partitions, replicas and key hash in base. Fields
// that no operation sets stay zero, so the controller chooses their defaults.
func (cl Cluster) Create(base partition.TopicConfig, ops []Op) (partition.Topic, error) {
	for _, op := range ops {
		if d, ok := find(fixedDefinitions, op.Name); ok && op.Kind != kmsg.IncrementalAlterConfigOpDelete {
			value, err := d.normalize(op.Value)
			if err != nil {
				return partition.Topic{}, err
			}
			_ = d.set(&base, value) // accepts every valid value
		}
	}
	return cl.apply(partition.Topic{Config: base}, overrides{}, ops)
}

// Alter returns t after the operations. If they change nothing, the result is t itself. Otherwise
// the fields of configs that are not set are zero, or marked as defaults.
func (cl Cluster) Alter(t partition.Topic, ops []Op) (partition.Topic, error) {
	return cl.alter(t, cl.overridesOf(t), ops, func(name string) bool {
		return slices.ContainsFunc(ops, func(op Op) bool { return op.Name == name })
	})
}

// Replace is like [Cluster.Alter], but first resets all configs other than those in keep.
func (cl Cluster) Replace(t partition.Topic, ops []Op, keep ...string) (partition.Topic, error) {
	set := cl.overridesOf(t)
	maps.DeleteFunc(set, func(name, _ string) bool { return !slices.Contains(keep, name) })
	before := cl.overridesOf(t)
	return cl.alter(t, set, ops, func(name string) bool { return set[name] != before[name] })
}

// alter performs the operations on set. After that, isStated reports whether the request decides if a config
// is a choice or a default. A request that replaces all configs repeats the unchanged ones, and decides nothing about them.
func (cl Cluster) alter(t partition.Topic, set overrides, ops []Op, isStated func(name string) bool) (partition.Topic, error) {
	next, err := cl.apply(t, set, ops)
	if err != nil {
		return t, err
	}
	next.Config = cl.keepUnstatedChoices(t.Config, next.Config, isStated)
	sameHolds := cl.holdsOf(next.Config) == cl.holdsOf(t.Config)
	if sameHolds && maps.Equal(set, cl.overridesOf(t)) {
		return t, nil
	}
	return next, nil
}

// apply performs the operations on set, and returns t with the resulting configs.
func (cl Cluster) apply(t partition.Topic, set overrides, ops []Op) (partition.Topic, error) {
	for _, op := range ops {
		if err := set.apply(t.Config, op); err != nil {
			return t, err
		}
	}
	low, high := set[MinCompactionLag], set[MaxCompactionLag]
	if high != "" && number(low) > number(high) {
		return t, fmt.Errorf("%s is %s; it must not exceed %s, which is %s", MinCompactionLag, low, MaxCompactionLag, high)
	}
	if t.KafkaConfigs = set.encode(); len(t.KafkaConfigs) > maxStoredBytes {
		return t, fmt.Errorf("the configs take %d bytes; the limit is %d", len(t.KafkaConfigs), maxStoredBytes)
	}
	var err error
	t.Config, err = cl.derive(t.Config, set)
	return t, err
}

// derive returns the configuration that results from set. From base it takes the fields that no
// config can change.
func (cl Cluster) derive(base partition.TopicConfig, set overrides) (partition.TopicConfig, error) {
	c := fixedFields(base)
	c.Replicas = cl.Effective(c).Replicas // caps min.insync.replicas
	for _, d := range definitions {
		if value, ok := set[d.name]; ok && d.set != nil {
			if err := d.set(&c, value); err != nil {
				return base, fmt.Errorf("%s is %s; %w", d.name, value, err)
			}
		}
	}
	if set.keepsEverything() {
		c.Retention, c.RetentionBytes = -1, -1
	}
	c.Replicas = base.Replicas
	return c, nil
}

func fixedFields(c partition.TopicConfig) partition.TopicConfig {
	return partition.TopicConfig{
		Name: c.Name, Partitions: c.Partitions, Replicas: c.Replicas, Durability: c.Durability, KeyHash: c.KeyHash, KeyHistory: c.KeyHistory,
		Defaults: partition.TopicDefaults{KeyHash: c.Defaults.KeyHash},
	}
}

// Effective replaces every zero field of c by the value that it stands for, so that two
// configurations with the same values are equal, apart from their marks.
func (cl Cluster) Effective(c partition.TopicConfig) partition.TopicConfig {
	c = c.WithDefaults(cl.Brokers, cl.InMemory)
	defaultMaxLag := max(max(c.MinCompactionLag, 0)+partition.DefaultMaxCompactionLag, -1) // -1 after an overflow
	c.SegmentAge = cmp.Or(c.SegmentAge, -1)
	c.MinCompactionLag = cmp.Or(c.MinCompactionLag, -1)
	c.MaxCompactionLag = cmp.Or(c.MaxCompactionLag, defaultMaxLag)
	c.TombstoneRetention = cmp.Or(c.TombstoneRetention, partition.DefaultTombstoneRetention)
	c.MaxTimestampAge = cmp.Or(c.MaxTimestampAge, -1)
	c.MaxTimestampAhead = cmp.Or(c.MaxTimestampAhead, partition.MaxAhead)
	return c
}

// overridesOf returns the configs that are set on t, after reconciling its stored names with its
// TopicConfig.
func (cl Cluster) overridesOf(t partition.Topic) overrides {
	set, actual := decodeOverrides(t.KafkaConfigs), cl.Effective(t.Config)
	if set.keepsEverything() && (actual.Retention != -1 || actual.RetentionBytes != -1) {
		set[CleanupPolicy] = FormatCleanupPolicy(actual)
	}
	implied := func() partition.TopicConfig {
		c, _ := cl.derive(t.Config, set) // the values were validated when they were stored
		// Kafka has no KeyHistory, so the unlimited retention that it implies counts as set. A program
		// that copies the topic then passes it on.
		c.KeyHistory = false
		return cl.Effective(c)
	}
	c, chosen := implied(), cl.chosenDefaults(t.Config)
	for _, d := range definitions {
		if value := d.get(actual); value != d.get(c) || chosen[d.name] {
			set[d.name] = value
			c = implied()
		}
	}
	return set
}

// StoredOnly returns the configs of t that a topic without KafkaConfigs would not reflect, because
// no field of its TopicConfig holds their values.
func StoredOnly(t partition.Topic) (names []string) {
	set := decodeOverrides(t.KafkaConfigs)
	if set.keepsEverything() {
		names = append(names, CleanupPolicy)
	}
	for _, d := range definitions {
		if value, ok := set[d.name]; ok && d.set == nil && value != d.get(t.Config) {
			names = append(names, d.name)
		}
	}
	return names
}

// overrides holds the configs that are set on a topic, with normalized values.
type overrides map[string]string

// encode returns the value of Topic.KafkaConfigs: one line name=value for each config, sorted by
// name. This format is stored in the metadata log.
func (o overrides) encode() string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(o)) {
		text.WriteString(name + "=" + o[name] + "\n")
	}
	return text.String()
}

// decodeOverrides is the inverse of encode. It keeps names that only a later release knows.
func decodeOverrides(text string) overrides {
	o := make(overrides)
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		o[name] = value
	}
	return o
}

// keepsEverything reports whether the cleanup policy is empty, which turns retention off.
func (o overrides) keepsEverything() bool {
	policy, ok := o[CleanupPolicy]
	return ok && policy == ""
}

// apply performs one operation on the configs of a topic with the configuration c.
func (o overrides) apply(c partition.TopicConfig, op Op) error {
	if op.Kind == kmsg.IncrementalAlterConfigOpDelete {
		delete(o, op.Name) // as in Kafka, the name need not be set, or even known
		return nil
	}
	d, ok := find(definitions, op.Name)
	fixed := !ok
	if fixed {
		if d, ok = find(fixedDefinitions, op.Name); !ok {
			return fmt.Errorf("%.200s is not a configuration of topics; leave it out", op.Name)
		}
	}
	value := op.Value
	if op.Kind != kmsg.IncrementalAlterConfigOpSet {
		if d.valueType.kind != kmsg.ConfigTypeList {
			return fmt.Errorf("%s is not a list; set or delete it", d.name)
		}
		current, isSet := o[d.name]
		if !isSet {
			current = d.get(partition.TopicConfig{})
		}
		value = editList(current, op)
	}
	value, err := d.normalize(value)
	switch {
	case err != nil:
		return err
	case !fixed:
		o[d.name] = value
	case value != d.get(c):
		return fmt.Errorf("%s is %s, and is fixed when the topic is created", d.name, d.get(c))
	}
	return nil
}

// editList appends the items of op to a list, or subtracts them from it.
func editList(list string, op Op) string {
	items, given := splitList(list), splitList(op.Value)
	subtract := op.Kind == kmsg.IncrementalAlterConfigOpSubtract
	excluded := map[string]bool{"": true}
	if subtract {
		for _, item := range given {
			excluded[item] = true
		}
	} else {
		items = append(items, given...)
	}
	var result []string
	for _, item := range items {
		if !excluded[item] {
			result, excluded[item] = append(result, item), true
		}
	}
	return strings.Join(result, ",")
}

func (d definition) normalize(text string) (string, error) {
	value, err := d.valueType.normalize(strings.TrimSpace(text))
	if err != nil {
		return "", fmt.Errorf("%s is %.200q; %w", d.name, text, err)
	}
	return value, nil
}
