package kafka

import (
	"fmt"
	"strings"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
)

// kafkaMetadataTopic is the name of Kafka's metadata log, which no topic may have there.
const kafkaMetadataTopic = "__cluster_metadata"

// topicNames indexes the names of the existing topics by the two ways in which a new name can collide
// with them.
type topicNames struct {
	byLowerCase  map[string]string // Samsa's rule, because some file systems ignore case
	byMetricName map[string]string // Kafka's rule, because its metrics replace "." with "_"
}

func indexTopicNames(topics []partition.Topic) topicNames {
	names := topicNames{make(map[string]string, len(topics)), make(map[string]string, len(topics))}
	for _, t := range topics {
		name := t.Config.Name
		names.byLowerCase[strings.ToLower(name)], names.byMetricName[kafkaMetricName(name)] = name, name
	}
	return names
}

func kafkaMetricName(topic string) string { return strings.ReplaceAll(topic, ".", "_") }

// checkNew returns an error code and message unless a client may create a topic with that name.
func (n topicNames) checkNew(name string) (int16, *string) {
	if err := partition.CheckName(name); err != nil {
		return errcode.WithMessage(errcode.InvalidTopic, err.Error())
	}
	switch sameLetters, sameMetric := n.byLowerCase[strings.ToLower(name)], n.byMetricName[kafkaMetricName(name)]; {
	case sameLetters == name:
		return errcode.WithMessage(errcode.TopicAlreadyExists, fmt.Sprintf("topic %q exists", name))
	case sameLetters != "":
		return errcode.WithMessage(errcode.InvalidTopic, fmt.Sprintf("name %q differs from topic %q only by case; choose another", name, sameLetters))
	case sameMetric != "":
		return errcode.WithMessage(errcode.InvalidTopic, fmt.Sprintf(`name %q collides with topic %q, because Kafka treats "." and "_" alike; choose another`, name, sameMetric))
	case name == kafkaMetadataTopic:
		return errcode.WithMessage(errcode.InvalidRequest, fmt.Sprintf("Kafka reserves the name %q; choose another", name))
	}
	return adminError(cluster.CheckNotInternal(name))
}
