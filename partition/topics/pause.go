package topics

import (
	"time"

	"github.com/samsalog/samsa/partition"
)

// PausedRetention is the Retention of the control topic of a paused group. It is the only stored form of a pause.
//
// A setting changes atomically, reaches all clients and brokers with the metadata, and is kept by every release,
// by backups and by Kafka. A record would expire from the control topic. In the dead-letter topic, earlier releases
// would either overwrite it or pass it to the handlers of that topic. A separate topic would need a new grant.
const PausedRetention = time.Hour + time.Millisecond

// A Finder looks topics up in the cluster's metadata.
type Finder interface {
	Topic(name string) (partition.Topic, bool)
}

// IsPaused reports whether an operator has paused the handlers of a group.
func IsPaused(metadata Finder, group string) bool {
	t, _ := metadata.Topic(ControlTopic(group))
	return t.Config.Retention == PausedRetention
}

// PausedGroup returns the group whose pause a topic stores, or "". It also returns "" if the topic's name has only
// the beginning of the group's.
func PausedGroup(c partition.TopicConfig) string {
	if c.Retention != PausedRetention {
		return ""
	}
	if group, _ := ParseName(c.Name); c.Name == ControlTopic(group) {
		return group
	}
	return ""
}
