package jobs

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/partition/topics/deadletter"
	"github.com/samsalog/samsa/service/internal/logread"
)

// resolveIntents finds the jobs that have become dead letters since the commits that list them. After a
// crash, no later commit says so until a handler runs again.
func (g *groupView) resolveIntents(ctx context.Context) error {
	var intents []deadletter.Intent
	var sources []*source // of each intent
	for _, s := range g.sources {
		for _, intent := range s.commit.LetterIntents() {
			intents = append(intents, intent)
			sources = append(sources, s)
		}
	}
	if len(intents) == 0 || !g.hasDeadLetterTopic() {
		return nil
	}
	topic := topics.DeadLetterTopic(g.name)
	start, end, err := g.bounds(ctx, topic, 0)
	if err != nil {
		return err
	}
	letters, err := logread.FindLetters(ctx, g.router, topic, start, end, intents...)
	for i, s := range sources {
		if letters[i] != nil {
			s.dead[intents[i].Offset] = intents[i]
			delete(s.running, intents[i].Offset)
		}
	}
	return err
}

func (s *source) isDead(offset samsa.Offset) bool {
	_, ok := s.dead[offset]
	return ok
}
