// Package keyindex finds the latest committed record of a key in a compacted log, or all its records in a log with
// KeyHistory.
//
// An [Index] maps the hash of each key to an offset. It is a small LSM tree: the newest entries are in memory, and
// the others in a few immutable files, called runs, which cover adjacent ranges of offsets. Compaction keeps the
// offsets of records, so it does not affect the runs. The index never takes part in an append, and reads the log as
// a consumer does.
//
// # Rules
//
//	K1  The index has only committed records below the stable offset. So an aborted record never shadows another.
//	K2  A lookup is served only once the index has reached the stable offset. An earlier state of a key cannot be
//	    served, because compaction may have removed it.
//	K3  A checkpoint holds only while the log has the history that it was taken from: the same start, and the same
//	    leader epoch below the high watermark of that time. That also covers the markers above the stable offset.
//	K4  A checkpoint does not hold if compaction has since removed tombstones above it, which the index has never seen.
//	K5  Every record is read from the log, and its key is compared with the requested one. If a record is missing, the
//	    index first catches up, because compaction may have seen a later one. Only an expired tombstone may stay missing.
//	K6  Every block of a run is verified when it is read.
//	K7  Runs from an earlier process are used only if the log still has their last record. Leader epochs alone can
//	    repeat after a directory was replaced by an old copy.
//	K8  A run that does not fit on the disk delays only the runs that are at least as large, until the next Update.
//	K9  No lookup needs a write. If the entries in memory can be neither saved nor increased, the rest of the log is
//	    scanned for the requested keys. A scan continues one checkpoint of the index, and K1 to K5 apply to it too.
//	K10 The keys in that rest are counted in several passes, which must all end with the same record. Otherwise their
//	    number is unknown.
//
// If a rule shows that a part of the index is stale or damaged, that part is discarded and rebuilt from the log.
//
// # Histories
//
// With [Config.History], the index keeps every entry of a key, in order of offset. These rules then differ:
//
//	K1  The index has all records below the high watermark, and marks those of transactions; see rule E2 of package
//	    keyhistory. K2 applies to that offset.
//	K3  A checkpoint still holds after old records have been deleted. Their entries are ignored, and merges drop them.
//	K9  Without space, each search reads the part of the log that the index lacks.
//
// # Hashes
//
// A hash is 128 bits of SHA-256 over a random salt and the key, so clients can neither provoke collisions nor skew
// the distribution. A collision would be detected by K5, and the rebuilt index has another salt.
//
// The package starts no goroutines and reads no clock. The file format is described in run.go.
package keyindex
