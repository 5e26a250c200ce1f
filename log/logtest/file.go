package logtest

import "github.com/samsalog/samsa/log"

// A diskFile is an open file of a Disk. It is usable only until the process that opened it dies.
type diskFile struct {
	*brokerHook // for a broker whose FS wraps the Disk

	disk               *Disk
	inode              *inode
	underlying         log.File
	processIncarnation int
}

// applyFaults is Disk.applyFaults for a call on this file. It also blocks if a fault holds the
// call, except for Sync, which waits later. f.disk.mu must be held.
func (f *diskFile) applyFaults(op Op) faultEffect {
	o := f.disk.applyFaults(op, f.inode.name, f.processIncarnation)
	if op == Sync {
		return o
	}
	if err := f.disk.waitForFaultEnd(o.blockingFault, f.processIncarnation); err != nil && !o.shortWrite {
		o.err = err
	}
	return o
}

func (f *diskFile) ReadAt(p []byte, off int64) (int, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if o := f.applyFaults(Read); o.err != nil {
		return 0, o.err
	}
	return f.underlying.ReadAt(p, off)
}

func (f *diskFile) WriteAt(p []byte, off int64) (int, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	o := f.applyFaults(Write)
	switch {
	case o.shortWrite:
		p = p[:len(p)/2]
	case o.err != nil:
		return 0, o.err
	}
	n, err := f.write(p, off)
	if o.err != nil {
		err = o.err
	}
	return n, err
}

// write writes as much of p as the disk's capacity allows.
func (f *diskFile) write(p []byte, off int64) (int, error) {
	if off < 0 || len(p) == 0 {
		return f.underlying.WriteAt(p, off)
	}
	fit, errFull := f.disk.writableBytes(f.inode, off, len(p))
	if fit == 0 {
		return 0, errFull
	}
	if err := f.inode.saveSectorsForUndo(f.underlying, off, int64(fit)); err != nil {
		return 0, err
	}
	n, err := f.underlying.WriteAt(p[:fit], off)
	f.inode.size = max(f.inode.size, off+int64(n))
	if err == nil {
		err = errFull
	}
	return n, err
}

func (f *diskFile) Truncate(size int64) error {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if o := f.applyFaults(Truncate); o.err != nil {
		return o.err
	}
	if size < 0 {
		return f.underlying.Truncate(size)
	}
	if err := f.disk.checkSpaceForSize(f.inode, size); err != nil {
		return err
	}
	if err := f.inode.saveTruncatedSectorsForUndo(f.underlying, size); err != nil {
		return err
	}
	if err := f.underlying.Truncate(size); err != nil {
		return err
	}
	f.inode.size = size
	return nil
}

func (f *diskFile) Sync() error {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	o := f.applyFaults(Sync)
	if f.disk.checkProcessAlive(f.processIncarnation) != nil {
		return o.err
	}
	n := f.inode
	size, err := f.underlying.Size()
	if err != nil {
		return err
	}
	serial := 0
	if len(n.undoLayers) > 0 {
		n.pushUndoLayer(size)
		serial = n.newestLayerSerial
	}
	if err := f.disk.waitForSync(o, f.processIncarnation); err != nil {
		n.syncFailedIncarnation = f.processIncarnation + 1
		return err
	}
	if o.skipSync || n.syncFailedIncarnation == f.processIncarnation+1 {
		return nil
	}
	n.dropUndoLayersBefore(serial)
	if len(n.undoLayers) == 1 && len(n.undoLayers[0].oldSectors) == 0 {
		if current, err := f.underlying.Size(); err == nil && current == n.undoLayers[0].oldFileSize {
			n.undoLayers = nil
		}
	}
	return nil
}

func (f *diskFile) Size() (int64, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if o := f.applyFaults(Read); o.err != nil {
		return 0, o.err
	}
	return f.underlying.Size()
}

// Close closes the underlying file even if the disk is down, because a process that dies leaks no
// file descriptors.
func (f *diskFile) Close() error {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	delete(f.disk.openFiles, f)
	err := f.applyFaults(Close).err
	if cerr := f.underlying.Close(); err == nil {
		err = cerr
	}
	return err
}
