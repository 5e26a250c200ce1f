// Package removal (engine internals) frees the disk space of deleted records in the background.
//
// Removing a file takes time in proportion to its size, about 0.3 s per gigabyte on ext4. So a deletion only
// records its decision durably, as a log's start offset or a directory's removal marker, and adds the files to
// the broker's [Queue]. The queue itself is not stored: the next process finds the files again.
//
// Three rules keep the delay invisible:
//
//   - A name is not reused while it is queued. See [Queue.Finish] and [Queue.Dirs].
//   - A write that lacks space removes queued files until it fits. See [Queue.MakeRoom].
//   - The broker evicts or rewrites records only if space is still short once the queue is empty.
//
// The package starts no goroutines and reads no clock, so a broker and the simulator run the same code.
//
// A broker follows these rules, each for the reason that follows it:
//
//   - One worker removes one file at a time. Logs take turns, and go before whole directories. Other files' fsyncs wait
//     for one removal at most, and no large deletion delays the erasure of expired records.
//   - A marker is durable before its directory is queued, and is removed after everything else is durably gone. A crash
//     leaves an intact replica, a marked directory or an empty one.
//   - A new replica avoids the names of queued directories. A log that starts anew first removes its queued segments. The
//     worker knows only names. For the same reason, truncation, Reset and compaction remove their files themselves.
//   - A write that lacks space removes queued files until it fits. Early compaction and rewrites first do the same. The
//     files count as used, but cause no rejection and no emergency measure.
//   - DeleteBefore and the role loop wait up to 100 ms for the queue, once until it has been empty. A small deletion, and
//     any on a test's instant disk, has freed its space and names when it takes effect.
//   - A failed removal is logged, and retried every 10 s. A failed sync stops the broker. The records are already
//     invisible.
//
// In-memory brokers, the metadata log and a log.Log on its own have no queue. Earlier releases remove the files at once
// when they open the directory.
package removal

import (
	"slices"
	"sync"

	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/log/vfs"
)

// A Queue removes one file at a time, on whichever goroutine calls it. Tasks for files take turns, and go before
// the directories, so that no large deletion delays the erasure of expired records.
//
// It is safe for concurrent use. A nil Queue is always empty, and accepts no tasks.
type Queue struct {
	onError func(dir string, err error)
	changed chan struct{}

	// turn is held while a task runs. It is a channel, because a mutex would stop the clock of a synctest bubble.
	turn chan struct{}

	mu     sync.Mutex    // guards the fields below; never held during I/O
	files  []*Task       // in the order of their turns
	dirs   []*Task       // oldest first
	failed []*Task       // wait for Retry
	idle   chan struct{} // closed when files and dirs become empty; nil while they are
}

var alreadyIdle = func() <-chan struct{} {
	closed := make(chan struct{})
	close(closed)
	return closed
}()

// NewQueue returns an empty queue. It calls onError, which must not use the queue, when a task fails.
func NewQueue(onError func(dir string, err error)) *Queue {
	return &Queue{onError: onError, changed: make(chan struct{}, 1), turn: make(chan struct{}, 1)}
}

// A Provider is a file system whose logs and data directory leave removals to a queue, unless that is nil.
type Provider interface {
	RemovalQueue() *Queue
}

// QueueOf returns the queue of a [Provider], and nil for any other file system.
func QueueOf(fsys vfs.FS) *Queue {
	if p, ok := fsys.(Provider); ok {
		return p.RemovalQueue()
	}
	return nil
}

// Add queues a task.
func (q *Queue) Add(t *Task) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.add(t)
}

func (q *Queue) add(t *Task) {
	list := q.listOf(t)
	*list = append(*list, t)
	if q.idle == nil {
		q.idle = make(chan struct{})
	}
	chans.Notify(q.changed)
}

func (q *Queue) listOf(t *Task) *[]*Task {
	if t.removesDir() {
		return &q.dirs
	}
	return &q.files
}

// Changed returns the channel that notifies the worker when a task is added, or fails.
func (q *Queue) Changed() <-chan struct{} {
	if q == nil {
		return nil
	}
	return q.changed
}

