package scenario

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
	"github.com/stretchr/testify/require"
)

// A truncatedTopic is the topic "t" on a single broker, which loses records that the group "g" has read.
type truncatedTopic struct {
	*testing.T
	cluster *samsatest.Cluster
	client  *samsa.Client
}

func runWithTruncatedTopic(t *testing.T, name string, durability samsa.Durability, test func(truncatedTopic)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.Start(t, 1)
			client := c.Client()
			require.NoError(t, client.EnsureTopic(t.Context(), samsa.TopicConfig{Name: "t", Durability: durability}))
			synctest.Wait() // until its replicas are listed, a new directory looks like a replaced disk
			test(truncatedTopic{t, c, client})
		})
	})
}

// send writes n batches, and returns their values.
func (f truncatedTopic) send(prefix string, n int) (values []string) {
	p, err := f.client.NewProducer(samsa.ProducerConfig{})
	require.NoError(f, err)
	defer p.Close()
	for i := range n {
		v := fmt.Sprintf("%s%03d", prefix, i)
		_, err := p.Send(f.Context(), samsa.Record{Topic: "t", Key: []byte(v), Value: []byte(v)})
		require.NoError(f, err)
		values = append(values, v)
	}
	return values
}

// repair damages the sixth batch, and cuts the log there.
func (f truncatedTopic) repair() {
	dir, disk := filepath.Join("samsa", "t-0"), f.cluster.Disk(1)
	time.Sleep(2 * time.Minute) // empties the journal
	require.NoError(f, f.cluster.Kill(1))
	disk.Revive()
	require.NoError(f, disk.FlipBit(filepath.Join(dir, "00000000000000000000.log"), 440, 2))
	done, err := log.Repair(disk, dir, log.Config{})
	require.NoError(f, err)
	require.EqualValues(f, 5, done.End)
	require.NoError(f, f.cluster.Restart(f.Context(), 1))
}

func (f truncatedTopic) newConsumer(manual bool) *samsa.Consumer {
	c, err := f.client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}, Manual: manual})
	require.NoError(f, err)
	return c
}

func (f truncatedTopic) read(c *samsa.Consumer, d time.Duration) (values []string) {
	ctx, cancel := context.WithTimeout(f.Context(), d)
	defer cancel()
	for rec, err := range c.Records(ctx) {
		require.NoError(f, err)
		values = append(values, string(rec.Value))
	}
	return values
}

func (f truncatedTopic) consume() []string {
	c := f.newConsumer(false)
	defer c.Close()
	return f.read(c, time.Minute)
}

// handle returns the sorted values that the group's handlers finish within d.
func (f truncatedTopic) handle(d time.Duration, failing ...string) (values []string) {
	ctx, cancel := context.WithTimeout(f.Context(), d)
	defer cancel()
	var mu sync.Mutex
	require.NoError(f, handle.Run(ctx, f.client, handle.Config{Group: "g", Topics: []string{"t"}, Attempts: -1}, func(_ context.Context, rec samsa.Record) error {
		if slices.Contains(failing, string(rec.Value)) {
			return errors.New("not yet")
		}
		mu.Lock()
		defer mu.Unlock()
		values = append(values, string(rec.Value))
		return nil
	}))
	slices.Sort(values)
	return values
}

func TestCommitRejectsBatchFromBeforeALossAndASeek(t *testing.T) {
	runWithTruncatedTopic(t, "repair", samsa.Synced, func(f truncatedTopic) {
		c := f.newConsumer(true)
		defer c.Close()
		var batch []samsa.Record
		pollUntil := func(n int) {
			for len(batch) < n {
				recs, err := c.Poll(f.Context(), 1)
				require.NoError(f, err)
				batch = append(batch, recs...)
			}
		}
		f.send("old", 10)
		pollUntil(10)
		require.NoError(f, c.Seek(samsa.TopicPartition{Topic: "t"}, 0))
		c.Pause(samsa.TopicPartition{Topic: "t"})
		f.repair()
		f.send("new", 20)
		c.Resume(samsa.TopicPartition{Topic: "t"})
		require.NoError(f, c.Seek(samsa.TopicPartition{Topic: "t"}, 0))
		pollUntil(13)
		require.ErrorIs(f, c.Commit(f.Context(), batch...), samsa.ErrNotAssigned)
	})
}

func TestGroupReadsNewRecordsAtTruncatedOffsets(t *testing.T) {
	for _, n := range []int{2, 5, 20} { // the log ends before, at and after the commit
		run := func(name string, test func(truncatedTopic)) {
			runWithTruncatedTopic(t, fmt.Sprint(name, "/", n), samsa.Synced, test)
		}
		run("consumer", func(f truncatedTopic) {
			require.Equal(f, f.send("old", 10), f.consume())
			f.repair()
			require.Equal(f, f.send("new", n), f.consume())
			require.Empty(f, f.consume())
		})
		run("handlers", func(f truncatedTopic) {
			require.Equal(f, f.send("old", 10), f.handle(time.Minute))
			f.repair()
			require.Equal(f, f.send("new", n), f.handle(time.Minute))
			require.Empty(f, f.handle(time.Minute))
		})
		run("reset and skip", func(f truncatedTopic) {
			f.send("old", 10)
			require.NoError(f, f.client.Group("g").Reset(f.Context(), samsa.StartLatest, "t"))
			f.repair()
			require.NoError(f, backup.Skip(f.Context(), f.client, 0))
			require.Equal(f, f.send("new", n), f.consume())
		})
		run("open consumer without a group", func(f truncatedTopic) {
			tp := samsa.TopicPartition{Topic: "t"}
			c, err := f.client.NewConsumer(samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{tp}})
			require.NoError(f, err)
			defer c.Close()
			require.Equal(f, f.send("old", 10), f.read(c, time.Minute))
			c.Pause(tp)
			f.repair()
			want := f.send("new", n)
			c.Resume(tp)
			require.Equal(f, want, f.read(c, time.Minute))
		})
	}
}

