package logtest

import (
	"io/fs"
	"math"
	"syscall"

	"github.com/samsalog/samsa/log/vfs"
)

// diskCapacity holds the settings of Disk.Limit and Disk.LimitNames.
type diskCapacity struct {
	hasLimit           bool
	limitBytes         int64
	failCreateWhenFull bool // creating a file or directory fails while the disk is full
}

// Limit sets the capacity of the disk in bytes. A negative value means no limit, which is the
// default. Every file that has a name or is open counts with its full size, including holes. Files
// in directories that have not been accessed since [NewDisk] do not count.
//
// A write that exceeds the capacity stores as much as fits, and a Truncate that exceeds it has no
// effect. Both return an error that matches [syscall.ENOSPC]. Overwriting existing bytes needs no
// space. To free space, remove or truncate files, or raise the limit.
func (d *Disk) Limit(bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.capacity.hasLimit, d.capacity.limitBytes = bytes >= 0, bytes
}

// LimitNames sets whether creating a file or directory also fails while the disk is full.
func (d *Disk) LimitNames(on bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.capacity.failCreateWhenFull = on
}

var (
	_ vfs.SpaceReporter    = (*Disk)(nil)
	_ vfs.CapacityReporter = (*Disk)(nil)
)

// Room implements [log.Roomer]. It returns the number of free bytes, or [math.MaxInt64] if the disk
// has no limit.
func (d *Disk) Room(string) (int64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.capacity.hasLimit {
		return math.MaxInt64, nil
	}
	return d.freeBytes(), nil
}

// Capacity returns the limit of the disk, or [math.MaxInt64] if it has none. It implements the
// CapacityReporter interface of package vfs.
func (d *Disk) Capacity(string) (int64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.capacity.hasLimit {
		return math.MaxInt64, nil
	}
	return d.capacity.limitBytes, nil
}

// Used returns the number of bytes that count against the limit.
func (d *Disk) Used() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.usedBytes()
}

func (d *Disk) usedBytes() int64 {
	held := map[*inode]bool{}
	for _, dir := range d.dirs {
		for _, n := range dir.currentEntries {
			held[n] = true
		}
	}
	for f := range d.openFiles {
		held[f.inode] = true
	}
	sum := int64(0)
	for n := range held {
		sum += n.size
	}
	return sum
}

// freeBytes returns the unused capacity. d.mu must be held.
func (d *Disk) freeBytes() int64 { return max(d.capacity.limitBytes-d.usedBytes(), 0) }

// nearlyFullBytes is twice the size of all write buffers of a broker, so that with this much free
// space, everything that it buffers fits.
const nearlyFullBytes = 16 << 20

// nearlyFull reports whether the disk is close to its limit. d.mu must be held.
func (d *Disk) nearlyFull() bool { return d.capacity.hasLimit && d.freeBytes() < nearlyFullBytes }

func noSpaceError(op, name string) error {
	return &fs.PathError{Op: op, Path: name, Err: syscall.ENOSPC}
}

// writableBytes returns how many bytes of a write of count bytes at off fit on the disk, and an
// ENOSPC error if that is fewer than count.
func (d *Disk) writableBytes(n *inode, off int64, count int) (int, error) {
	grow := off + int64(count) - n.size
	if !d.capacity.hasLimit || grow <= 0 {
		return count, nil
	}
	free := d.freeBytes()
	if grow <= free {
		return count, nil
	}
	return int(max(int64(count)-(grow-free), 0)), noSpaceError("write", n.name)
}

// checkSpaceForSize returns an ENOSPC error if the disk is too full to resize n to size.
func (d *Disk) checkSpaceForSize(n *inode, size int64) error {
	if d.capacity.hasLimit && size > n.size && size-n.size > d.freeBytes() {
		return noSpaceError("truncate", n.name)
	}
	return nil
}

// checkSpaceForEntry returns an ENOSPC error if the disk is too full to create a file or directory.
func (d *Disk) checkSpaceForEntry(op, name string) error {
	if d.capacity.hasLimit && d.capacity.failCreateWhenFull && d.freeBytes() == 0 {
		return noSpaceError(op, name)
	}
	return nil
}
