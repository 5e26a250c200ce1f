package group
import "strings"
func compareTopicName(t Topic, name string) int { return strings.Compare(t.Name, name) }
