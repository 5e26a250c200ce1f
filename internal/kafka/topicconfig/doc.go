// Package topicconfig translates between Kafka's topic configs and a Samsa topic. It does no I/O.
//
// A topic stores two things. Its TopicConfig determines its behavior. Its KafkaConfigs record which
// names Kafka clients have set, and to what, because a TopicConfig cannot tell an explicit default
// from an unset name, and has no field for the names that only tune Kafka's own implementation.
//
// Samsa's clients, resizes and earlier releases change the TopicConfig alone. So the two are
// reconciled whenever they are read, and the TopicConfig wins: a field that differs from what the
// stored names imply counts as set, to the value that it has.
package topicconfig
