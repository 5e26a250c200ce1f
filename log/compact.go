package log

import (
	"context"
	"errors"
	"math"
	"time"
)

// A CompactConfig says how a log is compacted. Only UpTo is needed. The zero value of every
// other field is its default.
type CompactConfig struct {
	// UpTo is the offset up to which records may be compacted. A segment that reaches above it
	// is left alone. For a replica, give the high watermark, because records above it may still
	// be truncated.
	//
	// Zero means that nothing is compacted.
	UpTo Offset

	// MinLag is how long every record stays at least, even if a newer one has the same key.
	//
	// Zero means no time.
	MinLag time.Duration

	// TombstoneAge is how long a tombstone stays after the first pass over it. Readers that are
	// slower may miss the deletion.
	//
	// Zero means 24 hours.
	TombstoneAge time.Duration

	// MinDirty says when a pass is worth its work. It is the share of bytes that no pass has
	// covered yet, above 0 and up to 1.
	//
	// Zero means 0.5.
	MinDirty float64

	// Memory limits the bytes in which a pass remembers keys, 24 for each. If they are full,
	// the pass ends there, and the next one continues.
	//
	// Zero means 16 MiB, for about 500,000 keys. The smallest value is 48, for one key.
	Memory int

	// Throttle is called after every few hundred thousand bytes that were read or written. It
	// may sleep to slow the pass down, because the log stays usable meanwhile. If it returns an
	// error, the pass ends.
	//
	// Nil means full speed.
	Throttle func(ctx context.Context, bytes int) error

	// MayMerge reports whether two small segments, given by their end offsets, may become one.
	//
	// Nil means that they always may.
	MayMerge func(end, otherEnd Offset) bool

	// UseReserve lets the pass write into the space that [Config].Space keeps free, so that a
	// full disk can be compacted.
	UseReserve bool
}

func (c CompactConfig) withDefaults() CompactConfig {
	if c.TombstoneAge <= 0 {
		c.TombstoneAge = 24 * time.Hour
	}
	if c.MinDirty <= 0 {
		c.MinDirty = 0.5
	}
	if c.Memory <= 0 {
		c.Memory = 16 << 20
	}
	c.Memory = max(c.Memory, 2*keyEntrySize) // a pass that remembers no key would come nowhere
	if c.Throttle == nil {
		c.Throttle = func(context.Context, int) error { return nil }
	}
	return c
}

// A Compaction says what a pass has done.
type Compaction struct {
	Ran bool // false: a pass was not worth its work

	RecordsIn, RecordsOut int64
	BytesIn, BytesOut     int64
	Tombstones            int64 // removed tombstones

	// CleanTo is the offset below which the pass has seen every key. Below it, each key has
	// only its newest record from below it.
	CleanTo Offset
	// More says that the keys did not all fit into memory. Then another pass is worth its work
	// at once.
	More bool
}

// errMoved ends a look at segments that are not there any more.
var errMoved = errors.New("log: cut or compacted while it was read")

// Compact makes one pass over the full segments below UpTo, if that is worth its work. It keeps
// the newest record of each key, and removes old tombstones. Offsets do not change. format.go
// says what takes the place of removed records. After a crash at any moment, each segment is
// either unchanged or completely compacted.
//
// Calls of Compact must not overlap each other. They may overlap all other calls. If ctx ends
// or the log is truncated, the pass stops without harm, and the next pass starts again.
//
// After [Log.Close] a running Compact ends soon. Do not open the directory again before it has
// returned.
func (l *Log) Compact(ctx context.Context, now time.Time, cfg CompactConfig) (Compaction, error) {
	p := pass{l: l, ctx: ctx, cfg: cfg.withDefaults(), now: now.UnixMilli()}
	if err := l.acquire(); err != nil {
		return Compaction{}, err
	}
	p.bounds = l.bounds
	l.release()
	err := p.run()
	if errors.Is(err, errMoved) {
		err = nil
	}
	return p.done, err
}

// A pass is one compaction under way.
type pass struct {
	l      *Log
	ctx    context.Context
	cfg    CompactConfig
	now    int64
	bounds bounds // as they were at the start
	cuts   int
	done   Compaction
}

func (p *pass) run() error {
	policy := compactPolicy{
		segmentBytes: p.l.cfg.SegmentBytes, minLag: p.cfg.MinLag.Milliseconds(), dirtyRatio: p.cfg.MinDirty,
		mayMerge: p.cfg.MayMerge,
	}
	p.cuts = p.l.cuts()
	segments, described, err := p.survey()
	if err != nil {
		return err
	}
	chosen := policy.compactable(described, p.cfg.UpTo, p.now)
	if !policy.pays(chosen, p.bounds.cleaned, p.bounds.horizon, p.now) {
		return nil
	}
	p.done.Ran = true
	segments = segments[:len(chosen)]
	keys, err := p.cover(segments, chosen)
	if err != nil {
		return err
	}
	c := compaction{
		keys: keys, now: p.now, tombstoneAge: p.cfg.TombstoneAge.Milliseconds(), limit: MaxInflatedBytes,
		isLast: p.l.producers.holdsLast,
	}
	total := compactStats{nextHorizon: noHorizon}
	for _, g := range policy.groups(chosen, keys.end) {
		run := segments[:len(g)]
		segments = segments[len(g):]
		stats, err := p.rewrite(c, run, g[len(g)-1].end)
		if err != nil {
			return err
		}
		total.add(stats)
	}
	p.note(total, keys.end)
	return p.finish(keys.end, total.nextHorizon)
}

