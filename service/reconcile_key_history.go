package service

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
)

// ensureKeyHistory turns on the declared KeyHistory of an existing topic. It fails if that is not
// possible, because the program's calls depend on it. It must follow [App.applySafeChanges],
// because the topic can get no more partitions afterwards.
func (a *App) ensureKeyHistory(ctx context.Context, declared samsa.TopicConfig) error {
	router := unexported.Router(a.client)
	stored, _ := router.View.Topic(declared.Name)
	if !declared.KeyHistory || stored.Config.KeyHistory {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, alterTimeout)
	defer cancel()
	change := samsa.TopicConfig{Name: declared.Name, KeyHistory: true}
	if have := len(stored.Partitions); have < declared.Partitions {
		if err := router.TopicAdmin().CheckKeyHistoryChange(ctx, stored, change); err != nil {
			return err // the more likely cause
		}
		return fmt.Errorf("%w: it has %d partitions, and could get no more with KeyHistory; add the others, or declare that number",
			samsa.ErrInvalidTopic, have)
	}
	// A declared limit that is stored as the default would be lifted, unless the change names it.
	change.Defaults = stored.Config.Defaults
	if declared.Retention == stored.Config.Retention {
		change.Retention = declared.Retention
	}
	if declared.RetentionBytes == stored.Config.RetentionBytes {
		change.RetentionBytes = declared.RetentionBytes
	}
	if err := a.client.AlterTopic(ctx, change); err != nil {
		return err
	}
	a.logger.Info("topic setting changed", "topic", declared.Name, "setting", "KeyHistory", "value", true)
	return nil
}
