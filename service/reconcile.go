package service

import (
	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/topics"
)

// A change is a [topics.Change].
type change struct {
	field    string
	value    any
	settings samsa.TopicConfig
	refusal  string
}

func planChanges(stored, declared samsa.TopicConfig) (changes []change) {
	for _, c := range topics.PlanChanges(stored, declared) {
		changes = append(changes, change{c.Field, c.Value, c.Settings, c.Refusal})
	}
	return changes
}
