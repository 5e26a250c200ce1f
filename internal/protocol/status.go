package protocol

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

// BrokerStatusRequest is the request of [BrokerStatus].
type BrokerStatusRequest struct{}

// Layout implements [wire.Message].
func (*BrokerStatusRequest) Layout(*wire.Codec) {}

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

// Layout implements [wire.Message].
func (m *BrokerStatusResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Bool(&m.Voting)
	c.String(&m.QuorumProblem, wire.NoLimit)
	c.Bool(&m.InMemory)
	c.Int64(&m.FreeBytes)
	c.Int64(&m.TotalBytes)
	c.Int64(&m.DiskWaitMs)
	c.Int64(&m.NotBefore)
	c.Int64(&m.NotAfter)
	for r := range c.List(&m.Replicas, wire.NoLimit, minReplicaStatusSize) {
		r.ID.Layout(c)
		c.Bool(&r.Leads)
		c.Int64(&r.Bytes)
		c.Int64(&r.Start)
		c.Int64(&r.HighWatermark)
		c.Int64(&r.End)
		c.String(&r.Damage, wire.NoLimit)
	}
	c.Int32(&m.Hidden)
	c.Int64(&m.Epoch)
	c.Int32s(&m.Learners, wire.NoLimit)
	c.FieldIf(1, true, func() { c.Int64(&m.UptimeMs) })
	c.FieldIf(2, true, func() { layOutBackupStatuses(&m.Backups, c) })
	for r := range c.Column(3, m.Replicas, func(r *ReplicaStatus) bool { return r.Transactional || r.Undecided != 0 }) {
		c.Bool(&r.Transactional)
		c.Int64(&r.Undecided)
	}
	c.OptionalString(7, &m.MetadataDamage, wire.NoLimit)
	c.Field(8, func() {
		for l := range c.List(&m.Limits, wire.NoLimit, 1+2*8) {
			c.String(&l.Name, wire.NoLimit)
			c.Int64(&l.Used)
			c.Int64(&l.Max)
		}
	})
	c.FieldIf(9, len(m.Unreachable) > 0, func() {
		c.Int32s(&m.Unreachable, wire.NoLimit)
		c.Int32s(&m.Stalled, wire.NoLimit)
	})
	for r := range c.Column(10, m.Replicas, func(r *ReplicaStatus) bool { return r.HeldBy != "" }) {
		c.String(&r.HeldBy, wire.NoLimit)
		c.Int64(&r.HeldBytes)
	}
}
