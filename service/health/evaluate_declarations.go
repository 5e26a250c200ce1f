package health

import (
	"fmt"
	"strings"

	"github.com/samsalog/samsa"
)

// evaluateDeclarations reports the topics that can lose records which an App on the client has declared to keep.
func (s *snapshot) evaluateDeclarations() {
	notCompacted, notKept := make(map[string]bool), make(map[string]bool) // several Apps may declare one topic
	for _, d := range s.declarations {
		name := d.Settings.Name
		stored, _ := s.topicConfig(name)
		if stored.Retention == 0 { // the topic is missing, or on Kafka, and this client may not read its configuration
			continue
		}
		if (d.Settings.Compact || d.Settings.CompactAndDelete) && !stored.Compact && !notCompacted[name] {
			notCompacted[name] = true
			consequence := "retention can delete the only value of a key"
			if stored.Retention == -1 && stored.RetentionBytes == -1 {
				consequence = "it keeps the older values of each key forever"
			}
			s.add(Problem{
				Kind: NotCompacted, Topic: name,
				Message: fmt.Sprintf("Topic %s is declared as compacted, but is not, so %s.", name, consequence),
				Remedy: fmt.Sprintf("If all its senders set keys, and no reader needs a key's older values, run `samsa topic alter %s -compact`. "+
					"Otherwise remove Compact from the declaration.", shellWord(name)),
			})
		}
		if flags := flagsToLiftLimits(stored, d.Settings); d.Kept && flags != "" && !notKept[name] {
			notKept[name] = true
			s.add(Problem{
				Kind: NotKept, Topic: name,
				Message: fmt.Sprintf("Topic %s is declared to keep its records until they are handled, but has a retention limit that can delete them earlier.", name),
				Remedy:  fmt.Sprintf("Run `samsa topic alter %s %s`, or declare the limit.", shellWord(name), flags),
			})
		}
	}
}

// flagsToLiftLimits returns the flags that raise the stored retention limits to the declared ones, or "" if none is lower.
func flagsToLiftLimits(stored, declared samsa.TopicConfig) string {
	var flags []string
	if isLowerLimit(stored.Retention, declared.Retention) {
		flags = append(flags, "-retention "+formatLimit(declared.Retention))
	}
	if isLowerLimit(stored.RetentionBytes, declared.RetentionBytes) {
		flags = append(flags, "-retention-bytes "+formatLimit(declared.RetentionBytes))
	}
	return strings.Join(flags, " ")
}

// isLowerLimit compares two limits for which -1 means none.
func isLowerLimit[T ~int64](a, b T) bool { return a != -1 && (b == -1 || a < b) }

func formatLimit[T ~int64](limit T) string {
	if limit == -1 {
		return "-1"
	}
	return fmt.Sprint(limit)
}
