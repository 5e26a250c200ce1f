package keyindex

import "path/filepath"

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

// forgetShortage lets all runs be attempted again. It also removes their partial files, because some file systems
// need space even for that. The caller must hold updateLock and lock.
func (x *Index) forgetShortage() {
	if x.shortage.err == nil || x.closed {
		return
	}
	x.shortage = shortage{}
	for _, name := range []string{flushTempName, mergeTempName} {
		_ = x.cfg.FS.Remove(filepath.Join(x.dir, name)) // usually it does not exist
	}
}
