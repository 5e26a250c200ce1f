package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A setting is one configuration of a topic, by Kafka's name.
type setting struct {
	name string
	kind kmsg.ConfigType
	show func(samsa.TopicConfig) string
	set  func(*samsa.TopicConfig, string) error // zero fields of a TopicConfig mean the default, or no change
	doc  string
}

var settings = []setting{
	{
		"cleanup.policy", kmsg.ConfigTypeList,
		func(c samsa.TopicConfig) string {
			switch {
			case c.CompactAndDelete:
				return "compact,delete"
			case c.Compact:
				return "compact"
			}
			return "delete"
		},
		func(c *samsa.TopicConfig, v string) error {
			switch strings.ReplaceAll(v, " ", "") {
			case "compact":
				c.Compact, c.CompactAndDelete = true, false
			case "compact,delete", "delete,compact":
				c.Compact, c.CompactAndDelete = true, true
			case "delete":
				c.Compact, c.CompactAndDelete = false, false
			default:
				return fmt.Errorf("is %q; it may be delete, compact or both", v)
			}
			return nil
		},
		"delete drops old segments. compact keeps the newest record of each key. Both can be combined. Neither can be taken from a compacted topic.",
	},
	fixed("compression.type", "producer", "Batches stay as the producer has compressed them."),
	{
		"max.message.bytes", kmsg.ConfigTypeInt,
		func(c samsa.TopicConfig) string { return strconv.Itoa(c.MaxBatchBytes) },
		func(c *samsa.TopicConfig, v string) error { return whole(v, 1, &c.MaxBatchBytes) },
		"The largest batch that the topic takes. It can be raised, but not lowered.",
	},
	fixed("message.timestamp.type", "CreateTime", "A record has the time that its producer gives it."),
	{
		"min.insync.replicas", kmsg.ConfigTypeInt,
		func(c samsa.TopicConfig) string { return strconv.Itoa(c.MinISR) },
		func(c *samsa.TopicConfig, v string) error { return whole(v, 1, &c.MinISR) },
		"How many in-sync replicas a record with acks=all needs.",
	},
	{
		"retention.bytes", kmsg.ConfigTypeLong,
		func(c samsa.TopicConfig) string { return strconv.FormatInt(c.RetentionBytes, 10) },
		func(c *samsa.TopicConfig, v string) error { return whole(v, -1, &c.RetentionBytes) },
		"How many bytes of each partition are kept, at least. -1 means no limit.",
	},
	{
		"retention.ms", kmsg.ConfigTypeLong,
		func(c samsa.TopicConfig) string {
			if c.Retention < 0 {
				return "-1"
			}
			return strconv.FormatInt(c.Retention.Milliseconds(), 10)
		},
		func(c *samsa.TopicConfig, v string) error {
			var ms int64
			if err := whole(v, -1, &ms); err != nil {
				return err
			}
			if c.Retention = -1; ms > 0 && ms <= int64(1<<63-1)/int64(time.Millisecond) { // longer is for ever
				c.Retention = time.Duration(ms) * time.Millisecond
			}
			return nil
		},
		"How long a record is kept, at least, in milliseconds. -1 means for ever.",
	},
	{
		"segment.bytes", kmsg.ConfigTypeInt,
		func(c samsa.TopicConfig) string { return strconv.FormatInt(c.SegmentBytes, 10) },
		func(c *samsa.TopicConfig, v string) error { return whole(v, 1, &c.SegmentBytes) },
		"The size at which a new segment file begins. It is settled when the topic is created.",
	},
	durationSetting(segmentAge, func(c *samsa.TopicConfig) *time.Duration { return &c.SegmentAge }, math.MaxInt64,
		"The longest time for which a segment takes new records. Segments also roll as often as retention and compaction require."),
	durationSetting(minCompactionLag, func(c *samsa.TopicConfig) *time.Duration { return &c.MinCompactionLag }, 0,
		"How long a record is safe from compaction."),
	durationSetting(maxCompactionLag, func(c *samsa.TopicConfig) *time.Duration { return &c.MaxCompactionLag }, math.MaxInt64,
		"The time within which compaction removes an overwritten or deleted value."),
	durationSetting(tombstoneRetention, func(c *samsa.TopicConfig) *time.Duration { return &c.TombstoneRetention }, math.MaxInt64,
		"How long a tombstone stays after compaction has removed the values that it deletes."),
	{
		"samsa.key.hash", kmsg.ConfigTypeString,
		func(c samsa.TopicConfig) string { return c.KeyHash.String() },
		func(c *samsa.TopicConfig, v string) error {
			for _, h := range []samsa.KeyHash{samsa.Murmur2, samsa.XXHash64} {
				if v == h.String() {
					c.KeyHash = h
					return nil
				}
			}
			return fmt.Errorf("is %q; it may be %v or %v", v, samsa.Murmur2, samsa.XXHash64)
		},
		"The function from a key to its partition, for Samsa's own producers. It is settled when the topic is created.",
	},
	{
		"samsa.durability", kmsg.ConfigTypeString,
		func(c samsa.TopicConfig) string { return c.Durability.String() },
		func(c *samsa.TopicConfig, v string) error {
			for _, d := range []samsa.Durability{samsa.Synced, samsa.Replicated, samsa.Unsynced} {
				if v == d.String() {
					c.Durability = d
					return nil
				}
			}
			return fmt.Errorf("is %q; it may be synced, replicated or unsynced", v)
		},
		"What an answer with acks=all promises. synced: the record is on the disk of every in-sync replica. replicated and unsynced: it is in their memory.",
	},
}

