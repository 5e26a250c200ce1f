package node

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/local"
)

// loadCommitTimeout limits how long a load request waits for its commit. The sender then retries,
// and learns why the partition accepts no writes.
const loadCommitTimeout = 30 * time.Second

// RestoreMark returns the restore mark of a topic, or "" if it has none. It returns false if the
// topic does not exist.
func (p *metadataCache) RestoreMark(topic partition.UUID) (mark string, exists bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	_, exists = p.table.Partition(partition.ID{Topic: topic})
	return p.table.RestoreMark(topic), exists
}

// HandleLoad appends batches at their own offsets to a partition that this broker leads, and waits
// until the log is committed. If ctx ends first, the replica may still read batches afterwards.
func (n *Node) HandleLoad(ctx context.Context, req partition.LoadRequest, batches []byte) partition.LoadResponse {
	end, err := n.load(ctx, req, batches)
	if e, ok := errors.AsType[*partition.Error](err); ok {
		return partition.LoadResponse{Code: e.Code, Text: e.Text}
	} else if code, ok := errors.AsType[partition.Code](err); ok {
		return partition.LoadResponse{Code: code}
	} else if err != nil {
		return partition.LoadResponse{Code: partition.TimedOut}
	}
	return partition.LoadResponse{End: end}
}

func (n *Node) load(ctx context.Context, req partition.LoadRequest, batches []byte) (end log.Offset, err error) {
	r, role, code := n.leaderReplica(ctx, req.ID, log.NoEpoch)
	if code != partition.OK {
		return 0, code
	}
	if err := n.validateLoad(r, req, batches); err != nil {
		return 0, err
	}
	for done := false; !done; {
		n.evictRecordsIfMemoryFull()
		if end, done, err = r.loadAndCommit(ctx, role, req, batches); err != nil {
			return 0, err
		}
	}
	switch {
	case end < req.Follows || req.Start <= 0:
		return end, nil
	case req.Start > end:
		return 0, &partition.Error{Code: partition.OutOfRange, Text: "the log would start after its end"}
	}
	_, code = r.deleteRecordsBefore(ctx, req.Start)
	return end, code.Err()
}

// validateLoad checks a request against the topic's mark, and checks the form of its batches.
func (n *Node) validateLoad(r *Replica, req partition.LoadRequest, batches []byte) error {
	switch mark, exists := n.RestoreMark(req.ID.Topic); {
	case !exists:
		return partition.UnknownTopic
	case topics.IsInternal(r.Topic.Name):
		return partition.InvalidTopic
	case req.Mark == "" && (len(batches) > 0 || req.Start != 0):
		return &partition.Error{Code: partition.Malformed, Text: "only a restore may load or delete records"}
	case req.Mark == "" && mark != "":
		return &partition.Error{Code: partition.InvalidTopic, Text: "the topic is being restored; finish the restore first"}
	case req.Mark != mark:
		return partition.NotRestoring
	}
	if err := log.CheckLoad(batches, partition.LargestBatch); err != nil {
		return &partition.Error{Code: replica.WriteCode(err), Text: err.Error()}
	}
	return nil
}

// loadAndCommit has the owner call [local.Replica.Load] once, and waits until the resulting log end
// is committed. It also waits if nothing was appended, because an earlier attempt may have been.
func (r *Replica) loadAndCommit(ctx context.Context, role *local.Role, req partition.LoadRequest, batches []byte) (log.Offset, bool, error) {
	type result struct {
		end  log.Offset
		done bool
		err  error
	}
	loaded := make(chan result, 1)
	r.env.workers.Go(func() { // the disk may hang
		r.submitOp(blockingOp(func(now time.Time) {
			before := r.Log.End()
			done, err := r.Load(now, role, req, batches)
			if done && r.Log.End() > before {
				r.appendedBytes += int64(len(batches))
			}
			loaded <- result{r.Log.End(), done, err}
		}))
	})
	var res result
	select {
	case res = <-loaded:
	case <-ctx.Done():
		res.err = context.Cause(ctx)
	}
	if res.err != nil {
		return 0, false, res.err
	}
	ctx, cancel := context.WithTimeout(ctx, loadCommitTimeout)
	defer cancel()
	err := (&LeaderLog{replica: r, epoch: role.Epoch}).Wait(ctx, res.end)
	if err == nil && r.Role() != role { // the high watermark may have been a follower's
		err = partition.NotLeader
	}
	return res.end, res.done, err
}

// cleanupConfig returns the configuration by which retention and compaction treat a topic, and false
// if the topic does not exist. During a restore, it keeps every record. The exception is an in-memory
// broker that is short of memory: it drops what RetentionBytes would drop after the restore.
func (j *logMaintainer) cleanupConfig(id partition.UUID) (partition.TopicConfig, bool) {
	topic, ok := j.TopicByID(id)
	if mark, exists := j.RestoreMark(id); mark == "" {
		return topic.Config, ok && exists
	}
	cfg := topic.Config
	if cfg.Compact || !j.cfg.InMemory || j.diskSpace.Shortage() == 0 {
		cfg.RetentionBytes = -1
	}
	cfg.Retention, cfg.Compact, cfg.CompactAndDelete = -1, false, false
	return cfg, ok
}
