package logread

import (
	"context"
	"math/rand"
	"strconv"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

func (f *fixture) newTail() *Tail {
	return &Tail{Router: f.log.Router, Topic: f.log.Topic, ID: f.log.ID}
}

// catchUp returns whether the tail has continued, and the keys that it has read.
func (f *fixture) catchUp(tail *Tail) (continues bool, keys string) {
	info, continues, err := tail.Resume(f.ctx)
	f.NoError(err)
	f.NoError(tail.Read(f.ctx, info.Stable(), func(rec *log.Record) { keys += string(rec.Key) }))
	return continues, keys
}

func (f *fixture) requireCatchUp(tail *Tail, wantContinues bool, wantKeys string) {
	continues, keys := f.catchUp(tail)
	f.Equal(wantKeys, keys)
	f.Equal(wantContinues, continues)
}

func (f *fixture) restartCleanly() {
	f.NoError(f.cluster.Broker(1).Close())
	f.NoError(f.cluster.Kill(1))
	f.NoError(f.cluster.Restart(f.ctx, 1))
}

func (f *fixture) loseUnsyncedRecords() {
	f.NoError(f.cluster.Kill(1))
	f.NoError(f.cluster.Disk(1).PowerFailKeeping(0, rand.New(rand.NewSource(1))))
	f.NoError(f.cluster.Restart(f.ctx, 1))
}

func TestTailContinuesUnderNewLeaderEpoch(t *testing.T) {
	run(t, samsa.TopicConfig{}, func(f *fixture) {
		tail := f.newTail()
		f.write(0, 2)
		f.requireCatchUp(tail, false, "01")
		f.restartCleanly()
		f.write(2, 4)
		f.requireCatchUp(tail, true, "23")
		f.requireCatchUp(tail, true, "")
	})
}

func TestTailStartsOverAfterTruncation(t *testing.T) {
	for end, want := range map[int]string{3: "02", 4: "023", 6: "02345"} { // the log is shorter, as long, or longer
		run(t, samsa.TopicConfig{Durability: samsa.Unsynced}, func(f *fixture) {
			tail := f.newTail()
			f.write(0, 1)
			f.restartCleanly()
			f.write(7, 9)
			f.requireCatchUp(tail, false, "078")
			f.loseUnsyncedRecords()
			f.write(2, end)
			f.requireCatchUp(tail, false, want)
		})
	}
}

func TestTailDetectsTruncationBetweenFetches(t *testing.T) {
	run(t, samsa.TopicConfig{Durability: samsa.Unsynced}, func(f *fixture) {
		tail := f.newTail()
		f.write(0, 1)
		f.catchUp(tail)
		f.write(1, 2)
		info, _, err := tail.Resume(f.ctx)
		f.NoError(err)
		f.loseUnsyncedRecords()
		f.write(2, 4)
		f.ErrorIs(tail.Read(f.ctx, info.Stable(), func(*log.Record) {}), ErrLogChanged)
		f.requireCatchUp(tail, false, "23")
	})
}

func TestTailStopsAtEndWithinBatch(t *testing.T) {
	run(t, samsa.TopicConfig{}, func(f *fixture) {
		tail := f.newTail()
		f.write(0, 5)
		_, _, err := tail.Resume(f.ctx)
		f.NoError(err)
		f.NoError(tail.Read(f.ctx, 3, func(rec *log.Record) { f.Less(int(rec.Offset), 3) }))
		f.requireCatchUp(tail, true, "34")
	})
}

// expireTombstone deletes a key, and has compaction remove its tombstone at once.
func (f *fixture) expireTombstone(key string) {
	p, err := f.client.NewProducer(samsa.ProducerConfig{})
	f.NoError(err)
	_, err = p.Send(f.ctx, samsa.Record{Topic: f.log.Topic, Key: []byte(key)})
	f.NoError(err)
	f.NoError(p.Close())
	f.cluster.RunCleanup(f.t, f.log.Topic, time.Hour)
	f.cluster.RunCleanup(f.t, f.log.Topic, 48*time.Hour)
}

func TestTailStartsOverAfterMissedTombstone(t *testing.T) {
	run(t, samsa.TopicConfig{Compact: true}, func(f *fixture) {
		tail := f.newTail()
		f.write(0, 3)
		f.catchUp(tail)
		f.expireTombstone("1")
		info, _, err := tail.Resume(f.ctx)
		f.NoError(err)
		f.ErrorIs(tail.Read(f.ctx, info.Stable(), func(*log.Record) {}), ErrLogChanged)
		f.requireCatchUp(tail, false, "02")
		f.requireCatchUp(tail, true, "")
	})
}

func TestTailToleratesFewMissedTombstonesOfOneLeader(t *testing.T) {
	run(t, samsa.TopicConfig{Compact: true}, func(f *fixture) {
		tail := f.newTail()
		tail.MaxMissed = 1
		f.write(0, 4)
		f.catchUp(tail)
		f.expireTombstone("1")
		f.requireCatchUp(tail, true, "")
		f.restartCleanly()
		f.loseUnsyncedRecords()
		f.requireCatchUp(tail, false, "023")

		f.expireTombstone("2")
		f.requireCatchUp(tail, true, "")
		f.expireTombstone("3")
		discarded := false
		_, err := tail.Update(f.ctx, HighWatermark, func() { discarded = true }, func(*log.Record) {})
		f.NoError(err)
		f.True(discarded)
	})
}

func TestTailCompletesFirstReadThatMayHaveMissedTombstone(t *testing.T) {
	for took, trusted := range map[time.Duration]bool{time.Hour: true, 2 * time.Hour: false} {
		run(t, samsa.TopicConfig{Compact: true, TombstoneRetention: 3 * time.Hour}, func(f *fixture) {
			const records = 2 * ScanBytes / valueBytes
			tail, visited := f.newTail(), 0
			f.write(0, records)
			_, err := tail.Update(f.ctx, HighWatermark, func() {}, func(*log.Record) {
				if visited == 0 {
					f.expireTombstone(strconv.Itoa(records - 1))
					time.Sleep(took)
				}
				visited++
			})
			f.NoError(err)
			f.Equal(records-1, visited)
			_, continues, err := tail.Resume(f.ctx)
			f.NoError(err)
			f.Equal(trusted, continues)
		})
	}
}

func TestTailRepeatsRecordsAfterSeekBack(t *testing.T) {
	run(t, samsa.TopicConfig{}, func(f *fixture) {
		tail, keys := f.newTail(), ""
		f.write(0, 5)
		f.catchUp(tail)
		tail.SeekBack(2)
		f.NoError(tail.Read(f.ctx, 5, func(rec *log.Record) { keys += string(rec.Key) }))
		f.Equal("234", keys)
		f.requireCatchUp(tail, true, "")
	})
}

func TestTailWithTopicIDFailsAfterRecreation(t *testing.T) {
	run(t, samsa.TopicConfig{}, func(f *fixture) {
		f.NoError(f.client.DeleteTopic(f.ctx, f.log.Topic))
		f.NoError(f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: f.log.Topic}))
		_, _, err := f.newTail().Resume(f.ctx)
		f.ErrorIs(err, partition.TopicDeleted)
	})
}

