package process

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/sleep"
	"github.com/samsalog/samsa/internal/topics"
)

// trimDelay is the minimum time for which finished records stay. A backup that has read a commit must still find the
// records after it.
const trimDelay = time.Minute

// A Trimmer deletes the finished records of a process's inbox and timer topic. Those have no retention limit, so that a
// process loses nothing while it is behind.
type Trimmer struct {
	client  *samsa.Client
	logger  *slog.Logger
	process string
	active  chan struct{}
}

// NewTrimmer returns the trimmer of a process.
func NewTrimmer(client *samsa.Client, logger *slog.Logger, process string) *Trimmer {
	return &Trimmer{client, logger, process, make(chan struct{}, 1)}
}

// Wake must be called for each record of the two topics. It does not block.
func (t *Trimmer) Wake() { chans.Notify(t.active) }

// Run deletes records until ctx ends. It makes no requests while the process is idle.
func (t *Trimmer) Run(ctx context.Context) {
	var deleted, finished map[samsa.TopicPartition]samsa.Offset
	var failingSince time.Time
	for ctx.Err() == nil {
		next, err := t.step(ctx, deleted, finished)
		switch {
		case err != nil && failingSince.IsZero():
			failingSince = time.Now()
		case err != nil && time.Since(failingSince) > time.Hour:
			t.logger.Warn("finished records of a process not deleted", "process", t.process, "error", err,
				"remedy", "allow the App to delete the records of the process's two topics, which otherwise keep growing")
			failingSince = time.Now()
		case err != nil:
		case maps.Equal(next, finished):
			select {
			case <-t.active:
			case <-ctx.Done():
			}
			fallthrough
		default:
			deleted, finished, failingSince = finished, next, time.Time{}
		}
		sleep.For(ctx, trimDelay)
	}
}

// step deletes the records below finished, unless it has done so before, and returns the present commits.
func (t *Trimmer) step(ctx context.Context, deleted, finished map[samsa.TopicPartition]samsa.Offset) (map[samsa.TopicPartition]samsa.Offset, error) {
	ctx, cancel := context.WithTimeout(ctx, trimDelay)
	defer cancel()
	commits := make(map[samsa.TopicPartition]samsa.Offset)
	for group, topic := range map[string]string{t.process: topics.InboxTopic(t.process), topics.TimerGroup(t.process): topics.TimerTopic(t.process)} {
		info, err := t.client.Group(group).Info(ctx)
		if err != nil && !errors.Is(err, samsa.ErrUnknownGroup) {
			return nil, err
		}
		var due []samsa.Position
		for _, p := range info.Partitions {
			if p.Topic != topic || p.Committed <= 0 {
				continue
			}
			commits[p.TopicPartition] = p.Committed
			// The commit may have gone back since, with a reset or a restore.
			if before := min(finished[p.TopicPartition], p.Committed); before > 0 && before != deleted[p.TopicPartition] {
				due = append(due, samsa.Position{TopicPartition: p.TopicPartition, Offset: before})
			}
		}
		err = parallel.Do(ctx, due, func(ctx context.Context, p samsa.Position) error {
			_, err := t.client.Topic(topic).Partition(p.Partition).DeleteBefore(ctx, p.Offset)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return commits, nil
}
