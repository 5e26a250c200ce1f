package testhook

import "sync/atomic"

// A Disk connects a logtest.Disk to its broker. A buffered append makes no call to its segment, so it
// would escape a limit or a fault. The broker therefore buffers nothing while the disk is faulty.
//
// A logtest.Disk and its files embed a Disk. It has no exported methods, which would become theirs.
type Disk struct {
	faulty        func() bool
	keepBuffering atomic.Bool
}

// NewDisk returns the hook of a disk. faulty reports whether the next write may fail or block.
func NewDisk(faulty func() bool) *Disk { return &Disk{faulty: faulty} }

func (d *Disk) testHook() *Disk { return d }

// DiskOf returns the hook of a file system or a file, or nil if it has none.
func DiskOf(v any) *Disk {
	if d, ok := v.(interface{ testHook() *Disk }); ok {
		return d.testHook()
	}
	return nil
}

// SuspendsBuffering reports whether appends must go to their segments at once. d may be nil.
func SuspendsBuffering(d *Disk) bool { return d != nil && !d.keepBuffering.Load() && d.faulty() }

// KeepBuffering makes the faults of a logtest.Disk come without notice, as those of a real disk do.
// The broker then keeps buffering, and its late writes fail.
func KeepBuffering(disk any) { DiskOf(disk).keepBuffering.Store(true) }
