package partition

// WithLife is the former name of [UUID.WithStartCount].
//
// Deprecated: Use [UUID.WithStartCount].
func (u UUID) WithLife(n uint64) UUID { return u.WithStartCount(n) }

// Life is the former name of [UUID.StartCount].
//
// Deprecated: Use [UUID.StartCount].
func (u UUID) Life() uint64 { return u.StartCount() }

// News is the former name of [Image.Supersedes].
//
// Deprecated: Use [Image.Supersedes].
func (m *Image) News(now Image) (bool, error) { return m.Supersedes(now) }
