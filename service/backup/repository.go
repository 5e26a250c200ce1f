package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

const (
	storeAttempts       = 4
	storeBackoff        = 100 * time.Millisecond // quadruples with each attempt
	storeTimeout        = 30 * time.Second       // for one call, plus the time for its bytes
	minBytesPerSecond   = 32 << 10
	storeParallelism    = 4  // large transfers at once
	metadataParallelism = 16 // small requests at once
)

// A repository is a Store with retries, timeouts and errors that name the object.
type repository struct{ store Store }

// call repeats op until it succeeds, reports whether the object exists, or has failed too often.
func (r repository) call(ctx context.Context, name string, op func() error) error {
	for attempt, backoff := 1, storeBackoff; ; attempt, backoff = attempt+1, 4*backoff {
		err := callback.Call("backup.Store", op)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, errors.ErrUnsupported):
			return &ArchiveError{Object: name, Err: fmt.Errorf("%w: %w", ErrUnsuitableStore, err)}
		case errors.Is(err, fs.ErrExist), errors.Is(err, fs.ErrNotExist), attempt == storeAttempts:
			return &ArchiveError{Object: name, Err: err}
		case !sleep.For(ctx, backoff):
			if !errors.Is(err, ctx.Err()) {
				err = fmt.Errorf("%w (%w)", err, ctx.Err())
			}
			return &ArchiveError{Object: name, Err: err}
		}
	}
}

func (r repository) transfer(ctx context.Context, name string, bytes int, op func(context.Context) error) error {
	return r.call(ctx, name, func() error {
		ctx, cancel := context.WithTimeout(ctx, storeTimeout+time.Duration(bytes/minBytesPerSecond)*time.Second)
		defer cancel()
		return op(ctx)
	})
}

// create stores an object. An error that matches fs.ErrExist may be due to an attempt of this call.
func (r repository) create(ctx context.Context, name string, data []byte) error {
	return r.transfer(ctx, name, len(data), func(ctx context.Context) error { return r.store.Create(ctx, name, data) })
}

func (r repository) delete(ctx context.Context, name string) error {
	return r.transfer(ctx, name, 0, func(ctx context.Context) error { return r.store.Delete(ctx, name) })
}

// checkDeletion fails if the store knows that it keeps deleted objects, as a versioned bucket of package s3 may.
func (r repository) checkDeletion(ctx context.Context) error {
	store, ok := r.store.(DeletionChecker)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	return callback.Call("backup.Store", func() error { return store.CheckDeletion(ctx) })
}

// read returns the part of buf that it could fill. A missing object counts as damage.
func (r repository) read(ctx context.Context, name string, offset int64, buf []byte) ([]byte, error) {
	n := 0
	err := r.transfer(ctx, name, len(buf), func(ctx context.Context) (err error) {
		n, err = r.store.Read(ctx, name, offset, buf)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, damaged(name, errMissing)
	} else if err != nil {
		return nil, err
	}
	return buf[:n], nil
}

func isMissing(err error) bool { return errors.Is(err, errMissing) }

// list visits the objects of a directory after the given name. A retry continues where the listing broke off.
func (r repository) list(ctx context.Context, dir, after string, visit func(Object)) error {
	return r.call(ctx, dir+"/", func() error {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		idle := time.AfterFunc(storeTimeout, func() { cancel(context.DeadlineExceeded) })
		defer idle.Stop()
		for o, err := range r.store.List(ctx, dir, after) {
			if err != nil {
				return err
			}
			idle.Reset(storeTimeout)
			after = o.Name
			visit(o)
		}
		return context.Cause(ctx)
	})
}

// pointNumbers returns the numbers of the points after the given one, in ascending order.
func (r repository) pointNumbers(ctx context.Context, after uint64) ([]uint64, error) {
	var numbers []uint64
	err := r.list(ctx, archive.PointDir, archive.PointName(after), func(o Object) {
		if n, ok := archive.ParsePointName(o.Name); ok {
			numbers = append(numbers, n)
		}
	})
	if err != nil {
		return nil, err
	}
	return numbers, nil
}

// objectSizes lists the data objects.
func (r repository) objectSizes(ctx context.Context) (map[archive.ObjectID]int64, error) {
	sizes := make(map[archive.ObjectID]int64)
	return sizes, r.list(ctx, archive.DataDir, "", func(o Object) {
		if id, ok := archive.ParseObjectName(o.Name); ok {
			sizes[id] = o.Size
		}
	})
}

// readExtent fills buf, which has the extent's size, and verifies it.
func (r repository) readExtent(ctx context.Context, e archive.Extent, buf []byte) error {
	data, err := r.read(ctx, e.Object.Name(), int64(e.At), buf)
	if err != nil {
		return err
	}
	if damage := checkExtentBytes(e, data); damage != nil {
		return damage
	}
	return nil
}

// checkExtentBytes verifies the bytes of an object from the start of an extent on.
func checkExtentBytes(e archive.Extent, data []byte) *ArchiveError {
	switch {
	case len(data) < int(e.Size):
		return truncated(e)
	case archive.Checksum(data[:e.Size]) != e.Checksum:
		return damaged(e.Object.Name(), fmt.Errorf("the checksum of its bytes %d to %d is wrong", e.At, e.At+e.Size))
	}
	return nil
}

func truncated(e archive.Extent) *ArchiveError {
	return damaged(e.Object.Name(), fmt.Errorf("it ends before byte %d", e.At+e.Size))
}

// probe verifies that the store rejects a second create, on which the exclusion of writers depends.
func (r repository) probe(ctx context.Context) error {
	for range 2 {
		if err := r.create(ctx, archive.ProbeName, []byte("Samsa creates this object twice, to check that the store refuses.\n")); errors.Is(err, fs.ErrExist) {
			return nil
		} else if err != nil {
			return err
		}
	}
	return fmt.Errorf("%w: it has overwritten %s, so two writers could destroy the archive; use a store that honors If-None-Match", ErrUnsuitableStore, archive.ProbeName)
}

// abandonAfter returns the result of work, unless that is still running at the time grace after ctx has
// ended. System calls on a hung mount cannot be canceled.
func abandonAfter(ctx context.Context, grace time.Duration, work func() error) error {
	const margin = time.Second // for work that only has to notice ctx
	result := make(chan error, 1)
	go func() { result <- work() }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-result:
		return err
	case <-time.After(grace + margin):
		return errStoreHangs
	}
}
