package produce

import (
	"errors"

	"github.com/samsalog/samsa/partition"
)

// A transaction is the identity under which a transactional producer sends its batches.
type transaction struct {
	name  string
	id    int64
	epoch int16
	wrote func(partition.ID) // nil unless the transaction defers its Joins
}

// BeginTransaction makes all further records part of the transaction of a producer ID and epoch,
// which the coordinator of the transactional ID name has issued. The epoch must be new. No record
// may be pending, so call Flush first.
//
// A batch that cannot keep its sequence numbers then fails, and the transaction must be aborted.
//
// Unless wrote is nil, the batches have
// [partition.ProduceRequest.DeferJoin], and the caller must tell the coordinator of each partition for
// which wrote is called. That happens concurrently, after each attempt that may have appended a batch,
// and before its records complete.
func (p *Producer) BeginTransaction(name string, id int64, epoch int16, wrote func(partition.ID)) {
	p.transaction.Store(&transaction{name, id, epoch, wrote})
}

// recordAttempt reports a partition to the transaction's owner, unless the attempt has certainly failed.
func (t *transaction) recordAttempt(id partition.ID, code partition.Code, err error) {
	if t != nil && t.wrote != nil && !errors.Is(err, ErrNotSent) && (code == partition.OK || code.OutcomeUnknown()) {
		t.wrote(id)
	}
}
