package handle

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/keystate"
)

// isBookkeeping reports whether Samsa has written a record for itself, into a topic that otherwise has the
// application's values: a barrier or a receipt of a state, or the end marker of a dead-letter topic.
func isBookkeeping(client *samsa.Client, rec *samsa.Record) bool {
	if rec.Value == nil {
		return keystate.IsReserved(string(rec.Key))
	}
	return len(rec.Value) == 0 && string(rec.Key) == topics.DeadLetterEndKey && isDeadLetterTopic(client, rec.Topic)
}

// removesDeadLetter reports whether a handler's record is the tombstone of a dead letter. Its key is not one of the
// application, so a zero value would describe nothing.
func removesDeadLetter(ctx context.Context, rec *samsa.Record) bool {
	if rec.Value != nil {
		return false
	}
	attempt, ok := ctx.Value(attemptContextKey{}).(*attemptContext)
	return ok && isDeadLetterTopic(attempt.committer.client, rec.Topic)
}

func isDeadLetterTopic(client *samsa.Client, name string) bool {
	view := unexported.Router(client).View
	t, _ := view.Topic(name)
	_, role := topics.Classify(t.Config, func(other string) bool { _, exists := view.Topic(other); return exists })
	return role == topics.DeadLetters
}
