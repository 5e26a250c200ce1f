package service

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/keystate"
)

// A handler may read one of Samsa's own topics. If the App can tell, it leaves the creation to the topic's owner.
// But the state or the dead letters of a service that has never run look like any other topic. The App creates
// those as ordinary topics, and their owner adopts them at its first start.

// isLeftToOwner reports whether a declared topic is missing, and another part or service has to create it.
func (a *App) isLeftToOwner(ctx context.Context, t *declaredTopic) bool {
	router := unexported.Router(a.client)
	if _, err := router.Find(ctx, t.name); !errors.Is(err, samsa.ErrUnknownTopic) {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	switch owner, role := topics.ParseName(t.name); role {
	case topics.Application:
		_, isOwnState := a.states[t.name]
		_, hasOwnerTopic := router.View.Topic(topics.StateOwnerTopic(t.name))
		return isOwnState || hasOwnerTopic
	case topics.Inbox, topics.Timers:
		return a.processes[owner] == nil
	case topics.DeadLetters, topics.Requeue:
		return slices.Contains(a.groups, owner)
	case topics.Cron:
		return !slices.ContainsFunc(a.groups, func(group string) bool { return topics.CronTopic(group) == t.name })
	case topics.Receipts:
		return t.settings == samsa.TopicConfig{Name: t.name}
	default:
		return true
	}
}

// adoptStates applies [keystate.Adopt] to the states of the App's handlers.
func (a *App) adoptStates(ctx context.Context) {
	a.mu.Lock()
	states := maps.Clone(a.states)
	a.mu.Unlock()
	limited, cancel := context.WithTimeout(ctx, alterTimeout)
	defer cancel()
	for name, h := range states {
		if err := keystate.Adopt(limited, a.client, name, h.input.name); err != nil && !errors.Is(err, samsa.ErrUnknownTopic) {
			a.logger.Debug("state topic not adopted", "topic", name, "error", err) // its handler reports the consequence
		}
	}
}
