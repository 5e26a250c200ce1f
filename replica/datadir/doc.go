// Package datadir keeps the data directory of one broker. Applications should not import this
// package, because only what package samsa names from it is stable.
//
// The directory has the broker's identity, the list of its copies of partitions, and what is
// known about damage to each copy.
//
// A [Dir] opens all copies when the broker starts. [Dir.Use] gives a caller one copy.
// [Dir.Discard] replaces a damaged copy, and [Dir.Remove] removes one. Each of these takes
// several steps on the disk. If a crash interrupts them, the next [Open] repairs the directory.
//
// The package starts no goroutine and reads no clock. So a broker and the simulator run the
// same code.
//
// # Files
//
//	lock         locked by log.LockDir from Open to Close; only on the system's disk
//	broker       the identity of the broker; see identity.go
//	lives        how many processes have opened the directory; see identity.go
//	clean        the mark of a clean stop; see identity.go
//	copies       the list of copies; see list.go
//	whole        says that this list is complete; see list.go
//	watermarks   a checkpoint of the high watermarks; see watermarks.go
//	old-copy     the directory is an old copy and must not be used; see old.go
//
// The directory of each partition has these files beside those of its log:
//
//	partition    which partition it is; see label.go
//	damage       what is wrong with the copy; see damage.go
//	unsynced.tmp empty; a change of those two may not be durable yet; see unsynced.go
//
// All files except lock and unsynced.tmp have the format of log.WriteFile. Integers are big-endian.
package datadir
