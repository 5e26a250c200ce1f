package backup

import (
	"context"
	"errors"
	"reflect"

	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// keptLeases is how many leases stay in the store, so that a delayed request finds its number taken.
const keptLeases = 8

// readLease returns a lease without an owner if the object is damaged. A running writer then replaces it.
func (r repository) readLease(ctx context.Context, n uint64) (archive.Lease, error) {
	data, err := r.read(ctx, archive.LeaseName(n), 0, make([]byte, archive.MaxLeaseSize))
	if err != nil {
		return archive.Lease{}, err
	}
	l, err := archive.DecodeLease(n, data)
	if errors.Is(err, archive.ErrNewerVersion) {
		return l, &ArchiveError{Object: archive.LeaseName(n), Err: err}
	} else if err != nil {
		l = archive.Lease{Number: n}
	}
	return l, nil
}

// newestLease returns the zero lease if there is none. Like [writer.followArchive], it avoids a listing
// if the known lease, which may be zero, still exists and has no successor.
func (r repository) newestLease(ctx context.Context, known archive.Lease) (archive.Lease, error) {
	if known.Number != 0 {
		l, err := r.readLease(ctx, known.Number+1)
		if isMissing(err) {
			l, err = r.readLease(ctx, known.Number)
		}
		if err != nil && !isMissing(err) || reflect.DeepEqual(l, known) {
			return l, err
		}
	}
	numbers, err := r.leaseNumbers(ctx)
	if err != nil || len(numbers) == 0 {
		return archive.Lease{}, err
	}
	return r.readLease(ctx, numbers[len(numbers)-1])
}

func (r repository) leaseNumbers(ctx context.Context) ([]uint64, error) {
	var numbers []uint64
	err := r.list(ctx, archive.LeaseDir, "", func(o Object) {
		if n, ok := archive.ParseLeaseName(o.Name); ok {
			numbers = append(numbers, n)
		}
	})
	return numbers, err
}

// createLease stores a lease, and deletes old ones in ascending order, as far as it can.
func (r repository) createLease(ctx context.Context, l archive.Lease) error {
	if err := r.create(ctx, archive.LeaseName(l.Number), l.Encode()); err != nil || l.Number <= keptLeases {
		return err
	}
	r.deleteLeasesUpTo(ctx, l.Number-keptLeases)
	return nil
}

func (r repository) deleteLeasesUpTo(ctx context.Context, last uint64) {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout) // a store that denies deletions must not hold up the caller
	defer cancel()
	numbers, _ := r.leaseNumbers(ctx)
	for _, n := range numbers {
		if n > last || r.delete(ctx, archive.LeaseName(n)) != nil {
			return
		}
	}
}
