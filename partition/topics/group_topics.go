package topics

// Queues returns the topics from which a group of handlers reads the records of a source, in the order in which a
// record can pass through them. An unfinished record is in one of them, or in the [WaitTopic] of one.
func Queues(group, source string) []string {
	return []string{source, RequeueTopic(group), ForwardTopic(group, source)}
}

// SharedTopics returns the topics of a group of handlers that belong to no single source, in the order of removal.
func SharedTopics(group string) []string {
	return []string{WaitTopic(group, RequeueTopic(group)), RequeueTopic(group), DeadLetterTopic(group), ControlTopic(group)}
}

// SourceTopics returns the topics that a group of handlers keeps for one source.
func SourceTopics(group, source string) []string {
	forward := ForwardTopic(group, source)
	return []string{WaitTopic(group, source), forward, WaitTopic(group, forward)}
}

// SourceTopicPrefixes returns the prefixes of a group's [SourceTopics] for all sources.
func SourceTopicPrefixes(group string) []string {
	withoutHash := func(name string) string { return name[:len(name)-2*hashBytes] }
	return []string{withoutHash(WaitTopic(group, "")), withoutHash(ForwardTopic(group, ""))}
}
