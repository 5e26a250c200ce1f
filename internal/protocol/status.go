package protocol

import (
	"math"
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

// BrokerStatusRequest is the request of [BrokerStatus].
type BrokerStatusRequest struct{}

// Encode writes nothing.
func (*BrokerStatusRequest) Encode(*wire.Writer) {}

func decodeBrokerStatusRequest(head []byte) (BrokerStatusRequest, error) {
	return BrokerStatusRequest{}, wire.NewReader(head).Rest(nil)
}

// BrokerStatusResponse is the response of [BrokerStatus]. Sizes and offsets are -1 if unknown.
type BrokerStatusResponse struct {
	Code          partition.Code
	Epoch         partition.BrokerEpoch // of this process; 0 until it has registered
	Learners      []partition.BrokerID  // the quorum's learners, as far as this broker knows
	Voting        bool                  // this process is a voting member of the quorum
	QuorumProblem string                // why it cannot take part in the quorum; empty if no reason is known

	InMemory              bool
	FreeBytes, TotalBytes int64
	DiskWaitMs            int64 // age of the oldest pending disk operation

	// NotBefore and NotAfter are the validity period of the broker's certificate chain, in Unix
	// seconds. NotAfter is 0 if there is none.
	NotBefore, NotAfter int64

	Replicas []ReplicaStatus
	Hidden   int32 // number of replicas that are omitted because the client may not describe them

	// Older releases omit these fields.
	UptimeMs int64
	Backups  []BackupStatus

	MetadataDamage string // empty if none is known
	Limits         []limits.Status
	Unreachable    []partition.BrokerID // the running brokers from which this one cannot fetch
	Stalled        []partition.BrokerID // those of Unreachable for which real requests fail too
}

// These are the tags of the optional fields of a BrokerStatusResponse.
const (
	statusUptimeFieldTag       = 1
	statusBackupsFieldTag      = 2
	statusTransactionsFieldTag = 3
	statusDamageFieldTag       = 7
	statusLimitsFieldTag       = 8
	statusUnreachableFieldTag  = 9
	statusHoldsFieldTag        = 10
)

// ReplicaStatus describes one replica in a [BrokerStatusResponse].
type ReplicaStatus struct {
	ID                        partition.ID
	Leads                     bool
	Bytes                     int64
	Start, HighWatermark, End log.Offset
	Damage                    string // empty if none is known

	// Older releases omit these fields.
	Transactional bool       // the log may have markers or aborted batches
	Undecided     log.Offset // HighWatermark minus the stable offset; 0 unless Leads is set

	HeldBy    string // the group for which expired records are kept; empty unless Leads is set
	HeldBytes int64
}

// minReplicaStatusSize is the encoded size of a ReplicaStatus without damage.
const minReplicaStatusSize = 20 + 1 + 4*8 + 1

// Encode appends m to w.
func (m *BrokerStatusResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.Bool(m.Voting)
	w.String(m.QuorumProblem)
	w.Bool(m.InMemory)
	w.Int64(m.FreeBytes)
	w.Int64(m.TotalBytes)
	w.Int64(m.DiskWaitMs)
	w.Int64(m.NotBefore)
	w.Int64(m.NotAfter)
	w.Count(len(m.Replicas))
	w.Grow(len(m.Replicas) * minReplicaStatusSize)
	for _, r := range m.Replicas {
		r.ID.Encode(w)
		w.Bool(r.Leads)
		w.Int64(r.Bytes)
		w.Int64(int64(r.Start))
		w.Int64(int64(r.HighWatermark))
		w.Int64(int64(r.End))
		w.String(r.Damage)
	}
	w.Int32(m.Hidden)
	w.Int64(int64(m.Epoch))
	w.Count(len(m.Learners))
	for _, id := range m.Learners {
		w.Int32(int32(id))
	}
	w.Field(statusUptimeFieldTag, func(w *wire.Writer) { w.Int64(m.UptimeMs) })
	w.Field(statusBackupsFieldTag, func(w *wire.Writer) { writeBackupStatuses(w, m.Backups) })
	if slices.ContainsFunc(m.Replicas, func(r ReplicaStatus) bool { return r.Transactional || r.Undecided != 0 }) {
		w.Field(statusTransactionsFieldTag, func(w *wire.Writer) {
			for _, r := range m.Replicas {
				w.Bool(r.Transactional)
				w.Int64(int64(r.Undecided))
			}
		})
	}
	if m.MetadataDamage != "" {
		w.Field(statusDamageFieldTag, func(w *wire.Writer) { w.String(m.MetadataDamage) })
	}
	if len(m.Limits) > 0 {
		w.Field(statusLimitsFieldTag, func(w *wire.Writer) {
			w.Count(len(m.Limits))
			for _, l := range m.Limits {
				w.String(l.Name)
				w.Int64(l.Used)
				w.Int64(l.Max)
			}
		})
	}
	if len(m.Unreachable) > 0 {
		w.Field(statusUnreachableFieldTag, func(w *wire.Writer) {
			for _, list := range [][]partition.BrokerID{m.Unreachable, m.Stalled} {
				w.Count(len(list))
				for _, id := range list {
					w.Int32(int32(id))
				}
			}
		})
	}
	if slices.ContainsFunc(m.Replicas, func(r ReplicaStatus) bool { return r.HeldBy != "" }) {
		w.Field(statusHoldsFieldTag, func(w *wire.Writer) {
			for _, r := range m.Replicas {
				w.String(r.HeldBy)
				w.Int64(r.HeldBytes)
			}
		})
	}
}

func decodeBrokerStatusResponse(head []byte) (BrokerStatusResponse, error) {
	const unlimited = math.MaxInt32 // the size of the message bounds its strings and its list
	r := wire.NewReader(head)
	m := BrokerStatusResponse{
		Code: partition.Code(r.Int16()), Voting: r.Bool(), QuorumProblem: r.String(unlimited),
		InMemory: r.Bool(), FreeBytes: r.Int64(), TotalBytes: r.Int64(), DiskWaitMs: r.Int64(),
		NotBefore: r.Int64(), NotAfter: r.Int64(),
	}
	m.Replicas = wire.List(r, unlimited, minReplicaStatusSize, func() ReplicaStatus {
		return ReplicaStatus{
			ID: partition.DecodeID(r), Leads: r.Bool(), Bytes: r.Int64(),
			Start: log.Offset(r.Int64()), HighWatermark: log.Offset(r.Int64()), End: log.Offset(r.Int64()), Damage: r.String(unlimited),
		}
	})
	m.Hidden, m.Epoch = r.Int32(), partition.BrokerEpoch(r.Int64())
	m.Learners = wire.List(r, unlimited, 4, func() partition.BrokerID { return partition.BrokerID(r.Int32()) })
	err := r.Rest(func(field int, content *wire.Reader) {
		switch field {
		case statusUptimeFieldTag:
			m.UptimeMs = content.Int64()
		case statusDamageFieldTag:
			m.MetadataDamage = content.String(unlimited)
		case statusLimitsFieldTag:
			m.Limits = wire.List(content, unlimited, 1+2*8, func() limits.Status {
				return limits.Status{Name: content.String(unlimited), Used: content.Int64(), Max: content.Int64()}
			})
		case statusUnreachableFieldTag:
			readID := func() partition.BrokerID { return partition.BrokerID(content.Int32()) }
			m.Unreachable = wire.List(content, unlimited, 4, readID)
			m.Stalled = wire.List(content, unlimited, 4, readID)
		case statusHoldsFieldTag:
			for i := range m.Replicas {
				m.Replicas[i].HeldBy = content.String(unlimited)
				m.Replicas[i].HeldBytes = content.Int64()
			}
		case statusBackupsFieldTag:
			m.Backups = readBackupStatuses(content)
		case statusTransactionsFieldTag:
			for i := range m.Replicas {
				m.Replicas[i].Transactional, m.Replicas[i].Undecided = content.Bool(), log.Offset(content.Int64())
			}
		}
	})
	return m, err
}