// fixed returns a setting that has one value.
func fixed(name, value, doc string) setting {
	return setting{
		name, kmsg.ConfigTypeString,
		func(samsa.TopicConfig) string { return value },
		func(_ *samsa.TopicConfig, v string) error {
			if v != value {
				return fmt.Errorf("is %q; it may only be %s", v, value)
			}
			return nil
		},
		doc,
	}
}

// whole reads a number. Zero has no meaning in Kafka that a topic of Samsa can have.
func whole[T int | int64](text string, least int64, into *T) error {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < least || n == 0 || int64(T(n)) != n {
		return fmt.Errorf("is %q; it must be a number of %d or more, and not 0", text, least)
	}
	*into = T(n)
	return nil
}

// configure changes a configuration by Kafka's names. A nil value means the default of a topic with that many
// replicas.
func configure(c *samsa.TopicConfig, replicas int, name string, value *string) error {
	i := slices.IndexFunc(settings, func(s setting) bool { return s.name == name })
	if i < 0 {
		return fmt.Errorf("%s is not a configuration of Samsa's topics; leave it out", name)
	}
	if value == nil {
		text := settings[i].show(usual(replicas))
		value = &text
	}
	if err := settings[i].set(c, *value); err != nil {
		return fmt.Errorf("%s %w", name, err)
	}
	return nil
}

// usual returns the defaults of a topic with that many replicas.
func usual(replicas int) samsa.TopicConfig {
	return samsa.TopicConfig{Replicas: replicas}.WithDefaults(3, false)
}

// A shown configuration is what a client sees of it.
type shown struct {
	name, value string
	usual       string // the default
	kind        kmsg.ConfigType
	fixed       bool // it has one value
	doc         string
}

// config returns the configuration as the client has asked for it.
func (s shown) config(r *kmsg.DescribeConfigsRequest) kmsg.DescribeConfigsResponseResourceConfig {
	y := kmsg.NewDescribeConfigsResponseResourceConfig()
	y.Name, y.Value, y.ConfigType, y.IsDefault, y.ReadOnly = s.name, &s.value, s.kind, s.value == s.usual, s.fixed
	if y.Source = kmsg.ConfigSourceDynamicTopicConfig; y.IsDefault {
		y.Source = kmsg.ConfigSourceDefaultConfig
	}
	if r.IncludeDocumentation {
		y.Documentation = &s.doc
	}
	if r.IncludeSynonyms { // where the value comes from, and what it would be otherwise
		add := func(value string, source kmsg.ConfigSource) {
			y.ConfigSynonyms = append(y.ConfigSynonyms, kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{Name: s.name, Value: &value, Source: source})
		}
		if !y.IsDefault {
			add(s.value, y.Source)
		}
		add(s.usual, kmsg.ConfigSourceDefaultConfig)
	}
	return y
}

