package backup

import (
	"context"
	"iter"
)

// A Store holds the objects of one archive. [Dir] and package s3 provide stores, and package
// storetest checks other implementations. A Store must be safe for concurrent use, also by several
// processes, and each call must see the effect of all calls that have returned.
//
// A name is a directory, a slash and a file name, such as "points/00000000000000000012". Both parts
// consist of lower-case letters, digits and hyphens. Callers retry failed calls.
type Store interface {
	// Create stores a new object, durably and either whole or not at all. If the name is taken, it
	// changes nothing and returns an error that matches [io/fs.ErrExist]. Of concurrent calls with one
	// name, at most one succeeds. Create must not use data after it has returned.
	Create(ctx context.Context, name string, data []byte) error

	// Read fills buf with the object's bytes from offset on. It returns less than len(buf), and no
	// error, only if the object ends earlier. The error matches [io/fs.ErrNotExist] only if the store
	// was reached and has no such object.
	Read(ctx context.Context, name string, offset int64, buf []byte) (n int, err error)

	// List yields the objects of a directory whose full names sort after the given one, in ascending
	// order. A store that cannot be reached must yield an error instead of looking empty.
	List(ctx context.Context, dir, after string) iter.Seq2[Object, error]

	// Delete removes an object. It returns nil if there is none.
	Delete(ctx context.Context, name string) error

	// String names the store in errors, logs and health reports. It must not contain credentials.
	String() string
}

// An Object is an entry of [Store.List].
type Object struct {
	Name string // including the directory
	Size int64
}

// A DeletionChecker is a [Store] that may keep deleted objects, as a versioned bucket does. The method
// is optional.
type DeletionChecker interface {
	// CheckDeletion fails if the store knows that it keeps them.
	CheckDeletion(context.Context) error
}
