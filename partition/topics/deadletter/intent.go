package deadletter

import (
	"hash/crc32"

	"github.com/samsalog/samsa/log"
)

// An Intent says that an unfinished record may already have a dead letter. A handler commits it
// before it writes that, and the commit that finishes the record removes it. So does an offset reset.
//
// The record is a dead letter if the topic has its key at From or later. A tombstone counts too: the
// dead letter has since been sent back or dropped, and compaction may have removed it.
type Intent struct {
	Offset  log.Offset // of the record, in the partition of the commit
	KeyHash uint32     // of the dead letter's ID
	From    log.Offset // the end of the dead-letter topic before the write
	Retried bool       // the record is in the wait log, whose checkpoint counts it as retrying
}

// HashKey returns the Intent.KeyHash for a key of the dead-letter topic.
func HashKey(key []byte) uint32 { return crc32.ChecksumIEEE(key) }