// ofBroker returns the configuration of a broker. Tools want to know the release.
func (l *Listener) ofBroker() []shown {
	auto := strconv.FormatBool(l.cfg.AutoCreate)
	return []shown{
		{"inter.broker.protocol.version", "4.0", "4.0", kmsg.ConfigTypeString, true, "The release of Kafka whose requests are served."},
		{"auto.create.topics.enable", auto, auto, kmsg.ConfigTypeBoolean, true, "Whether a topic is created when a client first asks for it."},
	}
}

// ofTopic returns the configuration of a topic.
func ofTopic(c samsa.TopicConfig) (all []shown) {
	for _, s := range settings {
		one := s.name == "compression.type" || s.name == "message.timestamp.type"
		all = append(all, shown{s.name, s.show(c), s.show(usual(c.Replicas)), s.kind, one, s.doc})
	}
	return all
}

// describeConfigs shows the configuration of topics and brokers.
func (c *conn) describeConfigs(ctx context.Context, r *kmsg.DescribeConfigsRequest) kmsg.Response {
	a := kmsg.NewPtrDescribeConfigsResponse()
	type resource struct {
		kind kmsg.ConfigResourceType
		name string
	}
	for _, q := range distinct(r.Resources, func(q kmsg.DescribeConfigsRequestResource) resource { return resource{q.ResourceType, q.ResourceName} }) {
		x := kmsg.NewDescribeConfigsResponseResource()
		x.ResourceType, x.ResourceName = q.ResourceType, q.ResourceName
		var all []shown
		switch q.ResourceType {
		case kmsg.ConfigResourceTypeTopic:
			var t partition.Topic
			if t, x.ErrorCode = c.topicFor(ctx, samsa.OpDescribe, q.ResourceName); x.ErrorCode == 0 {
				all = ofTopic(t.Config)
			}
		case kmsg.ConfigResourceTypeBroker:
			all = c.l.ofBroker()
		default:
			x.ErrorCode, x.ErrorMessage = refuse(invalidRequest, "only topics and brokers have configurations")
		}
		for _, s := range all {
			if q.ConfigNames == nil || slices.Contains(q.ConfigNames, s.name) {
				x.Configs = append(x.Configs, s.config(r))
			}
		}
		a.Resources = append(a.Resources, x)
	}
	return a
}

// alterConfigs changes the configuration of topics.
func (c *conn) alterConfigs(ctx context.Context, r *kmsg.IncrementalAlterConfigsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	a := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for _, q := range r.Resources {
		x := kmsg.NewIncrementalAlterConfigsResponseResource()
		x.ResourceType, x.ResourceName = q.ResourceType, q.ResourceName
		x.ErrorCode, x.ErrorMessage = c.alterConfig(ctx, q, r.ValidateOnly)
		a.Resources = append(a.Resources, x)
	}
	return a
}

