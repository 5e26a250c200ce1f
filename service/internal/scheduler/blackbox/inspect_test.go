package blackbox

import (
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// stopWithOneJob leaves a table with one pending job, and no owner.
func (f *fixture) stopWithOneJob() {
	f.send("a", day)
	f.advance(time.Second)
	f.stop()
	f.advance(time.Minute)
}

func TestSummarizeSkipsCommitsWithoutASummary(t *testing.T) {
	run(t, func(f *fixture) {
		f.stopWithOneJob()
		f.NoError(f.client.Group(group).Delete(f.ctx))
		f.NoError(f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: "other", Partitions: 2}))
		f.NoError(f.client.Group(group).Commit(f.ctx,
			samsa.Position{Topic: "other"},
			samsa.Position{Topic: "other", Partition: 1, Metadata: jobtable.Summary{Pending: 7}.Metadata()},
		))
		f.Equal(7, f.count())
	})
}

// The checkpoint is changed so that it does not locate the job, which only a scan can then find.
func TestVisitFirstScansTheTableOnlyAboveMaxUpcoming(t *testing.T) {
	run(t, func(f *fixture) {
		f.stopWithOneJob()
		var last samsa.Record
		for _, rec := range readAll(f.t, f.client, tableTopic) {
			if string(rec.Key) == jobtable.CheckpointKey {
				last = rec
			}
		}
		checkpoint, err := jobtable.DecodeCheckpoint(last.Value)
		f.NoError(err)
		checkpoint.Pending, checkpoint.Upcoming, checkpoint.RoundStart = 1000, nil, last.Offset
		f.NoError(f.produce(samsa.Record{Topic: tableTopic, Key: last.Key, Value: checkpoint.Encode()}))

		for limit, want := range map[int]int{jobtable.MaxUpcoming: 0, jobtable.MaxUpcoming + 1: 1} {
			jobs, err := listJobs(f.ctx, f.client, topic, limit)
			f.NoError(err)
			f.Len(jobs, want, "limit %d", limit)
		}
	})
}
