package health

import (
	"context"
	"sync"
	"weak"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/handle"
)

const maxRememberedLetterCounts = 10_000

// letterCounts has the latest count of each dead-letter topic. A count must read past all deleted dead letters that await
// compaction, so it is repeated only if the topic has changed.
var letterCounts = struct {
	mu     sync.Mutex
	latest map[letterCountKey]letterCount
}{latest: make(map[letterCountKey]letterCount)}

// A letterCountKey includes the client, because another one may not be allowed to read the topic.
type letterCountKey struct {
	client weak.Pointer[samsa.Client]
	topic  partition.UUID
}

type letterCount struct {
	of      logExtent
	letters int
	more    bool
}

type logExtent struct {
	epoch      samsa.Epoch
	start, end samsa.Offset
}

// countLetters counts the dead letters of a group, up to a limit, given the state of their topic.
func (c *collector) countLetters(ctx context.Context, group string, t *Topic) (letterCount, error) {
	known, _ := c.router.View.Topic(t.Config.Name)
	if len(known.Partitions) == 0 || len(t.Partitions) == 0 {
		n, _, err := c.readLetterCount(ctx, group)
		return n, err
	}
	key := letterCountKey{weak.Make(c.client), known.ID}
	extent := logExtent{known.Partitions[0].Epoch, t.Partitions[0].Start, t.Partitions[0].HighWatermark}
	letterCounts.mu.Lock()
	n, ok := letterCounts.latest[key]
	letterCounts.mu.Unlock()
	if ok && n.of == extent {
		return n, nil
	}
	n, complete, err := c.readLetterCount(ctx, group)
	if complete {
		n.of = extent
		letterCounts.mu.Lock()
		defer letterCounts.mu.Unlock()
		if len(letterCounts.latest) == maxRememberedLetterCounts {
			clear(letterCounts.latest)
		}
		letterCounts.latest[key] = n
	}
	return n, err
}

// readLetterCount returns an error only if it has found no dead letter before it.
func (c *collector) readLetterCount(ctx context.Context, group string) (n letterCount, complete bool, _ error) {
	bytes := 0
	for letter, err := range handle.NewestLetters(ctx, c.client, group) {
		if err != nil && n.letters == 0 {
			return n, false, err
		}
		if n.more = err != nil || n.letters == maxDeadLettersCounted || bytes > maxDeadLetterBytes; n.more {
			return n, err == nil, nil
		}
		n.letters++
		bytes += len(letter.Record.Value)
	}
	return n, true, nil
}