// replaceConfigs sets the configuration of topics. What the client does not name gets its default, if it can be
// changed at all.
func (c *conn) replaceConfigs(ctx context.Context, r *kmsg.AlterConfigsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	a := kmsg.NewPtrAlterConfigsResponse()
	for _, q := range r.Resources {
		change := kmsg.NewIncrementalAlterConfigsRequestResource()
		change.ResourceType, change.ResourceName = q.ResourceType, q.ResourceName
		add := func(name string, value *string) {
			s := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
			if s.Name, s.Value = name, value; value == nil {
				s.Op = kmsg.IncrementalAlterConfigOpDelete
			}
			change.Configs = append(change.Configs, s)
		}
		for _, name := range []string{"min.insync.replicas", "retention.bytes", "retention.ms", segmentAge, minCompactionLag, maxCompactionLag, tombstoneRetention} {
			if !slices.ContainsFunc(q.Configs, func(s kmsg.AlterConfigsRequestResourceConfig) bool { return s.Name == name }) {
				add(name, nil)
			}
		}
		for _, s := range q.Configs {
			add(s.Name, s.Value)
		}
		x := kmsg.NewAlterConfigsResponseResource()
		x.ResourceType, x.ResourceName = q.ResourceType, q.ResourceName
		x.ErrorCode, x.ErrorMessage = c.alterConfig(ctx, change, r.ValidateOnly)
		a.Resources = append(a.Resources, x)
	}
	return a
}

// throttles are configurations that kafka-reassign-partitions.sh deletes after each move.
var throttles = []string{
	"leader.replication.throttled.rate", "follower.replication.throttled.rate", "replica.alter.log.dirs.io.max.bytes.per.second",
	"leader.replication.throttled.replicas", "follower.replication.throttled.replicas",
}

func (c *conn) alterConfig(ctx context.Context, q kmsg.IncrementalAlterConfigsRequestResource, dry bool) (int16, *string) {
	q.Configs = slices.DeleteFunc(q.Configs, func(s kmsg.IncrementalAlterConfigsRequestResourceConfig) bool {
		return s.Op == kmsg.IncrementalAlterConfigOpDelete && slices.Contains(throttles, s.Name)
	})
	switch {
	case q.ResourceType == kmsg.ConfigResourceTypeBroker && len(q.Configs) == 0:
		return 0, nil // nothing changes
	case q.ResourceType != kmsg.ConfigResourceTypeTopic:
		return refuse(invalidRequest, "only the configurations of topics can be changed; those of brokers are in samsa.Config")
	}
	t, code := c.topicFor(ctx, samsa.OpAlter, q.ResourceName)
	if code != 0 {
		return code, nil
	}
	change, err := changeOf(t.Config, q.Configs)
	if err != nil {
		return refuse(invalidConfig, err.Error())
	}
	change = c.withinLevel(ctx, t.Config, change)
	if dry {
		next, err := t.Config.With(change)
		return configError(cmp.Or(err, next.Validate()))
	}
	return configError(c.l.cfg.Client.AlterTopic(ctx, change))
}

// changeOf translates the changes that a client asks for.
func changeOf(current samsa.TopicConfig, configs []kmsg.IncrementalAlterConfigsRequestResourceConfig) (samsa.TopicConfig, error) {
	change, resetMaxLag := samsa.TopicConfig{Name: current.Name}, false
	for _, s := range configs {
		if s.Op == kmsg.IncrementalAlterConfigOpDelete {
			s.Value = nil
		} else if s.Op != kmsg.IncrementalAlterConfigOpSet || s.Value == nil {
			return change, errors.New(s.Name + " can only be set or deleted")
		}
		if err := configure(&change, current.Replicas, s.Name, s.Value); err != nil {
			return change, err
		}
		switch {
		case s.Name == maxCompactionLag:
			resetMaxLag = s.Value == nil
		case s.Name != "cleanup.policy":
		case current.Compact && !change.Compact:
			return change, errors.New("cleanup.policy stays compact: copy the records to another topic")
		case current.CompactAndDelete && !change.CompactAndDelete:
			return change, errors.New("cleanup.policy stays compact,delete: to stop the deletion, set retention.ms and retention.bytes to -1")
		}
	}
	if resetMaxLag {
		change.MaxCompactionLag = defaultMaxLag(cmp.Or(change.MinCompactionLag, current.MinCompactionLag))
	}
	return change, nil
}

// configError is explain for an error that is about a configuration.
func configError(err error) (int16, *string) {
	code, text := explain(err)
	if code == invalidTopic || errors.Is(err, partition.Unsupported) {
		code = invalidConfig
	}
	return code, text
}
