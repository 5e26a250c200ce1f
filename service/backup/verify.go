package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// VerifyConfig configures [Verify].
type VerifyConfig struct {
	// Deep reads all records and compares their checksums. Otherwise their objects only have to exist
	// and be long enough.
	Deep bool

	// Progress, if set, is called as records are read.
	Progress func(Progress)
}

// A Verification is the result of [Verify].
type Verification struct {
	Points int             // how many points could be read
	Newest Point           // the newest of them
	Usable Point           // the newest point that can be restored; its Number is 0 if there is none
	Bytes  int64           // the size of all data objects
	Damage []*ArchiveError // one for each damaged object, starting with the newest chain of points
}

// Verify checks all points of an archive, and the objects that they name. It may run while the archive
// is being written. It returns the first damage as its error, or else ErrEmpty or ErrIncomplete if no
// point can be restored. The result is complete in those cases too.
func Verify(ctx context.Context, store Store, cfg VerifyConfig) (Verification, error) {
	v := verifier{repository: repository{store}, deep: cfg.Deep, meter: newMeter(cfg.Progress, Checking, 0)}
	err := v.run(ctx, false)
	switch {
	case err != nil:
	case len(v.Damage) > 0:
		err = v.Damage[0]
	case v.Points == 0:
		err = fmt.Errorf("%w: the archive is empty; check its location", ErrEmpty)
	case v.Usable.Number == 0:
		err = fmt.Errorf("%w: object %s is a partial point, and no earlier one is usable", ErrIncomplete, archive.PointName(v.Newest.Number))
	}
	return v.Verification, wrap("verify", store, err)
}

// withUsablePoint adds the newest usable point to an error that reports damage, if it can.
func (r repository) withUsablePoint(ctx context.Context, err error, progress func(Progress)) error {
	if damage := asDamage(err); damage != nil {
		v := verifier{repository: r, deep: true, meter: newMeter(progress, Checking, 0)}
		if v.run(ctx, true) == nil {
			damage.Usable, damage.newest, damage.searched = v.Usable, v.newestHeader, true
		}
	}
	return err
}

type verifier struct {
	repository
	Verification
	deep         bool
	meter        *meter
	newestHeader Point

	sizes    map[archive.ObjectID]int64
	checked  map[archive.Extent]bool // those of the last full point, which the chain before it mostly shares
	bad      map[archive.Extent]*ArchiveError
	neededBy map[string]uint64 // for each damaged object, the newest chain that needs it
}

func (v *verifier) run(ctx context.Context, untilUsable bool) error {
	numbers, err := v.pointNumbers(ctx, 0)
	if err != nil {
		return err
	}
	if v.sizes, err = v.objectSizes(ctx); err != nil { // second, so that it covers all those points
		return err
	}
	for _, size := range v.sizes {
		v.Bytes += size
	}
	v.bad, v.neededBy = make(map[archive.Extent]*ArchiveError), make(map[string]uint64)
	nextBase := uint64(0)
	for last, err := range v.chains(ctx, numbers) {
		if err == nil {
			if v.newestHeader.Number == 0 {
				v.newestHeader = pointOf(last)
			}
			if nextBase > last.Number+1 && v.neededBy[archive.PointName(nextBase-1)] == 0 && slices.Contains(numbers, nextBase) && !slices.Contains(numbers, nextBase-1) {
				v.report(damaged(archive.PointName(nextBase-1), errMissing), last.Base)
			}
			nextBase, err = last.Base, v.verifyChain(ctx, last)
		}
		if damage := asDamage(err); damage != nil {
			number, _ := archive.ParsePointName(damage.Object)
			v.report(damage, cmp.Or(last.Base, number))
		} else if err != nil {
			return err
		}
		if untilUsable && v.Usable.Number != 0 {
			return nil
		}
	}
	return v.finish(ctx, nextBase)
}

// finish drops the damage of chains that pruning has begun to delete, and completes the rest.
func (v *verifier) finish(ctx context.Context, oldestBase uint64) error {
	if len(v.Damage) == 0 {
		return nil
	}
	numbers, err := v.pointNumbers(ctx, 0)
	if err != nil {
		return err
	}
	if len(numbers) > 0 && v.Usable.Number > oldestBase {
		v.Damage = slices.DeleteFunc(v.Damage, func(e *ArchiveError) bool { return v.neededBy[e.Object] < numbers[0] })
	}
	for _, e := range v.Damage {
		e.Usable, e.newest, e.searched = v.Usable, v.newestHeader, true
	}
	return nil
}

