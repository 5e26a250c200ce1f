package topics

import (
	"crypto/sha256"
	"fmt"
	"strings"
)

// WaitTopic returns the name of the topic in which the handlers of a group keep the waiting records
// of a source topic.
func WaitTopic(group, source string) string {
	sum := sha256.Sum256([]byte(group + "/" + source))
	suffix := fmt.Sprintf(".wait-%x", sum[:8])
	return group[:min(len(group), maxNameBytes-len(suffix))] + suffix
}

// WaitTopicGroup returns the group that a wait topic belongs to, shortened if its name is very long.
// ok is false if name is not that of a wait topic.
func WaitTopicGroup(name string) (group string, ok bool) {
	i := strings.LastIndex(name, ".wait-")
	if i <= 0 {
		return "", false
	}
	hash := name[i+len(".wait-"):]
	return name[:i], len(hash) == 16 && strings.Trim(hash, "0123456789abcdef") == ""
}
