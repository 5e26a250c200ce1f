package kafka

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/topicconfig"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// describeBrokerConfigs returns the broker configs that tools read: the defaults of topics, and a
// few facts about the listener. All are read-only. The empty name stands for the dynamic defaults
// of all brokers, of which there are none.
func (l *Listener) describeBrokerConfigs(name string) ([]topicconfig.Entry, int16, *string) {
	if code, text := l.checkBrokerResource(name); code != 0 || name == "" {
		return nil, code, text
	}
	cl := l.topicConfigs()
	all, defaults := cl.BrokerDefaults(), cl.Effective(samsa.TopicConfig{Partitions: l.cfg.DefaultPartitions})
	add := func(name string, kind kmsg.ConfigType, value any, documentation string) {
		text := fmt.Sprint(value)
		all = append(all, topicconfig.Entry{
			Name: name, Value: text, Source: kmsg.ConfigSourceDefaultConfig, Type: kind, ReadOnly: true, Documentation: documentation,
			DefaultName: name, DefaultValue: text,
		})
	}
	add("node.id", kmsg.ConfigTypeInt, name, "The ID of the broker.")
	add("broker.id", kmsg.ConfigTypeInt, name, "The ID of the broker.")
	add("inter.broker.protocol.version", kmsg.ConfigTypeString, "4.0", "The release of Kafka whose requests are served.")
	add("auto.create.topics.enable", kmsg.ConfigTypeBoolean, l.cfg.AutoCreate, "Whether a topic is created when a client first asks for it.")
	add("delete.topic.enable", kmsg.ConfigTypeBoolean, true, "Whether topics can be deleted.")
	add("num.partitions", kmsg.ConfigTypeInt, defaults.Partitions, "The default number of partitions of a topic.")
	add("default.replication.factor", kmsg.ConfigTypeInt, defaults.Replicas, "The default number of replicas: one per broker, up to 3.")
	add("log.retention.ms", kmsg.ConfigTypeLong, defaults.Retention.Milliseconds(), "The default of retention.ms.")
	add("log.retention.hours", kmsg.ConfigTypeInt, int(defaults.Retention.Hours()), "The default of retention.ms, in hours.")
	add("log.cleaner.enable", kmsg.ConfigTypeBoolean, true, "Whether topics can be compacted.")
	add("socket.request.max.bytes", kmsg.ConfigTypeInt, maxProduceBytes, "The size of the largest Produce request.")
	add("connections.max.idle.ms", kmsg.ConfigTypeLong, idleTimeout.Milliseconds(), "How long a connection stays open without requests.")
	return all, 0, nil
}

// alterBrokerConfigs accepts only deletions, which have nothing to do because no broker config is ever
// set. kafka-reassign-partitions.sh deletes the replication throttles after every reassignment.
func (l *Listener) alterBrokerConfigs(change configChange) (int16, *string) {
	if slices.ContainsFunc(change.ops, func(op topicconfig.Op) bool { return op.Kind != kmsg.IncrementalAlterConfigOpDelete }) {
		return errcode.WithMessage(errcode.InvalidRequest, "only the configs of topics can be changed; those of brokers are in samsa.Config")
	}
	return l.checkBrokerResource(change.name)
}

// checkBrokerResource validates the name of a broker resource. Any listener responds for any broker.
func (l *Listener) checkBrokerResource(name string) (int16, *string) {
	n, err := strconv.ParseInt(name, 10, 32)
	id := samsa.BrokerID(n)
	if _, known := l.router.View.Broker(id); name == "" || err == nil && (known || id == l.localBrokerID) {
		return 0, nil
	}
	return errcode.WithMessage(errcode.InvalidRequest, fmt.Sprintf("%.100q is not the ID of a broker", name))
}
