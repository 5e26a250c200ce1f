package backup

import (
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

var (
	// ErrDamaged means that an object of the archive is missing or altered. An [*ArchiveError] in the
	// chain names it.
	ErrDamaged = errors.New("damaged")

	// ErrEmpty means that the archive has no point, or not the requested one.
	ErrEmpty = errors.New("no such point")

	// ErrIncomplete means that the point lacks records. See [RestoreConfig.Partial].
	ErrIncomplete = errors.New("incomplete backup")

	// ErrForeign means that the archive belongs to another cluster, which may be one that was started from
	// a copy of the same directories. No point was written to it.
	ErrForeign = errors.New("the archive belongs to another cluster")

	// ErrUnsuitableStore means that the store overwrites objects in [Store.Create], or has returned
	// [errors.ErrUnsupported].
	ErrUnsuitableStore = errors.New("the store cannot hold an archive")

	// ErrTopicIDUsed means that the cluster has or had a topic with the ID of an archived one. See
	// [RestoreConfig.NewIDs].
	ErrTopicIDUsed error = partition.TopicIDUsed
)

// An ArchiveError reports an object that cannot be used.
type ArchiveError struct {
	Object string // its name in the store
	Err    error  // matches ErrDamaged, unless the store has failed

	// Usable is the newest point that can be restored. Its Number is 0 if there is none, or if the
	// operation did not search for one.
	Usable Point

	searched bool
	newest   Point // the newest one with an intact header
}

func (e *ArchiveError) Error() string {
	text := fmt.Sprintf("object %s: %v", e.Object, e.Err)
	switch {
	case e.Usable.Number != 0:
		text += fmt.Sprintf("; the newest usable point is %v, with %d records", e.Usable, e.Usable.Records)
		if e.newest.Number > e.Usable.Number {
			text += fmt.Sprintf("; RestoreConfig.Partial restores instead those that are intact of the %d in point %d", e.newest.Records, e.newest.Number)
		}
	case e.searched:
		return text + "; no point is usable, but RestoreConfig.Partial restores the records that are intact"
	}
	return text
}

func (e *ArchiveError) Unwrap() error { return e.Err }

func damaged(object string, reason error) *ArchiveError {
	return &ArchiveError{Object: object, Err: fmt.Errorf("%w: %w", ErrDamaged, reason)}
}

// asDamage returns the ArchiveError in err if it reports damage, and otherwise nil.
func asDamage(err error) *ArchiveError {
	if e, ok := errors.AsType[*ArchiveError](err); ok && errors.Is(e, ErrDamaged) {
		return e
	}
	return nil
}

// errStoreHangs means that a call of the store has ignored the end of its context, and is still running.
var errStoreHangs = errors.New("the store does not respond")

func isStoreFailure(err error) bool {
	_, ok := errors.AsType[*ArchiveError](err)
	return ok || errors.Is(err, errStoreHangs)
}

// isPermanent reports whether a writer cannot continue after err.
func isPermanent(err error) bool {
	return errors.Is(err, ErrForeign) || errors.Is(err, ErrUnsuitableStore) || errors.Is(err, archive.ErrNewerVersion)
}

// errMissing does not match fs.ErrNotExist, which a caller might take for an archive that is empty.
var errMissing = errors.New("it is missing")

// wrap prefixes the error of an exported function with the operation and the store.
func wrap(op string, store Store, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("backup: %s %v: %w", op, store, err)
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
