package backup

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sort"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// firstReadBytes is enough for most points that are not full.
const firstReadBytes = 4 << 10

// A storedPoint is a point's object with its decoded header.
type storedPoint struct {
	archive.Header
	data []byte
}

func (r repository) header(ctx context.Context, n uint64) (archive.Header, error) {
	p, err := r.readPointStart(ctx, n, archive.HeaderSize)
	return p.Header, err
}

func (r repository) readPointStart(ctx context.Context, n uint64, size int) (p storedPoint, err error) {
	name := archive.PointName(n)
	if p.data, err = r.read(ctx, name, 0, make([]byte, size)); err != nil {
		return p, err
	}
	switch p.Header, err = archive.DecodeHeader(n, p.data); {
	case errors.Is(err, archive.ErrNewerVersion):
		return p, &ArchiveError{Object: name, Err: err}
	case err != nil:
		return p, damaged(name, err)
	}
	return p, nil
}

func (r repository) readPoint(ctx context.Context, n uint64) (storedPoint, error) {
	p, err := r.readPointStart(ctx, n, firstReadBytes)
	if err == nil && p.ObjectSize() > firstReadBytes {
		p.data, err = r.read(ctx, archive.PointName(n), 0, make([]byte, p.ObjectSize()))
	}
	return p, err
}

func (p storedPoint) decode(previous *archive.Point) (*archive.Point, []archive.Extent, error) {
	point, added, err := archive.Decode(p.Header, p.data, previous)
	if err != nil {
		return nil, nil, damaged(archive.PointName(p.Number), err)
	}
	return point, added, nil
}

// replay visits the points from base, which is full, to last. added are the extents that are new in the
// point. It stops at the first error.
func (r repository) replay(ctx context.Context, base, last uint64, visit func(p *archive.Point, added []archive.Extent)) error {
	var point *archive.Point
	for first := base; first <= last; first += metadataParallelism {
		stored := make([]storedPoint, min(metadataParallelism, last-first+1))
		errs := make([]error, len(stored))
		var g errgroup.Group
		for i := range stored {
			g.Go(func() error {
				stored[i], errs[i] = r.readPoint(ctx, first+uint64(i))
				return nil
			})
		}
		_ = g.Wait() // the errors are in errs, because the points before one still count
		for i, s := range stored {
			if errs[i] != nil {
				return errs[i]
			}
			next, added, err := s.decode(point)
			if err != nil {
				return err
			}
			point = next
			visit(point, added)
		}
	}
	return nil
}

// load returns the point with the given header. After an error, it returns the newest point of the
// chain that it could load, or nil.
func (r repository) load(ctx context.Context, h archive.Header) (point *archive.Point, err error) {
	err = r.replay(ctx, h.Base, h.Number, func(p *archive.Point, _ []archive.Extent) { point = p })
	return point, err
}

// salvage rebuilds the point with the given header from the points that are intact.
func (r repository) salvage(ctx context.Context, numbers []uint64, h archive.Header) (*archive.Salvage, error) {
	numbers = numbers[:sort.Search(len(numbers), func(i int) bool { return numbers[i] > h.Number })]
	intact, err := r.loadHead(ctx, numbers)
	if err != nil {
		return nil, err
	}
	s := &archive.Salvage{Point: intact.point}
	for _, n := range numbers {
		if intact.point != nil && n <= intact.point.Number {
			continue
		}
		if stored, err := r.readPoint(ctx, n); err == nil {
			_ = s.Apply(stored.Header, stored.data) // a damaged point changes nothing
		} else if asDamage(err) == nil {
			return nil, err
		}
	}
	if s.Point == nil {
		return nil, fmt.Errorf("%w: no object in %s/ is intact", ErrDamaged, archive.PointDir)
	}
	keepTopics(s.Point, func(*archive.Topic) bool { return true })
	return s, nil
}

// chains returns, newest first, the header of the last point of each chain. numbers lists the points.
// The iteration continues after damage.
func (r repository) chains(ctx context.Context, numbers []uint64) iter.Seq2[archive.Header, error] {
	return func(yield func(archive.Header, error) bool) {
		for rest := numbers; len(rest) > 0; {
			n := rest[len(rest)-1]
			h, err := r.header(ctx, n)
			if err == nil {
				n = h.Base
			}
			if !yield(h, err) || err != nil && asDamage(err) == nil {
				return
			}
			i, _ := slices.BinarySearch(rest, n)
			rest = rest[:i]
		}
	}
}

