package topicconfig

import "github.com/samsalog/samsa/partition"

// The defaults of retention.ms, retention.bytes and delete.retention.ms wait for handlers. The same values
// do not if they are set, so for these configs, the value does not tell whether it is.

// holds says which limits of a topic wait for handlers.
type holds struct{ age, size, tombstones bool }

func (cl Cluster) holdsOf(c partition.TopicConfig) holds {
	filled := c.WithDefaults(cl.Brokers, cl.InMemory)
	return holds{age: filled.HasDefaultRetention(), size: filled.HasDefaultSize(), tombstones: c.TombstoneRetention == 0}
}

// chosenDefaults returns the configs for which the user has chosen the value of a default that waits.
func (cl Cluster) chosenDefaults(c partition.TopicConfig) map[string]bool {
	actual, byValue := cl.holdsOf(c), cl.holdsOf(c.WithoutChoices())
	return map[string]bool{
		RetentionMs:     byValue.age && !actual.age,
		RetentionBytes:  byValue.size && !actual.size,
		DeleteRetention: c.TombstoneRetention == partition.DefaultTombstoneRetention,
	}
}

// keepUnstatedChoices returns next with the choice of before for each limit whose value stays, and whose config
// the request does not state.
func (cl Cluster) keepUnstatedChoices(before, next partition.TopicConfig, isStated func(name string) bool) partition.TopicConfig {
	was, is := cl.Effective(before), cl.Effective(next)
	if !isStated(RetentionMs) && is.Retention == was.Retention {
		next.Retention = before.Retention
		next.Defaults.Retention = before.Defaults.Retention
	}
	if !isStated(RetentionBytes) && is.RetentionBytes == was.RetentionBytes {
		next.RetentionBytes = before.RetentionBytes
		next.Defaults.RetentionBytes = before.Defaults.RetentionBytes
	}
	if !isStated(DeleteRetention) && is.TombstoneRetention == was.TombstoneRetention {
		next.TombstoneRetention = before.TombstoneRetention
	}
	return next
}
