package journal

import "sync/atomic"

// A task is background work of one log, of which at most one run is pending. It is safe for concurrent use.
type task struct{ state atomic.Int32 }

const (
	taskIdle = iota
	taskRequested
	taskRunning
)

func (t *task) request()        { t.state.CompareAndSwap(taskIdle, taskRequested) }
func (t *task) isPending() bool { return t.state.Load() != taskIdle }
func (t *task) finish()         { t.state.Store(taskIdle) }

func (t *task) begin() bool {
	return t.state.Load() == taskRequested && t.state.CompareAndSwap(taskRequested, taskRunning)
}

// RequestBufferWrite has the log's buffer written after the current round, before it is full.
func (m *RoundMember) RequestBufferWrite() { m.bufferWrite.request() }

// StartTasks must follow each round of the log. It passes the work that the log needs to start, which must
// run it in the background. Each log has its own, so a segment that hangs delays no other.
func (m *RoundMember) StartTasks(start func(task func())) {
	if m.bufferWrite.begin() {
		start(m.runBufferWrite)
	}
	if m.writeBack.begin() {
		start(m.runWriteBack)
	}
}

func (m *RoundMember) runBufferWrite() {
	defer m.bufferWrite.finish()
	_ = m.log.WriteBufferEarly() // the write at the buffer's deadline reports the error
}

func (m *RoundMember) runWriteBack() {
	defer m.writeBack.finish()
	j := m.journal
	defer j.writebacks.Add(-1)
	if j.fail(m.log.WriteBack()) != nil {
		j.requestMaintenance() // which reports a permanent failure
	}
}
