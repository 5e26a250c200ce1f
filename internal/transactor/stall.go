package transactor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
)

// stallCheckInterval is how often a transaction that waits for a partition checks whether that is unavailable.
const stallCheckInterval = 100 * time.Millisecond

// A stallWatch tracks the requests of one transaction, and aborts it if it blocks the readers of a healthy
// partition while it waits for an unavailable one (rule T16 of package txn).
type stallWatch struct {
	mu         sync.Mutex
	partitions map[partition.ID]partitionProgress // a group's is its partition of the offsets topic
	timer      *time.Timer                        // nil unless a check is scheduled
	stopped    bool
	reason     error // why the owner has aborted the transaction early
}

// partitionProgress summarizes a transaction's requests to one partition.
type partitionProgress struct {
	inFlight int
	code     partition.Code // of the latest attempt
	written  bool           // an attempt may have appended a batch
}

func (p partitionProgress) pending() bool { return p.inFlight > 0 || p.code != partition.OK }

// beginRequest must be followed by endRequest.
func (tx *Tx) beginRequest(id partition.ID) {
	w := &tx.stalls
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.partitions == nil {
		w.partitions = make(map[partition.ID]partitionProgress)
	}
	p := w.partitions[id]
	p.inFlight++
	w.partitions[id] = p
	tx.scheduleStallCheck()
}

func (tx *Tx) endRequest(id partition.ID, code partition.Code, written bool) {
	w := &tx.stalls
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.partitions[id]
	if code == partition.TimedOut && tx.ctx.Err() != nil { // the attempt was cut short, so the previous one has the cause
		code = cmp.Or(p.code, code)
	}
	w.partitions[id] = partitionProgress{inFlight: p.inFlight - 1, code: code, written: p.written || written}
}

// scheduleStallCheck needs the watch's mutex.
func (tx *Tx) scheduleStallCheck() {
	if w := &tx.stalls; w.timer == nil && !w.stopped {
		w.timer = time.AfterFunc(stallCheckInterval, tx.checkStall)
	}
}

// stop ends the checks, and returns the partitions that may be owed a marker.
func (w *stallWatch) stop() (written []partition.ID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopped = true
	if w.timer != nil {
		w.timer.Stop()
	}
	for id, p := range w.partitions {
		if p.written {
			written = append(written, id)
		}
	}
	return written
}

// abortReason returns nil unless [Tx.abortEarly] was called.
func (w *stallWatch) abortReason() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.reason
}

// pollPartitions returns a copy of the progress, and schedules the next check if a request is pending.
func (tx *Tx) pollPartitions() map[partition.ID]partitionProgress {
	w := &tx.stalls
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = nil
	for _, p := range w.partitions {
		if p.pending() {
			tx.scheduleStallCheck()
			return maps.Clone(w.partitions)
		}
	}
	return nil
}

func (tx *Tx) checkStall() {
	router := tx.t.cfg.Router
	if router.IsKafka() {
		return
	}
	var stalledBy partition.ID
	blocksReaders, awaitsMarkers := false, false
	for id, p := range tx.pollPartitions() {
		available := router.PartitionAvailable(id) && p.code != partition.DiskFull
		blocksReaders = blocksReaders || available && p.written
		awaitsMarkers = awaitsMarkers || p.code == partition.TransactionCompleting
		if !available && p.pending() && tx.t.cfg.Outages.observe(router.View, id) >= txn.MaxStall {
			stalledBy = id
		}
	}
	switch {
	case awaitsMarkers && txn.IsRandomName(tx.name) && anyUnavailable(router, tx.unmarked):
		tx.cancel(abortedError{errBehindMarkers}) // the next attempt gets another ID
	case blocksReaders && stalledBy != partition.ID{} && router.Transactions().CoordinatorAvailable(tx.name):
		topic, _ := router.View.TopicByID(stalledBy.Topic)
		reason := fmt.Errorf("%s/%d was unavailable, and waiting for it would have blocked the readers of other partitions", topic.Config.Name, stalledBy.Partition)
		tx.abortEarly(reason)
	}
}

// describeStall names a partition that the transaction waits for, preferably an unavailable one. It
// returns "" if no request is pending.
func (tx *Tx) describeStall() (cause string) {
	router := tx.t.cfg.Router
	for id, p := range tx.pollPartitions() {
		topic, exists := router.View.TopicByID(id.Topic)
		if !exists || !p.pending() {
			continue
		}
		if outage := router.DescribeOutage(topic, id.Partition); outage != "" {
			return outage
		}
		code := cmp.Or(p.code, partition.TimedOut)
		cause = fmt.Sprintf("the last request for %s/%d failed: %s", topic.Config.Name, id.Partition, code.Error())
	}
	return cause
}

// abortEarly releases the readers, as the coordinator does at a timeout. The transaction keeps waiting for its
// requests, so that a caller that retries does not fill the healthy partitions with aborted records.
func (tx *Tx) abortEarly(reason error) {
	w := &tx.stalls
	w.mu.Lock()
	first := w.reason == nil
	w.reason = cmp.Or(w.reason, reason)
	w.mu.Unlock()
	if first { // after a failure, the end of the transaction or its timeout aborts it
		_, _ = tx.t.requestAbort(tx.ctx, txn.EndRequest{Name: tx.name, Producer: tx.identity, Bump: true, Unjoined: tx.joins.written()})
	}
}

// A Cluster is the [produce.Cluster] of a transactor's producer. It reports each attempt to the running transaction.
type Cluster struct {
	*cluster.Router
	NewWork bool // see [partition.ProduceRequest.NewWork]

	running atomic.Pointer[Tx]
}

// Produce implements [produce.Cluster].
func (c *Cluster) Produce(ctx context.Context, req partition.ProduceRequest, batch log.Batch) (partition.ProduceResponse, error) {
	req.NewWork = c.NewWork
	tx := c.running.Load()
	if tx == nil { // the attempt has outlived its transaction
		return c.Router.Produce(ctx, req, batch)
	}
	tx.beginRequest(req.ID)
	resp, err := c.Router.Produce(ctx, req, batch)
	if err == nil {
		tx.recordSizeLimit(resp)
	}
	code := attemptCode(resp.Code, err)
	tx.endRequest(req.ID, code, !errors.Is(err, produce.ErrNotSent) && (code == partition.OK || code.OutcomeUnknown()))
	return resp, err
}

// attemptCode returns the code of a response, or TimedOut if there was none.
func attemptCode(code partition.Code, err error) partition.Code {
	if err != nil && code == partition.OK {
		return partition.TimedOut
	}
	return code
}
