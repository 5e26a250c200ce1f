// Package logtest provides a fault-injecting disk for testing programs that use a [log.FS], and a
// conformance suite for implementations of that interface.
//
// A [Disk] wraps any FS and simulates the faults of real disks and machines:
//
//   - [Disk.PowerFail] discards unsynced data.
//   - [Disk.Crash] simulates a process crash in the middle of a call.
//   - [Disk.Delay] makes syncs slow.
//   - [Disk.Limit] limits the capacity, so that the disk fills up.
//   - [Disk.FlipBit] corrupts a file.
//   - [Disk.Inject] makes selected calls fail, block, write partially or skip a sync.
//
// To test a crash at every call, install a hook with [Disk.Before] that crashes a [Disk.Clone] of
// the disk. To find leaked files, use [Disk.Handles].
//
// [RunFS] is the conformance suite that every FS must pass.
package logtest