// A head is the end of an archive. It is zero for an empty one.
type head struct {
	number uint64         // of the newest object among the points
	header archive.Header // of the newest point whose header is intact
	point  *archive.Point // the newest point that can be loaded; may be nil
	damage *ArchiveError  // why that is not the newest one
}

// ownerIsUnknown reports whether the newest header is damaged. Its point may be an adoption.
func (hd head) ownerIsUnknown() bool { return hd.number > hd.header.Number }

// mayHideAdoption reports whether there may be an adoption after hd.point.
func (hd head) mayHideAdoption() bool {
	return hd.ownerIsUnknown() || hd.point != nil && hd.header.LastAdoption() > hd.point.Number
}

// loadHead reads the end of an archive that has the given points.
func (r repository) loadHead(ctx context.Context, numbers []uint64) (hd head, err error) {
	for h, err := range r.chains(ctx, numbers) {
		if err == nil {
			if hd.header.Number == 0 {
				hd.header = h
			}
			hd.point, err = r.load(ctx, h)
		}
		if damage := asDamage(err); damage == nil && err != nil {
			return head{}, err
		} else if hd.damage == nil {
			hd.damage = damage
		}
		if hd.point != nil {
			break
		}
	}
	if len(numbers) > 0 {
		hd.number = numbers[len(numbers)-1]
	}
	return hd, nil
}

// headerAt returns the header of the newest point whose time is not after t.
func (r repository) headerAt(ctx context.Context, numbers []uint64, t time.Time) (archive.Header, error) {
	oldest := ""
	for last, err := range r.chains(ctx, numbers) {
		if asDamage(err) != nil || err == nil && last.Base < numbers[0] { // damaged, or being pruned
			continue
		} else if err != nil {
			return last, err
		}
		if last.BaseTime.After(t) {
			oldest = fmt.Sprintf("; the oldest is %v", Point{Number: last.Base, Time: last.BaseTime})
			continue
		}
		var failure error
		later := sort.Search(int(last.Number-last.Base), func(i int) bool {
			h, err := r.header(ctx, last.Base+1+uint64(i))
			if err != nil && asDamage(err) == nil {
				failure = err
			}
			return err == nil && h.Time.After(t)
		})
		if failure != nil {
			return last, failure
		}
		return r.header(ctx, last.Base+uint64(later))
	}
	return archive.Header{}, fmt.Errorf("%w: none was made by %s%s", ErrEmpty, formatTime(t), oldest)
}

// findPoint returns the header of the point with the given number or, if that is 0, of the newest
// complete point by the time at, which may be zero. With partial, a partial point will do if the number
// names it, or if there is no complete one.
func (r repository) findPoint(ctx context.Context, numbers []uint64, number uint64, at time.Time, partial bool) (h archive.Header, err error) {
	switch {
	case len(numbers) == 0:
		return h, fmt.Errorf("%w: the archive is empty; check its location", ErrEmpty)
	case number != 0 && (number < numbers[0] || number > numbers[len(numbers)-1]):
		return h, fmt.Errorf("%w: the archive has the points %d to %d, and not %d", ErrEmpty, numbers[0], numbers[len(numbers)-1], number)
	case number != 0:
		h, err = r.header(ctx, number)
	case !at.IsZero():
		h, err = r.headerAt(ctx, numbers, at)
	default:
		h, err = r.header(ctx, numbers[len(numbers)-1])
	}
	switch hasComplete := h.LastComplete >= numbers[0]; {
	case err != nil, !h.Partial:
		return h, err
	case number == 0 && hasComplete:
		return r.header(ctx, h.LastComplete)
	case partial:
		return h, nil
	case hasComplete:
		return h, fmt.Errorf("%w: object %s is a partial point, and the newest usable point before it is %d; RestoreConfig.Partial accepts the loss",
			ErrIncomplete, archive.PointName(h.Number), h.LastComplete)
	}
	return h, fmt.Errorf("%w: object %s is a partial point, and no earlier one is usable; RestoreConfig.Partial restores the records that it has",
		ErrIncomplete, archive.PointName(h.Number))
}
