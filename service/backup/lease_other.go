//go:build !linux

package backup

// directoryIdentity returns 0, because only Linux is known to distinguish a directory from its snapshots.
func directoryIdentity(string) uint64 { return 0 }
