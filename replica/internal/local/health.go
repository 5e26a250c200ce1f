package local

import (
	"sync/atomic"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/replica/internal/scrub"
)

// A Health tracks whether a replica's log is damaged on disk. Its methods may be called
// concurrently, except for [Health.IsDamagePersisted], [Health.MarkDamagePersisted] and
// [Health.Recover].
type Health struct {
	damage               atomic.Pointer[logDamage] // nil if no damage is known
	damageDetectionCount atomic.Int64              // number of times that damage was detected
	verifiedByScrub      atomic.Bool               // a full scrub since the damage was detected found no error
}

// logDamage is the reason why a replica must be rebuilt.
type logDamage struct {
	err       error
	persisted bool // the damage has been recorded on disk
}

// Damage returns the reason why the replica must be rebuilt, or nil.
func (h *Health) Damage() error {
	if d := h.damage.Load(); d != nil {
		return d.err
	}
	return nil
}

// MarkDamaged records that the log is damaged. It returns false if it was already marked.
func (h *Health) MarkDamaged(err error) bool {
	h.damageDetectionCount.Add(1)
	return h.damage.CompareAndSwap(nil, &logDamage{err: err})
}

// Faults returns the number of times that damage was detected.
func (h *Health) Faults() int64 { return h.damageDetectionCount.Load() }

// MarkVerified records that the whole log was read without error, and reports whether that newly
// clears a damaged replica. faults is the result of [Health.Faults] from before the read. If it has
// changed, the call has no effect, because the new damage may lie in a part that had already been
// read.
func (h *Health) MarkVerified(faults int64) bool {
	return h.damage.Load() != nil && h.damageDetectionCount.Load() == faults && h.verifiedByScrub.CompareAndSwap(false, true)
}

// Verified reports whether a replica that was marked damaged has since been read in full without
// error.
func (h *Health) Verified() bool { return h.verifiedByScrub.Load() }

// Recover clears the damage of a verified replica.
func (h *Health) Recover() {
	h.damage.Store(nil) // first, so that the replica never appears to need another repair
	h.verifiedByScrub.Store(false)
}

// IsDamagePersisted reports whether the damage has been recorded on disk. The replica must be
// marked damaged.
func (h *Health) IsDamagePersisted() bool { return h.damage.Load().persisted }

// MarkDamagePersisted notes that the damage has been recorded on disk. The replica must be marked
// damaged.
func (h *Health) MarkDamagePersisted() { h.damage.Load().persisted = true }

// Scrub verifies all flushed records by reading them from disk, bypassing the cache. It calls pause
// after each chunk, and stops if pause returns an error. whole reports whether the entire log was
// read, and verified whether that clears a replica that was marked damaged. Scrub runs off the
// owner goroutine.
func (r *Replica) Scrub(buf []byte, pause func() error) (whole, verified bool, err error) {
	target := scrub.Replica{Log: r.Log, Health: &r.Health, Damaged: r.host.Damaged}
	return target.Scrub(0, buf, func(log.Offset) error { return pause() })
}
