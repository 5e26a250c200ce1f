package table

import (
	"cmp"
	"container/list"
	"context"
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/samsalog/samsa/partition"
)

// A Value is the result of decoding a record. It has no type parameter, because this whole package would
// then be compiled again for each typed topic of a program.
type Value struct {
	Decoded any
	Err     error
}

// An Entry is a key with its value, or the deletion of a key.
type Entry struct {
	Key     string
	Value   Value
	Deleted bool
}

// A view is the published content of a table. It is safe for concurrent use.
type view struct {
	observed bool // the table reports to package samsatest; constant once it is open

	mu       sync.RWMutex // guards the fields below, and the watchers
	entries  map[string]*version
	watchers map[*watcher]struct{}
	bytes    int64 // of the entries
	status   status
}

// entryOverheadBytes is the memory of a version, and of its slots in the maps of the view and the state.
const entryOverheadBytes = 220

func (v *version) bytes() int64 {
	if v == nil {
		return 0
	}
	return entryOverheadBytes + int64(v.size)
}

// Bytes estimates the memory of the entries. It assumes that a value is as large as its encoding.
func (v *view) Bytes() int64 {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.bytes
}

// A status describes what a view reflects. It is replaced as a whole.
type status struct {
	cluster    partition.UUID
	topic      partition.UUID
	partitions []progress
	err        error         // why the table cannot follow its topic
	changed    chan struct{} // closed when the status is replaced
}

func newView() *view {
	return &view{entries: make(map[string]*version), watchers: make(map[*watcher]struct{}), status: status{changed: make(chan struct{})}}
}

func (v *view) currentStatus() status {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.status
}

// publish applies the changes and the new status in one step. Only one goroutine may call it.
func (v *view) publish(changes []change, next status) {
	v.mu.RLock()
	old, watched := v.status, len(v.watchers) > 0
	v.mu.RUnlock()
	if len(changes) == 0 && next.cluster == old.cluster && next.topic == old.topic && next.err == old.err && slices.Equal(next.partitions, old.partitions) {
		return
	}
	if watched {
		slices.SortFunc(changes, func(a, b change) int {
			return cmp.Or(cmp.Compare(a.sequence, b.sequence), strings.Compare(a.key, b.key))
		})
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.entries) == 0 {
		v.entries = make(map[string]*version, len(changes))
	}
	for _, c := range changes {
		before := v.entries[c.key]
		v.bytes += c.version.bytes() - before.bytes()
		if c.version == nil {
			delete(v.entries, c.key)
		} else {
			v.entries[c.key] = c.version
		}
		if before == c.version || before != nil && c.version != nil && before.origin == c.version.origin {
			continue
		}
		for w := range v.watchers {
			w.enqueue(c.key, before != nil, c.version != nil)
		}
	}
	close(old.changed)
	next.changed = make(chan struct{})
	v.status = next
}

// Get returns the value of a key, or the error that keeps the table from following its topic.
func (v *view) Get(key string) (value Value, ok bool, err error) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	if e := v.entries[key]; e != nil && v.status.err == nil {
		return e.value, true, nil
	}
	return value, false, v.status.err
}

// All returns an iterator over a snapshot of the entries, sorted by key.
func (v *view) All() iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		v.mu.RLock()
		snapshot, err := v.snapshot(), v.status.err
		v.mu.RUnlock()
		if err != nil {
			yield(Entry{}, err)
			return
		}
		yieldSorted(context.Background(), snapshot, yield)
	}
}

// snapshot returns all entries. The caller must hold mu.
func (v *view) snapshot() []change {
	all := make([]change, 0, len(v.entries))
	for key, e := range v.entries {
		all = append(all, change{key: key, version: e})
	}
	return all
}

// yieldSorted yields the entries of a snapshot, and reports whether the iteration may continue.
func yieldSorted(ctx context.Context, snapshot []change, yield func(Entry, error) bool) bool {
	slices.SortFunc(snapshot, func(a, b change) int { return strings.Compare(a.key, b.key) })
	for _, e := range snapshot {
		if ctx.Err() != nil || !yield(Entry{Key: e.key, Value: e.version.value}, nil) {
			return false
		}
	}
	return true
}

// Watch returns an iterator over a snapshot of the entries, and then over their changes. It ends when
// ctx is done, or with the error that keeps the table from following its topic.
func (v *view) Watch(ctx context.Context) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		w := &watcher{pending: make(map[string]*list.Element), goroutine: v.watcherGoroutine()}
		v.mu.Lock()
		v.watchers[w] = struct{}{}
		snapshot, err := v.snapshot(), v.status.err
		v.mu.Unlock()
		defer func() {
			v.mu.Lock()
			defer v.mu.Unlock()
			delete(v.watchers, w)
		}()
		if err == nil && !yieldSorted(ctx, snapshot, yield) {
			return
		}
		for err == nil && ctx.Err() == nil {
			e, found, status := v.nextChange(w)
			if found && !yield(e, nil) {
				return
			}
			if err = status.err; !found && err == nil {
				select {
				case <-status.changed:
				case <-ctx.Done():
				}
			}
		}
		if ctx.Err() == nil {
			yield(Entry{}, err)
		}
	}
}

// nextChange removes the first key from the watcher's queue, and returns its current entry.
func (v *view) nextChange(w *watcher) (e Entry, found bool, s status) {
	v.mu.RLock() // suffices, because only the watcher's own goroutine and publish use its queue
	defer v.mu.RUnlock()
	if e.Key, found = w.dequeue(); found {
		if current := v.entries[e.Key]; current != nil {
			e.Value = current.value
		} else {
			e.Deleted = true
		}
	}
	w.waiting = !found
	return e, found, v.status
}

// A watcher queues the keys whose changes it has not received yet. A key is queued at most once, and
// only if it is in the table or the watcher believes so. That bounds the queue for any delay.
type watcher struct {
	queue   list.List // of pendingKey
	pending map[string]*list.Element

	waiting   bool  // the loop has requested a change, and there was none
	goroutine int64 // see watcherGoroutine
}

type pendingKey struct {
	key   string
	known bool // the watcher has received a value for the key, and no deletion since
}

func (w *watcher) enqueue(key string, existed, exists bool) {
	switch e := w.pending[key]; {
	case e == nil:
		w.pending[key] = w.queue.PushBack(pendingKey{key, existed})
	case !exists && !e.Value.(pendingKey).known:
		w.queue.Remove(e)
		delete(w.pending, key)
	}
}

func (w *watcher) dequeue() (key string, ok bool) {
	if w.queue.Len() == 0 {
		return "", false
	}
	key = w.queue.Remove(w.queue.Front()).(pendingKey).key
	delete(w.pending, key)
	return key, true
}
