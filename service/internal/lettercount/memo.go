package lettercount

import (
	"context"
	"sync"
	"weak"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster/follow"
	"github.com/samsalog/samsa/internal/unexported"
)

const maxTopics = 10_000

// A Count is the number of a group's dead letters, up to a limit.
type Count struct {
	Letters int
	More    bool // the count has stopped early
}

// A Memo has the latest count of each dead-letter topic. It is safe for concurrent use.
type Memo struct {
	Limit int // of a Count

	mu     sync.Mutex
	latest map[key]entry
}

// A key includes the client, because another one may not be allowed to read the topic.
type key struct {
	client weak.Pointer[samsa.Client]
	topic  string
}

type entry struct {
	extent extent
	count  Count
}

type extent struct {
	source     follow.Source
	start, end samsa.Offset
}

// Get returns the count of a topic whose log has the given bounds. It calls read unless it has one for them or the topic
// has an index, and keeps the result if that is complete.
func (m *Memo) Get(ctx context.Context, client *samsa.Client, topic string, start, end samsa.Offset, read func() (_ Count, complete bool, _ error)) (Count, error) {
	source := unexported.Router(client).Source(topic, 0)
	k, current := key{weak.Make(client), topic}, extent{source, start, end}
	m.mu.Lock()
	known, ok := m.latest[k]
	m.mu.Unlock()
	if ok && known.extent == current {
		return known.count, nil
	}
	if n, ok := fromIndex(ctx, client, topic, start, end); ok {
		count := Count{Letters: min(n, m.Limit), More: n > m.Limit}
		m.put(k, entry{current, count})
		return count, nil
	}
	count, complete, err := read()
	if complete {
		m.put(k, entry{current, count})
	}
	return count, err
}

func (m *Memo) put(k key, e entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.latest == nil || len(m.latest) == maxTopics {
		m.latest = make(map[key]entry)
	}
	m.latest[k] = e
}
