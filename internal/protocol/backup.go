package protocol

import (
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
)

// These are the limits of the strings in a [BackupReport], in bytes.
const (
	MaxArchiveName = 256
	MaxBackupError = 1024
)

// BackupReport is the request of [ReportBackup]. It carries durations instead of times, so the
// clocks of the writer and the broker need not agree.
type BackupReport struct {
	Archive string // the name of the archive's store

	// Age is the time since the archive last held everything. Unless Complete is set, it is the time
	// since the writer started.
	Age      time.Duration
	Complete bool          // the writer knows that the archive has a complete point
	MaxAge   time.Duration // the age from which it is a problem; 0 for a single backup, which never is
	Point    uint64        // the number of the newest point
	Error    string        // why the last attempt failed; empty if it did not

	Forget bool // remove the archive's status; only Archive is used
}

// Layout implements [wire.Message].
func (m *BackupReport) Layout(c *wire.Codec) {
	c.String(&m.Archive, MaxArchiveName)
	c.Int64(&m.Age)
	c.Bool(&m.Complete)
	c.Int64(&m.MaxAge)
	c.Int64(&m.Point)
	c.String(&m.Error, MaxBackupError)
	c.Bool(&m.Forget)
}

// BackupResponse is the response of [ReportBackup].
type BackupResponse struct {
	Code    partition.Code
	Damaged []partition.ID // the broker's replicas that await a [Repair]
}

// Layout implements [wire.Message].
func (m *BackupResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Field(1, func() { partition.LayOutIDs(&m.Damaged, c) })
}

// BackupStatus is a broker's summary of the reports about one archive. If Forget is set, it records
// that the archive was forgotten SinceReport ago.
type BackupStatus struct {
	BackupReport
	SinceReport time.Duration // the time since the last report
}

// minBackupStatusSize is the encoded size of a BackupStatus with empty strings.
const minBackupStatusSize = 1 + 8 + 1 + 8 + 8 + 1 + 1 + 8

func layOutBackupStatuses(all *[]BackupStatus, c *wire.Codec) {
	for s := range c.List(all, wire.NoLimit, minBackupStatusSize) {
		s.Layout(c)
		c.Int64(&s.SinceReport)
	}
}