func TestTailKeepsItsPositionAfterTimeout(t *testing.T) {
	run(t, samsa.TopicConfig{}, func(f *fixture) {
		tail := f.newTail()
		tail.Timeout = time.Minute
		f.write(0, 1)
		f.catchUp(tail)
		f.write(1, 2)
		f.cluster.Cut(0, 1)
		f.ErrorIs(tail.Read(f.ctx, 2, func(*log.Record) {}), context.DeadlineExceeded)
		f.cluster.Heal()
		f.requireCatchUp(tail, true, "1")
	})
}

func TestReaderVisitsOffsetsThatStillExist(t *testing.T) {
	run(t, samsa.TopicConfig{Compact: true}, func(f *fixture) {
		f.write(0, 1000)
		f.expireTombstone("500")
		var visited []log.Offset
		f.NoError(f.log.VisitAt(f.ctx, []log.Offset{999, 1, 3, 500, 1000}, 1, func(rec *log.Record) { visited = append(visited, rec.Offset) }))
		f.Equal([]log.Offset{1, 3, 999}, visited)
	})
}

func TestAwaitRecordsReturnsAtNextRecord(t *testing.T) {
	run(t, samsa.TopicConfig{}, func(f *fixture) {
		f.write(0, 1)
		time.AfterFunc(time.Hour, func() { f.write(1, 2) })
		await := func() {
			f.Equal([]partition.ID{f.log.ID}, AwaitRecords(f.ctx, f.log.Router, []Position{{f.log.ID, 1}}, nil))
		}
		f.InDelta(time.Hour, timeOf(await), float64(time.Second))
		f.Equal(FollowInterval, timeOf(await))
	})
}
