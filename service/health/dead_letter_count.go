package health

import (
	"context"

	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/lettercount"
)

var letterCounts = lettercount.Memo{Limit: maxDeadLettersCounted}

// countLetters counts the dead letters of a group, up to a limit, given the state of their topic.
func (c *collector) countLetters(ctx context.Context, group string, t *Topic) (lettercount.Count, error) {
	read := func() (lettercount.Count, bool, error) { return c.readLetterCount(ctx, group) }
	if len(t.Partitions) == 0 {
		n, _, err := read()
		return n, err
	}
	return letterCounts.Get(ctx, c.client, t.Config.Name, t.Partitions[0].Start, t.Partitions[0].HighWatermark, read)
}

// readLetterCount returns an error only if it has found no dead letter before it.
func (c *collector) readLetterCount(ctx context.Context, group string) (n lettercount.Count, complete bool, _ error) {
	bytes := 0
	for letter, err := range handle.NewestLetters(ctx, c.client, group) {
		if err != nil && n.Letters == 0 {
			return n, false, err
		}
		if n.More = err != nil || n.Letters == maxDeadLettersCounted || bytes > maxDeadLetterBytes; n.More {
			return n, err == nil, nil
		}
		n.Letters++
		bytes += len(letter.Record.Value)
	}
	return n, true, nil
}
