package archive

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Lease format, version 1
//
// In every version, a lease begins with the magic number and the version, and ends with the XXH64 of its
// other bytes. [Lease.Encode] lists its fields, which are in the encoding of package wire.
const (
	MaxLeaseSize = 4 << 10

	leaseMagic   = 0x53424B4C // "SBKL"
	leaseVersion = 1
	maxWriters   = 64
)

// An Instance identifies a running cluster. The cluster ID does not, because a copy of the directories has it too.
type Instance struct {
	Cluster partition.UUID
	// Incarnation is that of the broker that has registered last. It is random, so a copy gets another
	// one when it starts. So does a cluster in which a broker restarts. It is zero for Kafka.
	Incarnation partition.UUID
	Offset      log.Offset // of the metadata log
	// Directory identifies the directory of the writer's own broker, and differs for a copy. It is 0 if unknown.
	Directory uint64
}

// EmbeddedWriter returns the ID of a writer that runs in the process of a broker. Its high half is a hash of the
// broker's incarnation, and its low half is that of random. The IDs of dialled writers, and all those of
// releases up to 0.6.0, are entirely random, so they match no broker.
func EmbeddedWriter(incarnation partition.UUID, random uint64) uint64 {
	return Checksum(incarnation[:])&^math.MaxUint32 | random&math.MaxUint32
}

// A Challenge is a request that the owner of an archive show that it is running.
type Challenge uint8

// The kinds of challenge, in ascending priority.
const (
	NoChallenge    Challenge = iota
	ByOtherCluster           // such as an empty one
	BySameCluster            // the owner after a crash, or a copy of it
)

// A Lease says which running cluster writes an archive. Leases are numbered, and the newest one counts.
// It has no times, so clocks need not agree.
type Lease struct {
	Number    uint64
	Owner     Instance      // zero if the lease is missing or damaged
	Writers   []uint64      // the owner's writers that may be running; see [EmbeddedWriter]
	Renewal   uint64        // the number of the last lease with which a writer has shown that it is running
	Term      time.Duration // the time within which a running writer responds to a challenge
	Challenge Challenge
	// Contested means that another cluster has recently challenged the running owner. It may try again
	// while the owner restarts.
	Contested bool
}

// Encode returns the lease's object.
func (l Lease) Encode() []byte {
	w := wire.NewWriter(nil)
	w.Int32(leaseMagic)
	w.Int16(leaseVersion)
	w.ID(l.Owner.Cluster)
	w.ID(l.Owner.Incarnation)
	w.Int64(int64(l.Owner.Offset))
	w.Int64(int64(l.Owner.Directory))
	w.Count(len(l.Writers))
	for _, id := range l.Writers {
		w.Int64(int64(id))
	}
	w.Int64(int64(l.Renewal))
	w.Int64(int64(l.Term))
	w.Uint8(uint8(l.Challenge))
	w.Bool(l.Contested)
	return binary.BigEndian.AppendUint64(w.Bytes(), Checksum(w.Bytes()))
}

// DecodeLease is the inverse of [Lease.Encode].
func DecodeLease(number uint64, data []byte) (Lease, error) {
	end := len(data) - 8
	if end < 0 || binary.BigEndian.Uint64(data[end:]) != Checksum(data[:end]) {
		return Lease{}, errors.New("its checksum is wrong")
	}
	r := wire.NewReader(data[:end])
	switch magic, version := r.Int32(), r.Int16(); {
	case magic != leaseMagic:
		return Lease{}, errors.New("it is not a lease")
	case version > leaseVersion:
		return Lease{}, ErrNewerVersion
	}
	l := Lease{
		Number:  number,
		Owner:   Instance{Cluster: r.ID(), Incarnation: r.ID(), Offset: log.Offset(r.Int64()), Directory: uint64(r.Int64())},
		Writers: wire.List(r, maxWriters, 8, func() uint64 { return uint64(r.Int64()) }),
		Renewal: uint64(r.Int64()), Term: time.Duration(r.Int64()), Challenge: Challenge(r.Uint8()), Contested: r.Bool(),
	}
	return l, r.Done()
}