func (p *pass) note(s compactStats, end Offset) {
	p.done.RecordsIn, p.done.RecordsOut = s.recordsIn, s.recordsOut
	p.done.BytesIn, p.done.BytesOut = s.bytesIn, s.bytesOut
	p.done.Tombstones, p.done.CleanTo = s.tombstones, end
}

// finish makes durable how far the pass came.
func (p *pass) finish(end Offset, horizon int64) error {
	if err := p.l.acquire(); err != nil {
		return err
	}
	defer p.l.release()
	if p.l.cuts() != p.cuts {
		return errMoved
	}
	b := p.l.bounds
	b.cleaned, b.horizon = end, horizon
	return p.l.saveBounds(b)
}

// survey returns the segments, and what the choice of them goes by.
func (p *pass) survey() ([]*segment, []compactSegment, error) {
	segments, sizes, times, err := p.l.survey()
	if err != nil {
		return nil, nil, err
	}
	described := make([]compactSegment, len(segments))
	for i, s := range segments {
		end := p.l.End()
		if i+1 < len(segments) {
			end = segments[i+1].base
		}
		described[i] = compactSegment{base: s.base, end: end, size: sizes[i], maxTimestamp: times[i]}
	}
	return segments, described, nil
}

// cover reads the keys of what no pass has seen yet, as far as memory goes.
func (p *pass) cover(segments []*segment, chosen []compactSegment) (*keyMap, error) {
	last := chosen[len(chosen)-1].end
	keys := newKeyMap(p.cfg.Memory, max(p.bounds.cleaned, segments[0].base), last)
	keys.inflating = p.l.cfg.Memory.inflating
	for i, s := range segments {
		if chosen[i].end <= keys.end {
			continue
		}
		full := false
		err := p.walk(s, func(b Batch) (err error) {
			if b.Next() > keys.end && !full {
				full, err = keys.cover(b, MaxInflatedBytes)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		if full {
			p.done.More = keys.end > keys.start
			break
		}
	}
	return keys, nil
}

// walk gives each batch of a segment, which holds until the next one.
func (p *pass) walk(s *segment, each func(Batch) error) error {
	l := p.l
	l.mu.Lock()
	if l.state.cuts != p.cuts || s.dead {
		l.mu.Unlock()
		return errMoved
	}
	s.pin()
	e := l.state.epochs
	l.mu.Unlock()
	defer l.done(s)
	file, size, err := l.open(s)
	if err != nil {
		return err
	}
	w := newWalk(file, size, s.base, e)
	told := int64(0)
	for w.pos < size {
		b, err := w.step()
		if err != nil {
			return place(err, s.name(), w.pos, w.next)
		}
		if err := each(b); err != nil {
			return place(err, s.name(), w.pos-int64(len(b)), b.First())
		}
		if n := w.pos - told; n >= scanStep || w.pos == size {
			told = w.pos
			if err := p.pause(int(n)); err != nil {
				return err
			}
		}
	}
	return nil
}

// pause lets others have the disk.
func (p *pass) pause(bytes int) error {
	if err := p.ctx.Err(); err != nil {
		return err
	}
	return p.cfg.Throttle(p.ctx, bytes)
}

// A compactSegment is what the choice of what to compact looks at in a segment.
type compactSegment struct {
	base, end    Offset
	size         int64 // bytes
	maxTimestamp int64 // milliseconds since the Unix epoch
}

// A compactPolicy says what a log compacts, and when that pays.
type compactPolicy struct {
	segmentBytes int64   // what segments become when they are merged, at most
	minLag       int64   // milliseconds for which a record is not compacted
	dirtyRatio   float64 // the share of bytes not compacted yet at which a pass pays

	mayMerge func(end, otherEnd Offset) bool // nil means always
}

// compactable returns the oldest segments, up to the first that must be left
// alone: the active one, which is the last one given; one that holds an offset at
// or above upTo, since what is not committed may yet be cut; one with a record
// younger than the minimum lag, by which a reader is promised to see every record.
func (p compactPolicy) compactable(segments []compactSegment, upTo Offset, now int64) []compactSegment {
	for i, s := range segments {
		young := p.minLag > 0 && s.maxTimestamp > now-p.minLag
		if i == len(segments)-1 || s.end > upTo || young {
			return segments[:i]
		}
	}
	return nil
}

// pays tells whether a pass over compactable segments is worth its reading and
// writing: enough of them lies above the end of the last pass, cleanTo, or a
// tombstone is due, as the statistics of that pass have it.
func (p compactPolicy) pays(segments []compactSegment, cleanTo Offset, nextHorizon, now int64) bool {
	var dirty, all int64
	for _, s := range segments {
		all += s.size
		if s.end > cleanTo {
			dirty += s.size
		}
	}
	if all == 0 {
		return false
	}
	return dirty > 0 && float64(dirty) >= p.dirtyRatio*float64(all) || nextHorizon <= now
}

// groups returns the segments that a pass rewrites, which are those that begin
// below end, as runs of neighbours, oldest first. Each run becomes one segment.
// A run of several stays within the size of a segment and the reach of an index
// entry; horizons may make what comes out a little larger.
func (p compactPolicy) groups(segments []compactSegment, end Offset) [][]compactSegment {
	var groups [][]compactSegment
	first, size := 0, int64(0)
	for i, s := range segments {
		if s.base >= end {
			segments = segments[:i]
			break
		}
		apart := p.mayMerge != nil && !p.mayMerge(segments[first].end, s.end)
		if i > first && (apart || size+s.size > p.segmentBytes || s.end-1-segments[first].base > math.MaxInt32) {
			groups = append(groups, segments[first:i:i])
			first, size = i, 0
		}
		size += s.size
	}
	if first < len(segments) {
		groups = append(groups, segments[first:len(segments):len(segments)])
	}
	return groups
}
