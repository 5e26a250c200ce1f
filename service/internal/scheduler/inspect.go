package scheduler

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/logread"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// The functions in this file write nothing, and need no owner. They do not see the commands that no owner
// has applied yet; see [AwaitPosted].

// A Job is a pending job.
type Job struct {
	ID       string
	Record   samsa.Record // as it will be delivered; its Partition and Offset are -1, and its Time is that of the last change
	Due      time.Time
	Attempts int    // failed deliveries
	Error    string // why the job cannot be delivered

	order jobtable.Head
}

// Count returns the number of pending jobs of a topic, in constant time.
func Count(ctx context.Context, client *samsa.Client, topic string) (int, error) {
	summary, err := Summarize(ctx, client, topic)
	return int(summary.Pending), err
}

// Summarize returns the summary of a topic's jobs from the group's commit, or else from the table.
func Summarize(ctx context.Context, client *samsa.Client, topic string) (jobtable.Summary, error) {
	n, router := namesOf(topic), unexported.Router(client)
	if used, err := n.isUsed(ctx, router); !used {
		return jobtable.Summary{}, err
	}
	if _, ok := router.View.Topic(topics.Offsets); ok { // describing a group would create it
		info, err := router.Groups().Describe(ctx, n.group)
		if err != nil && !errors.Is(err, samsa.ErrUnknownGroup) && !errors.Is(err, samsa.ErrDenied) {
			return jobtable.Summary{}, err
		}
		for _, c := range info.Commits {
			_, exists := router.View.TopicByID(c.ID.Topic)
			if summary, ok := jobtable.ParseMetadata(c.Commit.Metadata); ok && exists {
				return summary, nil
			}
		}
	}
	s, err := openSnapshot(ctx, router, n)
	return s.checkpoint.Summary, err
}

// VisitFirst calls visit for the first limit pending jobs of a topic, in any order, and retains none. Up to
// [jobtable.MaxUpcoming], it reads only those. For more, it scans the table.
func VisitFirst(ctx context.Context, client *samsa.Client, topic string, limit int, visit func(Job)) error {
	s, err := openSnapshot(ctx, unexported.Router(client), namesOf(topic))
	if limit = int(min(int64(limit), s.checkpoint.Pending)); err != nil || limit <= 0 {
		return err
	}
	from, known := max(s.start, s.checkpoint.RoundStart), s.checkpoint.Upcoming
	ids, _ := namesOf(topic).lookUp(s.table.Router)
	if copied := s.checkpoint.Commands.Topic != ids.commands; copied || limit > jobtable.MaxUpcoming { // a copy has other offsets
		from, known = s.start, nil
	}
	var index jobtable.Index
	add := func(rec *log.Record) {
		if jobtable.IsEntry(rec.Key) {
			_ = index.Replay(0, rec.Offset, jobtable.Key(rec.Key), rec.Value) // the owner reports malformed entries
		}
	}
	if err := s.table.VisitAt(ctx, known, 1, add); err != nil {
		return err
	}
	if err := s.table.Scan(ctx, from, s.end, add); err != nil {
		return err
	}
	return s.table.VisitAt(ctx, index.Upcoming(limit), 1, func(rec *log.Record) {
		rec.Value = bytes.Clone(rec.Value) // or the job would retain its batch
		if job, ok := s.jobOf(rec); ok {
			visit(job)
		}
	})
}

// Get returns the pending job with an ID, if there is one. It searches the table backward, in constant memory.
func Get(ctx context.Context, client *samsa.Client, topic, id string) (job Job, ok bool, err error) {
	s, err := openSnapshot(ctx, unexported.Router(client), namesOf(topic))
	if err != nil || s.checkpoint.Pending == 0 {
		return Job{}, false, err
	}
	key := jobtable.KeyOf(id)
	rec, err := s.table.Latest(ctx, s.start, s.end, key[:])
	if err != nil {
		return Job{}, false, err
	}
	job, ok = s.jobOf(&rec)
	return job, ok, nil
}

// A snapshot is a table as of its latest checkpoint. It is empty if the topic has never had a job.
type snapshot struct {
	topic      string
	table      *logread.Reader
	start, end samsa.Offset
	checkpoint jobtable.Checkpoint
}

func openSnapshot(ctx context.Context, router *cluster.Router, n names) (s snapshot, err error) {
	if used, err := n.isUsed(ctx, router); !used {
		return s, err
	}
	id, info, err := router.LatestInfo(ctx, n.table, 0)
	if err != nil {
		return s, err
	}
	s = snapshot{topic: n.topic, table: &logread.Reader{Router: router, Topic: n.table, ID: id}, start: info.Start}
	rec, err := s.table.Latest(ctx, info.Start, info.Stable(), []byte(jobtable.CheckpointKey))
	if err == nil && rec.Value != nil {
		s.end = rec.Offset
		s.checkpoint, err = jobtable.DecodeCheckpoint(rec.Value)
	}
	return s, err
}

func (s snapshot) jobOf(rec *log.Record) (Job, bool) {
	e, err := jobtable.DecodeEntry(rec.Value)
	if err != nil || e.State != jobtable.Pending {
		return Job{}, false
	}
	job := Job{
		ID: e.ID, Record: deliveryOf(s.topic, e.ID, e.Payload), Due: time.UnixMilli(cmp.Or(e.At, rec.Timestamp)),
		Attempts: int(e.Failures), Error: cmp.Or(s.checkpoint.Paused, e.Error), order: e.Head,
	}
	job.Record.Partition, job.Record.Offset, job.Record.Time = -1, -1, time.UnixMilli(rec.Timestamp)
	return job, true
}
