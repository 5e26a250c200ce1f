package archive

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// DefaultKeep is how long points stay if neither the writer nor the archive has a Keep.
	DefaultKeep = 7 * 24 * time.Hour
	// Forever is the Keep with which no point expires.
	Forever time.Duration = math.MaxInt64

	// roundLag is how late a round of upkeep usually ends: one Period, and as much for the round itself.
	roundLag = 2 * time.Hour
	// pruningLag also covers a step of the clock, and a writer that makes only one point per day.
	pruningLag = maxJumpDelay + roundLag
)

// A StoredKeep is the explicit Keep of a running writer. The name of its object holds both fields, so a
// listing reads it, and damage to the content cannot change it. The last name in order counts: the highest
// number and, if writers have raced for that, the longest Keep. No such object is ever deleted, because a
// concurrent listing could then miss both it and its successor.
type StoredKeep struct {
	Number uint64 // 0 if the archive has none
	Keep   time.Duration
}

// Name returns the name of the object.
func (s StoredKeep) Name() string {
	return fmt.Sprintf("%s-%019d", numberedName(KeepDir, s.Number), s.Keep)
}

// ParseKeepName is the inverse of [StoredKeep.Name].
func ParseKeepName(name string) (s StoredKeep, ok bool) {
	numbered, nanoseconds, _ := strings.Cut(name, "-")
	s.Number, ok = parseNumberedName(KeepDir, numbered)
	keep, _ := strconv.ParseUint(nanoseconds, 10, 63)
	s.Keep = time.Duration(keep)
	return s, ok && name == s.Name()
}

// A KeepChoice is the Keep of a writer that has none of its own, with its source.
type KeepChoice struct {
	Keep   time.Duration
	Source KeepSource
}

// A KeepSource is the reason for a [KeepChoice].
type KeepSource uint8

// The sources of a Keep.
const (
	KeepByDefault KeepSource = iota
	KeepStored
	KeepUnknown // the points show that it is longer than the default
)

// ChooseKeep returns the Keep for the writer with the ID self, which has none of its own. fulls are the
// headers of the full points in ascending order.
func ChooseKeep(stored StoredKeep, fulls []Header, self uint64) KeepChoice {
	switch {
	case stored.Number != 0:
		return KeepChoice{max(stored.Keep, DefaultKeep), KeepStored}
	case keptLongerThanDefault(fulls, self):
		return KeepChoice{Forever, KeepUnknown}
	}
	return KeepChoice{DefaultKeep, KeepByDefault}
}

// keptLongerThanDefault reports whether the archive has a point that a writer with the default would have
// deleted. The age of the points does not show that, because nothing is pruned during a pause. So the point
// must have expired by the time of a later full point, and another writer must have been working a pruningLag
// after it could trust that time. An adoption does not count as work, because a restore never prunes.
func keptLongerThanDefault(fulls []Header, self uint64) bool {
	var workedAt time.Time // the latest time among the points from h on
	for i, h := range slices.Backward(fulls) {
		if h.Writer != self && !h.Adoption && h.Time.After(workedAt) {
			workedAt = h.Time
		}
		trusted, _ := TrustedTime(fulls[:i+1], workedAt.Add(-pruningLag), DefaultKeep)
		if trusted.Before(h.Time) {
			continue
		}
		oldest, expired := OldestKept(fulls[:i], h.Time, DefaultKeep+roundLag)
		if expired && oldest.Number != fulls[0].Number {
			return true
		}
	}
	return false
}
