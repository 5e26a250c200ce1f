package produce

import (
	"errors"
	"slices"

	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

const receiverName = "the callback of SendAsync"

var errGoexit = errors.New(receiverName + " called runtime.Goexit, as t.Fatal does")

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

// hasCallbacks reports whether b has a receiver other than a waiting call, which never blocks.
func (b *batch) hasCallbacks() bool {
	return slices.ContainsFunc(b.callbackEntries, func(e callbackEntry) bool {
		_, isSync := e.receiver.(*syncSendReceiver)
		return !isSync
	})
}

// runCallbacks reports the result to the receivers of b from at on, even if some panic. It recovers
// once per batch instead of once per record, and resumes after the receiver that has panicked. If one
// ends the goroutine, a new one takes over the sender role.
func (q *partitionQueue) runCallbacks(b *batch, out batchOutcome, at notifyCursor) {
	returned := false
	defer func() {
		if !returned {
			go q.resumeAfterGoexit(b, out, at)
		}
	}()
	q.producer.memoryBudget.runCallbacks(&q.account, b.reservedBytes, func() {
		for at.entry < len(b.callbackEntries) {
			err := callback.Run(receiverName, func() { b.notifyReceivers(&at, q.topic.name, q.id, out) })
			q.producer.reportPanic(err)
		}
	})
	returned = true
}

func (q *partitionQueue) resumeAfterGoexit(b *batch, out batchOutcome, at notifyCursor) {
	q.producer.reportPanic(errGoexit)
	q.notifyAndComplete(b, out, at)
	q.deliverRemainingBatches()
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