// Idle returns a channel that is closed once no task is ready to run, which may be now. Until then, it returns
// the same channel.
func (q *Queue) Idle() <-chan struct{} {
	if q == nil {
		return alreadyIdle
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.idle == nil {
		return alreadyIdle
	}
	return q.idle
}

// HasReady reports whether a task is ready to run.
func (q *Queue) HasReady() bool { return q.Idle() != alreadyIdle }

// IsEmpty reports whether all tasks are complete.
func (q *Queue) IsEmpty() bool { return len(q.tasks(func(*Task) bool { return true })) == 0 }

// HasReadyDirs reports whether a task for a directory is ready to run.
func (q *Queue) HasReadyDirs() bool {
	if q == nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.dirs) > 0
}

// Dirs returns the directories whose removal is incomplete.
func (q *Queue) Dirs() (dirs []string) {
	for _, t := range q.tasks((*Task).removesDir) {
		dirs = append(dirs, t.dir)
	}
	return dirs
}

// tasks returns the selected tasks, whether or not they have failed.
func (q *Queue) tasks(selected func(*Task) bool) (found []*Task) {
	if q == nil {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, list := range [][]*Task{q.files, q.dirs, q.failed} {
		for _, t := range list {
			if selected(t) {
				found = append(found, t)
			}
		}
	}
	return found
}

// RemoveWhile removes files as long as needed returns true and there are any. It calls needed at least once,
// and the last call sees the effect of all removals that were in progress. needed must not use the queue.
func (q *Queue) RemoveWhile(needed func() bool) {
	for {
		wasBusy := q.HasReady()
		if !needed() || !wasBusy {
			return
		}
		select {
		case q.turn <- struct{}{}:
		default:
			q.turn <- struct{}{}
			if !needed() { // the file of the previous turn was enough
				<-q.turn
				return
			}
		}
		q.removeNext()
		<-q.turn
	}
}

// MakeRoom returns the free space of the disk that holds dir, after removing files until want bytes are free.
func (q *Queue) MakeRoom(disk vfs.SpaceReporter, dir string, want int64) (free int64, err error) {
	q.RemoveWhile(func() bool {
		free, err = disk.Room(dir)
		return err == nil && free < want
	})
	return free, err
}

// removeNext removes one file, if there is any. The caller must hold the turn.
func (q *Queue) removeNext() {
	t := q.nextTask()
	if t == nil {
		return
	}
	done, err := t.step()
	if err != nil {
		q.onError(t.dir, err)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	switch list := q.listOf(t); {
	case err != nil:
		*list = (*list)[1:]
		q.failed = append(q.failed, t)
		chans.Notify(q.changed)
	case done:
		*list = (*list)[1:]
	case !t.removesDir():
		*list = append((*list)[1:], t)
	}
	q.notifyIfIdle()
}

func (q *Queue) nextTask() *Task {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case len(q.files) > 0:
		return q.files[0]
	case len(q.dirs) > 0:
		return q.dirs[0]
	}
	return nil
}

// notifyIfIdle closes q.idle if no task is ready. The caller must hold q.mu.
func (q *Queue) notifyIfIdle() {
	if q.idle != nil && len(q.files)+len(q.dirs) == 0 {
		close(q.idle)
		q.idle = nil
	}
}

// Finish removes the queued files of dir now, so that their names can be used again. It does not sync dir.
func (q *Queue) Finish(dir string) error {
	inDir := func(t *Task) bool { return t.dir == dir && !t.removesDir() }
	if len(q.tasks(inDir)) == 0 {
		return nil // without waiting for another directory's file
	}
	q.turn <- struct{}{}
	defer func() { <-q.turn }()
	for _, t := range q.tasks(inDir) {
		if err := t.Run(); err != nil {
			return err
		}
		q.drop(t)
	}
	return nil
}

func (q *Queue) drop(t *Task) {
	q.mu.Lock()
	defer q.mu.Unlock()
	same := func(other *Task) bool { return other == t }
	q.files = slices.DeleteFunc(q.files, same)
	q.failed = slices.DeleteFunc(q.failed, same)
	q.notifyIfIdle()
}

// HasFailed reports whether a task waits for [Queue.Retry].
func (q *Queue) HasFailed() bool {
	if q == nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.failed) > 0
}

// Retry makes the tasks that have failed ready again.
func (q *Queue) Retry() {
	if q == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, t := range q.failed {
		q.add(t)
	}
	q.failed = nil
}
