package logread

import (
	"math/rand"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// catchUp returns whether the tail has continued, and the keys that it has read.
func (f *fixture) catchUp(tail *Tail) (continues bool, keys string) {
	info, continues, err := tail.Resume(f.ctx)
	f.NoError(err)
	f.NoError(tail.Read(f.ctx, info.Stable(), 0, func(rec *log.Record) { keys += string(rec.Key) }))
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
		tail := NewTail(f.log)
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
			tail := NewTail(f.log)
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
		tail := NewTail(f.log)
		f.write(0, 1)
		f.catchUp(tail)
		f.write(1, 2)
		info, _, err := tail.Resume(f.ctx)
		f.NoError(err)
		f.loseUnsyncedRecords()
		f.write(2, 4)
		f.ErrorIs(tail.Read(f.ctx, info.Stable(), 0, func(*log.Record) {}), errTruncated)
		f.requireCatchUp(tail, false, "23")
	})
}

func TestTailStopsAtEndWithinBatch(t *testing.T) {
	run(t, samsa.TopicConfig{}, func(f *fixture) {
		tail := NewTail(f.log)
		f.write(0, 5)
		_, _, err := tail.Resume(f.ctx)
		f.NoError(err)
		f.NoError(tail.Read(f.ctx, 3, 0, func(rec *log.Record) { f.Less(int(rec.Offset), 3) }))
		f.requireCatchUp(tail, true, "34")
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
