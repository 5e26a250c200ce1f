package protocol

import (
	"math"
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

// Encode appends m to w.
func (m *BackupReport) Encode(w *wire.Writer) {
	w.String(m.Archive)
	w.Int64(int64(m.Age))
	w.Bool(m.Complete)
	w.Int64(int64(m.MaxAge))
	w.Int64(int64(m.Point))
	w.String(m.Error)
	w.Bool(m.Forget)
}

func readBackupReport(r *wire.Reader) BackupReport {
	return BackupReport{
		Archive: r.String(MaxArchiveName), Age: time.Duration(r.Int64()), Complete: r.Bool(), MaxAge: time.Duration(r.Int64()),
		Point: uint64(r.Int64()), Error: r.String(MaxBackupError), Forget: r.Bool(),
	}
}

func decodeBackupReport(head []byte) (BackupReport, error) {
	r := wire.NewReader(head)
	m := readBackupReport(r)
	return m, r.Rest(nil)
}

// BackupResponse is the response of [ReportBackup].
type BackupResponse struct {
	Code    partition.Code
	Damaged []partition.ID // the broker's replicas that await a [Repair]
}

const (
	backupResponseFieldDamaged = 1
	partitionIDSize            = 16 + 4
)

// Encode appends m to w.
func (m *BackupResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	if len(m.Damaged) > 0 {
		w.Field(backupResponseFieldDamaged, func(w *wire.Writer) {
			w.Count(len(m.Damaged))
			for _, id := range m.Damaged {
				id.Encode(w)
			}
		})
	}
}

func decodeBackupResponse(head []byte) (BackupResponse, error) {
	r := wire.NewReader(head)
	m := BackupResponse{Code: partition.Code(r.Int16())}
	err := r.Rest(func(field int, r *wire.Reader) {
		if field == backupResponseFieldDamaged {
			m.Damaged = wire.List(r, math.MaxInt32, partitionIDSize, func() partition.ID { return partition.DecodeID(r) })
		}
	})
	return m, err
}

// BackupStatus is a broker's summary of the reports about one archive. If Forget is set, it records
// that the archive was forgotten SinceReport ago.
type BackupStatus struct {
	BackupReport
	SinceReport time.Duration // the time since the last report
}

// minBackupStatusSize is the encoded size of a BackupStatus with empty strings.
const minBackupStatusSize = 1 + 8 + 1 + 8 + 8 + 1 + 1 + 8

func writeBackupStatuses(w *wire.Writer, all []BackupStatus) {
	w.Count(len(all))
	for _, s := range all {
		s.Encode(w)
		w.Int64(int64(s.SinceReport))
	}
}

func readBackupStatuses(r *wire.Reader) []BackupStatus {
	return wire.List(r, math.MaxInt32, minBackupStatusSize, func() BackupStatus {
		return BackupStatus{BackupReport: readBackupReport(r), SinceReport: time.Duration(r.Int64())}
	})
}
