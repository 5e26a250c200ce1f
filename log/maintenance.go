package log

// A ticketLock is granted in the order of the requests, so that a log that is flushed without pause
// cannot starve a truncation or a checkpoint. Log.mu guards it.
type ticketLock struct{ nextTicket, holder uint64 }

func (t ticketLock) held() bool { return t.holder != t.nextTicket }

// acquireMaintenanceLock waits for the maintenance lock. If the log is not writable by then, it
// returns an error instead.
func (l *Log) acquireMaintenanceLock() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acquireMaintenanceLockLocked()
	err := l.state.checkWritable()
	if err != nil {
		l.releaseMaintenanceLockLocked()
	}
	return err
}

// acquireMaintenanceLockLocked waits for the maintenance lock. l.mu must be held, and is released
// while waiting.
func (l *Log) acquireMaintenanceLockLocked() {
	t := &l.state.maintenance
	ticket := t.nextTicket
	for t.nextTicket++; t.holder != ticket; {
		l.stateChanged.Wait()
	}
}

func (l *Log) releaseMaintenanceLock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releaseMaintenanceLockLocked()
}

func (l *Log) releaseMaintenanceLockLocked() {
	l.state.maintenance.holder++
	l.stateChanged.Broadcast()
}