func (v *verifier) report(damage *ArchiveError, base uint64) {
	if v.neededBy[damage.Object] == 0 {
		v.neededBy[damage.Object], v.Damage = base, append(v.Damage, damage)
	}
}

func (v *verifier) verifyChain(ctx context.Context, last archive.Header) error {
	var complete archive.Header // the newest one
	var unchecked []archive.Extent
	inFull := make(map[archive.Extent]bool)
	chainErr := v.replay(ctx, last.Base, last.Number, func(p *archive.Point, added []archive.Extent) {
		v.Points++
		if p.Number > v.Newest.Number {
			v.Newest = pointOf(p.Header)
		}
		if !p.Partial {
			complete = p.Header
		}
		for _, e := range added {
			if p.Full() {
				inFull[e] = true
			}
			if !v.checked[e] {
				unchecked = append(unchecked, e)
			}
		}
	})
	if chainErr != nil && asDamage(chainErr) == nil {
		return chainErr
	}
	v.checked = inFull
	bad := checkSizes(unchecked, v.sizes)
	if v.deep {
		var err error
		if bad, err = v.checkExtents(ctx, unchecked, v.meter); err != nil {
			return err
		}
	}
	for _, e := range sortedByPosition(slices.Collect(maps.Keys(bad))) {
		v.bad[e] = bad[e]
		v.report(bad[e], last.Base)
	}
	if v.Usable.Number == 0 && complete.Number != 0 {
		return cmp.Or(v.findUsable(ctx, complete), chainErr)
	}
	return chainErr
}

// findUsable searches a chain up to a complete point. After damage it reads the points again, because they
// may be too large to keep.
func (v *verifier) findUsable(ctx context.Context, last archive.Header) error {
	if len(v.bad) == 0 {
		v.Usable = pointOf(last)
		return nil
	}
	return v.replay(ctx, last.Base, last.Number, func(p *archive.Point, _ []archive.Extent) {
		if !p.Partial && !v.namesDamage(p) {
			v.Usable = pointOf(p.Header)
		}
	})
}

func (v *verifier) namesDamage(p *archive.Point) bool {
	for e := range p.Extents() {
		if v.bad[e] != nil {
			return true
		}
	}
	return false
}

// checkSizes returns the extents whose objects are missing or too short.
func checkSizes(extents []archive.Extent, sizes map[archive.ObjectID]int64) map[archive.Extent]*ArchiveError {
	bad := make(map[archive.Extent]*ArchiveError)
	for _, e := range extents {
		if size, ok := sizes[e.Object]; !ok {
			bad[e] = damaged(e.Object.Name(), errMissing)
		} else if size < int64(e.At+e.Size) {
			bad[e] = truncated(e)
		}
	}
	return bad
}

func sortedByPosition(extents []archive.Extent) []archive.Extent {
	slices.SortFunc(extents, func(a, b archive.Extent) int { return cmp.Or(a.Object.Compare(b.Object), cmp.Compare(a.At, b.At)) })
	return extents
}

// checkExtents reads the extents, with one request for each object, and returns the damaged ones. It
// reorders extents.
func (r repository) checkExtents(ctx context.Context, extents []archive.Extent, m *meter) (map[archive.Extent]*ArchiveError, error) {
	var mu sync.Mutex // guards rest and bad
	rest, bad := sortedByPosition(extents), make(map[archive.Extent]*ArchiveError)
	nextObject := func() (inObject []archive.Extent, end int32) {
		mu.Lock()
		defer mu.Unlock()
		n := 0
		for ; n < len(rest) && rest[n].Object == rest[0].Object; n++ {
			end = max(end, rest[n].At+rest[n].Size)
		}
		inObject, rest = rest[:n], rest[n:]
		return inObject, end
	}
	g, ctx := errgroup.WithContext(ctx)
	for range storeParallelism {
		g.Go(func() error {
			var buf []byte
			for inObject, end := nextObject(); len(inObject) > 0; inObject, end = nextObject() {
				start := inObject[0].At
				buf = slices.Grow(buf[:0], int(end-start))
				data, err := r.read(ctx, inObject[0].Object.Name(), int64(start), buf[:end-start])
				missing := asDamage(err)
				if err != nil && missing == nil {
					return err
				}
				for _, e := range inObject {
					if damage := cmp.Or(missing, checkExtentBytes(e, data[min(int(e.At-start), len(data)):])); damage != nil {
						mu.Lock()
						bad[e] = damage
						mu.Unlock()
					}
					if err := m.add(int64(e.Size)); err != nil {
						return err
					}
				}
			}
			return nil
		})
	}
	return bad, g.Wait()
}
