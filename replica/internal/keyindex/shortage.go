package keyindex

// A shortage describes the smallest run that did not fit on the disk (rule K8). The zero value means that all did.
type shortage struct {
	entries int64
	err     error
}

// note records that a run with that many entries did not fit.
func (s *shortage) note(entries int64, err error) {
	if !s.excludes(entries) {
		*s = shortage{entries, err}
	}
}

// excludes reports whether a run with that many entries should not be attempted.
func (s *shortage) excludes(entries int64) bool { return s.err != nil && entries >= s.entries }
