package log

// OnlyWrites reports whether an append of n bytes in an epoch would only write them. If it
// returns false, the append also opens a file, begins a segment or an epoch, or syncs names.
// On a slow disk that may take long. Only the writer may call OnlyWrites.
func (l *Log) OnlyWrites(epoch Epoch, n int) bool {
	return !l.resting.Load() && l.state.epochs.last() == epoch && !l.unsaved && !l.unsynced &&
		l.activeTakes(n, l.End()+Offset(n))
}
