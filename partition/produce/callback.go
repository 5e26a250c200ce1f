package produce

import (
	"github.com/samsalog/samsa/internal/callback"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

const receiverName = "the callback of SendAsync"

// callPartitioner calls a custom partitioner. Its panic fails only the record.
func (p *Producer) callPartitioner(key []byte, partitions int) (part partition.PartitionID, chosen bool, err error) {
	defer callback.Recover("ProducerConfig.Partitioner", &err)
	part, chosen = p.cfg.Partitioner.Partition(key, partitions)
	return part, chosen, nil
}

// A notifyCursor is the next entry of a batch to notify, and its offset within the batch.
type notifyCursor struct {
	entry  int
	offset log.Offset
}

// notifyBatch reports the result to all receivers of b, even if some panic. It recovers once per
// batch instead of once per record, and resumes after the receiver that has panicked.
func (q *partitionQueue) notifyBatch(b *batch, out batchOutcome) {
	for at := (notifyCursor{}); at.entry < len(b.callbackEntries); {
		q.producer.reportPanic(callback.Run(receiverName, func() { b.notifyReceivers(&at, q.topic.name, q.id, out) }))
	}
}

// notifyRejection reports the failure of a record that is in no batch.
func (p *Producer) notifyRejection(done Receiver, part partition.PartitionID, err error) {
	p.reportPanic(callback.Run(receiverName, func() { done.Receive(RecordMetadata{Partition: part}, err) }))
}

// reportPanic logs the panic of a receiver, if err is not nil, and keeps it for the next flush.
func (p *Producer) reportPanic(err error) {
	if err == nil {
		return
	}
	one := failureCount{panics: 1, lastPanic: err}
	p.failureLogger.producerFailures.addFailures(one)
	p.failureLogger.allProducersFailures.addFailures(one)
	p.panics.Report(err)
}
