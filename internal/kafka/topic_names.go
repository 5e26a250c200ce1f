package kafka

import (
	"fmt"
	"strings"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
)

// topicNames maps the names of the existing topics, in lower case, to their actual spelling. Names must
// differ by more than case, because some file systems ignore it.
type topicNames map[string]string

func indexTopicNames(topics []partition.Topic) topicNames {
	names := make(topicNames, len(topics))
	for _, t := range topics {
		names[strings.ToLower(t.Config.Name)] = t.Config.Name
	}
	return names
}

// checkNew returns an error code and message unless a client may create a topic with that name. Unlike
// Kafka, and like earlier releases, it allows "a_b" beside "a.b", and "__cluster_metadata".
func (n topicNames) checkNew(name string) (int16, *string) {
	if err := partition.CheckName(name); err != nil {
		return errcode.WithMessage(errcode.InvalidTopic, err.Error())
	}
	switch sameLetters := n[strings.ToLower(name)]; {
	case sameLetters == name:
		return errcode.WithMessage(errcode.TopicAlreadyExists, fmt.Sprintf("topic %q exists", name))
	case sameLetters != "":
		return errcode.WithMessage(errcode.InvalidTopic, fmt.Sprintf("name %q differs from topic %q only by case; choose another", name, sameLetters))
	}
	return adminError(cluster.CheckNotInternal(name))
}
