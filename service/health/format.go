package health

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/partition/topics"
)

// maxListedNames is the number of partitions, topics or groups that a message names.
const maxListedNames = 5

// formatList names the first few items, and counts the rest.
func formatList[T any](items []T, name func(T) string) string {
	var names []string
	for _, item := range items[:min(len(items), maxListedNames)] {
		names = append(names, name(item))
	}
	list := strings.Join(names, ", ")
	if rest := len(items) - len(names); rest > 0 {
		list += fmt.Sprintf(" and %d more", rest)
	}
	return list
}

func formatPartition(tp samsa.TopicPartition) string {
	return fmt.Sprintf("%s/%d", tp.Topic, tp.Partition)
}

func formatPartitions(all []samsa.TopicPartition) string {
	return formatList(internalLast(all), formatPartition)
}

// internalLast returns the partitions with those of Samsa's own topics at the end. Their names sort
// first, and would fill a message.
func internalLast(all []samsa.TopicPartition) []samsa.TopicPartition {
	var users, internal []samsa.TopicPartition
	for _, tp := range all {
		if topics.IsInternal(tp.Topic) {
			internal = append(internal, tp)
		} else {
			users = append(users, tp)
		}
	}
	return append(users, internal...)
}

// formatBrokers returns a list of IDs as the command takes it, such as "1,2,3".
func formatBrokers(ids []samsa.BrokerID) string {
	words := make([]string, len(ids))
	for i, id := range ids {
		words[i] = strconv.Itoa(int(id))
	}
	return strings.Join(words, ",")
}

// nameBrokers returns "broker 1" or "brokers 1,2".
func nameBrokers(ids []samsa.BrokerID) string {
	if len(ids) == 1 {
		return "broker " + formatBrokers(ids)
	}
	return "brokers " + formatBrokers(ids)
}

// isPlainWord reports whether a name means the same to a reader, a terminal and a shell.
func isPlainWord(name string) bool {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
	return name != "" && name[0] != '-' && strings.Trim(name, plain) == ""
}

// formatGroup returns a group's name for a message. Any client may choose the name, so an unusual
// one is quoted, which also escapes control characters.
func formatGroup(name string) string {
	if isPlainWord(name) {
		return name
	}
	return strconv.Quote(name)
}

// shellWord returns a group's name for a command that people will paste, or a placeholder if the
// name would need quoting, which differs between shells.
func shellWord(name string) string {
	if isPlainWord(name) {
		return name
	}
	return "GROUP"
}

// formatArchive returns an archive's name for a message and for a command, like formatGroup and
// shellWord. The name is usually a path or a URL.
func formatArchive(archive string) (name, word string) {
	if isPlainWord(strings.NewReplacer("/", "_", ":", "_").Replace(archive)) {
		return archive, archive
	}
	return strconv.Quote(archive), "ARCHIVE"
}

// formatLine returns a client's text as one line without control characters.
func formatLine(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !strconv.IsPrint(r) }), " ")
}

// formatCause returns the clause that appends an optional explanation to a sentence.
func formatCause(cause string) string {
	if cause == "" {
		return ""
	}
	return ": " + cause
}

// formatDuration rounds d down to the largest unit of which it has at least two.
func formatDuration(d time.Duration) string {
	switch {
	case d >= 48*time.Hour:
		return textfmt.Plural(int(d/(24*time.Hour)), "day")
	case d >= 2*time.Hour:
		return textfmt.Plural(int(d/time.Hour), "hour")
	case d >= 2*time.Minute:
		return textfmt.Plural(int(d/time.Minute), "minute")
	}
	return textfmt.Plural(int(d/time.Second), "second")
}
