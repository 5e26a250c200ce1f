package logtest

import (
	"slices"

	"github.com/samsalog/samsa/log"
)

// A heldLock is a directory lock that the current incarnation of the process holds.
type heldLock struct{ release func() error }

// Lock implements [log.Locker]. It locks nothing if the underlying FS is not a Locker. [Disk.Fail],
// [Disk.Crash] and [Disk.PowerFail] release the lock, after which unlock has no effect.
func (d *Disk) Lock(name string) (unlock func() error, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.beginCall(Lock, name); err != nil {
		return nil, err
	}
	locker, ok := d.underlying.(log.Locker)
	if !ok {
		return func() error { return nil }, nil
	}
	release, err := locker.Lock(name)
	if err != nil {
		return nil, err
	}
	l := &heldLock{release}
	d.locks = append(d.locks, l)
	return func() error {
		d.mu.Lock()
		defer d.mu.Unlock()
		i := slices.Index(d.locks, l)
		if i < 0 {
			return nil
		}
		d.locks = slices.Delete(d.locks, i, i+1)
		return l.release()
	}, nil
}
