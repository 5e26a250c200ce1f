package log

// SetMargin sets the size of the margin, the space above the reserve that [Space.Claim] keeps free. Appends
// without a claim may use it. Call SetMargin before the first append.
func (s *Space) SetMargin(bytes int64) { s.marginBytes = bytes }

// Claim reserves space for an append of n bytes, after which [Space.Usable] must still be at least leave. That
// is negative for an append that may use part of the margin. Claim returns a [FullError] if there is too little.
// Otherwise the caller must call [Space.Release] after the append, so that concurrent appends cannot count on
// the same space.
//
// Unless leave is positive, it queries the file system only where the append would have to.
func (s *Space) Claim(n int, leave int64) error {
	claimed := s.claimedBytes.Add(int64(n))
	if s.fsys == nil || leave <= 0 && !s.InMargin() && claimed <= s.bytesUntilNextCheck.Load() {
		return nil
	}
	free, err := s.query(claimed)
	if keep := s.limit() + leave; err == nil && free-claimed < keep { // the append handles a failed query
		s.Release(n)
		return &FullError{Dir: s.dir, Room: free, Reserve: keep}
	}
	if err == nil {
		s.bytesUntilNextCheck.Add(int64(n)) // the query has allowed for the append
	}
	return nil
}

// Require queries the file system, and returns a [FullError] unless that many bytes are free. It returns nil if
// the query fails, because the write that follows handles such a disk.
func (s *Space) Require(free int64) error {
	if s.fsys == nil {
		return nil
	}
	actual, err := s.removals.MakeRoom(s.fsys, s.dir, free)
	if err == nil && actual < free {
		return &FullError{Dir: s.dir, Room: actual, Reserve: s.reserveBytes}
	}
	return nil
}

// Release ends a claim of n bytes.
func (s *Space) Release(n int) { s.claimedBytes.Add(-int64(n)) }

// Surplus returns the free space above the reserve at the latest query. It does not query the file system.
func (s *Space) Surplus() int64 { return s.lastFree.Load() - s.reserveBytes }

// InMargin reports whether the latest query has found less free space than the reserve and the margin.
func (s *Space) InMargin() bool { return s.Surplus() < s.marginBytes }

// limit returns the free space at which claims begin to fail.
func (s *Space) limit() int64 { return s.reserveBytes + s.marginBytes }