func TestGroupReadsNewRecordsAfterPowerFailure(t *testing.T) {
	runWithTruncatedTopic(t, "unsynced", samsa.Unsynced, func(f truncatedTopic) {
		f.send("old", 1)
		require.NoError(f, f.cluster.Kill(1)) // so that the epoch is not zero
		require.NoError(f, f.cluster.Restart(f.Context(), 1))
		c := f.newConsumer(false)
		f.read(c, time.Minute)
		require.Equal(f, f.send("mid", 100), f.read(c, time.Millisecond))
		require.NoError(f, c.Close())
		require.NoError(f, f.cluster.PowerFail(1))
		require.NoError(f, f.cluster.Restart(f.Context(), 1))
		want := f.send("new", 200)
		require.Equal(f, want, f.consume())
		info, err := f.client.Group("g").Info(f.Context())
		require.NoError(f, err)
		require.Less(f, info.Partitions[0].End, samsa.Offset(301), "no record was lost")
	})
}

func TestHandlersKeepUnfinishedRecordsBelowTruncation(t *testing.T) {
	for name, failing := range map[string]int{"in the commit": 1, "in the wait topic": 200} {
		runWithTruncatedTopic(t, name, samsa.Synced, func(f truncatedTopic) {
			old := f.send("old", failing+10)
			f.handle(5*time.Second, old[2:2+failing]...)
			require.Equal(f, failing > 1, len(unexported.KnownTopics(f.client)) > 3, "topics: %v", unexported.KnownTopics(f.client))
			f.repair()
			want := append(f.send("new", failing+20), old[2:min(2+failing, 5)]...)
			isLost := func(value string) bool { return slices.Contains(old[5:], value) } // its waiting copy may run before the rewind
			require.Equal(f, want, slices.DeleteFunc(f.handle(10*time.Minute), isLost))
		})
	}
}

func TestTruncationDoesNotRewindValidPositions(t *testing.T) {
	end := samsa.Position{Topic: "t", Offset: 15} // its Epoch is not set
	runWithTruncatedTopic(t, "below the cut", samsa.Synced, func(f truncatedTopic) {
		require.Equal(f, f.send("old", 3), f.consume())
		kept := f.send("mid", 7)[:2]
		f.repair()
		require.Equal(f, append(kept, f.send("new", 10)...), f.consume())
	})
	runWithTruncatedTopic(t, "Group.Commit", samsa.Synced, func(f truncatedTopic) {
		f.send("old", 10)
		f.repair()
		f.send("new", 10)
		require.NoError(f, f.client.Group("g").Commit(f.Context(), end))
		require.Empty(f, f.consume())
	})
	runWithTruncatedTopic(t, "outdated epoch", samsa.Unsynced, func(f truncatedTopic) {
		for range 3 {
			require.NoError(f, f.cluster.Kill(1))
			require.NoError(f, f.cluster.Restart(f.Context(), 1))
			f.send("any", 5)
		}
		edited := end
		edited.Epoch = 1
		require.NoError(f, f.client.Group("g").Commit(f.Context(), edited))
		require.Empty(f, f.consume())
	})
	runWithTruncatedTopic(t, "CommitAt after Seek", samsa.Synced, func(f truncatedTopic) {
		f.send("old", 10)
		f.repair()
		f.send("new", 10)
		c := f.newConsumer(true)
		f.read(c, time.Minute)
		require.NoError(f, c.Seek(end.TopicPartition, end.Offset))
		require.NoError(f, c.CommitAt(f.Context(), end))
		require.NoError(f, c.Close())
		require.Empty(f, f.consume())
	})
	runWithTruncatedTopic(t, "CommitAt", samsa.Synced, func(f truncatedTopic) {
		f.send("old", 10)
		f.repair()
		f.send("new", 10)
		c := f.newConsumer(true)
		require.Len(f, f.read(c, time.Minute), 15)
		require.NoError(f, c.CommitAt(f.Context(), end))
		require.NoError(f, c.Close())
		require.Empty(f, f.consume())
	})
}

func TestHealthReportsCommitBeyondEnd(t *testing.T) {
	runWithTruncatedTopic(t, "repair", samsa.Synced, func(f truncatedTopic) {
		require.Equal(f, f.send("old", 10), f.consume())
		f.repair()
		f.send("new", 1)
		problems := health.Check(f.Context(), health.Config{Client: f.client}).Problems
		require.Len(f, problems, 1)
		require.EqualValues(f, "commit_beyond_end", problems[0].Kind)
		f.consume()
		require.Empty(f, health.Check(f.Context(), health.Config{Client: f.client}).Problems)
	})
}
