package produce

// A transaction is the identity under which a transactional producer sends its batches.
type transaction struct {
	name  string
	id    int64
	epoch int16
}

// BeginTransaction makes all further records part of the transaction of a producer ID and epoch,
// which the coordinator of the transactional ID name has issued. The epoch must be new. No record
// may be pending, so call Flush first.
//
// A batch that cannot keep its sequence numbers then fails, and the transaction must be aborted.
func (p *Producer) BeginTransaction(name string, id int64, epoch int16) {
	p.transaction.Store(&transaction{name, id, epoch})
}
