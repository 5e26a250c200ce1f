package consume

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// fakeDatabase is an in-memory ExternalOffsets.
type fakeDatabase struct {
	mu          sync.Mutex // guards nextOffsets, down and beforeBegin
	nextOffsets map[StoredPartition]log.Offset
	down        bool
	beforeBegin func(p StoredPartition) // hook that runs inside Begin, before the offset is stored

	hangs, readOnly bool // constant during a test
}

func (d *fakeDatabase) setDown(down bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.down = down
}

func (d *fakeDatabase) Next(ctx context.Context, group string, ps []StoredPartition) ([]log.Offset, error) {
	if d.hangs {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.down || group != "g" {
		return nil, errors.New("no connection")
	}
	var list []log.Offset
	for _, p := range ps {
		at, ok := d.nextOffsets[p]
		if !ok {
			at = -1
		}
		list = append(list, at)
	}
	return list, nil
}

func (d *fakeDatabase) Begin(_ context.Context, _ string, p StoredPartition, first log.Offset) (log.Offset, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.readOnly {
		return 0, errors.New("permission denied")
	}
	if d.beforeBegin != nil {
		d.beforeBegin(p)
	}
	if at, ok := d.nextOffsets[p]; ok {
		return at, nil
	}
	d.nextOffsets[p] = first
	return first, nil
}

func testStoredPartition(n int) StoredPartition {
	return StoredPartition{Topic: "a", TopicID: testPartitionID(n).Topic.String(), Partition: partition.PartitionID(n)}
}

func TestGroupResumesAtExternallyStoredOffset(t *testing.T) {
	for _, tt := range []struct {
		name   string
		start  Start
		next   map[StoredPartition]log.Offset
		before func(*fakeDatabase) func(StoredPartition)
		want   log.Offset
	}{
		{"with an offset", Earliest, map[StoredPartition]log.Offset{testStoredPartition(0): 7}, nil, 7},
		{"without one", Earliest, map[StoredPartition]log.Offset{}, nil, 0},
		{"without one, at the newest record", Latest, map[StoredPartition]log.Offset{}, nil, 10},
		{"another consumer stored an offset first", Earliest, map[StoredPartition]log.Offset{}, func(d *fakeDatabase) func(StoredPartition) {
			return func(p StoredPartition) { d.nextOffsets[p] = 4 }
		}, 4},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster()
				f.appendRecords(testPartitionID(0), 10)
				f.commits[testPartitionID(0)] = 2 // the group's own commit must be ignored
				f.assignPartitions(testPartitionID(0))
				d := &fakeDatabase{nextOffsets: tt.next, down: true}
				if tt.before != nil {
					d.beforeBegin = tt.before(d)
				}
				cfg := groupConfig()
				cfg.External, cfg.Start = d, tt.start
				c := newTestConsumer(t, cfg, f)
				time.AfterFunc(time.Second, func() { d.setDown(false) })
				time.AfterFunc(5*time.Second, func() { f.appendRecords(testPartitionID(0), 1) })
				recs := readRecords(t, t.Context(), c, 1)
				require.Equal(t, tt.want, recs[0].Offset)
				require.Equal(t, tt.want, d.nextOffsets[testStoredPartition(0)])
				require.NoError(t, c.Commit(t.Context(), recs[0]))
				require.Equal(t, tt.want+1, f.committedOffset(testPartitionID(0)), "the group shows its lag")
			})
		})
	}
}

func TestExternallyStoredOffsetPastLogEndIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 10)
		f.assignPartitions(testPartitionID(0))
		cfg := groupConfig()
		cfg.External = &fakeDatabase{nextOffsets: map[StoredPartition]log.Offset{testStoredPartition(0): 50}}
		c := newTestConsumer(t, cfg, f)
		for range 2 {
			_, err := Poll(t.Context(), c, 1, copyRecord)
			require.ErrorIs(t, err, partition.OutOfRange)
			require.ErrorContains(t, err, "the external offset is 50, and the partition ends at 10")
		}
	})
}

// warningCounter is a log writer that counts the warnings about external offsets.
type warningCounter struct{ atomic.Int64 }

func (n *warningCounter) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("external offsets are not available")) {
		n.Add(1)
	}
	return len(line), nil
}

// A database that fails from the start, for example because a table is missing, ends the loop. Once
// it has worked, an outage of any length is tolerated.
func TestOffsetDatabaseOutageFailsConsumerOnlyAtStartup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 1)
		f.appendRecords(testPartitionID(1), 1)
		f.assignPartitions(testPartitionID(0))
		d := &fakeDatabase{nextOffsets: map[StoredPartition]log.Offset{}, down: true}
		var warnings warningCounter
		cfg := groupConfig()
		cfg.External, cfg.Logger = d, slog.New(slog.NewTextHandler(&warnings, nil))
		c := newTestConsumer(t, cfg, f)
		for range 2 {
			startTime := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			_, err := Poll(ctx, c, 1, copyRecord)
			cancel()
			require.ErrorContains(t, err, `external offsets of group "g": no connection`)
			require.InDelta(t, 10, time.Since(startTime).Seconds(), 0.5)
			require.EqualValues(t, 1, warnings.Load())
		}
		time.Sleep(time.Minute) // another error becomes pending, and is withdrawn once the database works
		d.setDown(false)
		time.Sleep(time.Second)
		readRecords(t, t.Context(), c, 1)

		d.setDown(true)
		warnings.Store(0)
		f.assignPartitions(testPartitionID(0), testPartitionID(1))
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		_, err := Poll(ctx, c, 1, copyRecord) // redelivers the record at which the loop ended
		require.NoError(t, err)
		_, err = Poll(ctx, c, 1, copyRecord)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.InDelta(t, 10, warnings.Load(), 1)
	})
}

// A database that hangs is treated like one that returns errors, and a read-only database like one
// without the table.
func TestHangingOrReadOnlyOffsetDatabaseFailsConsumer(t *testing.T) {
	for name, refuse := range map[string]func(d *fakeDatabase){
		"hangs":          func(d *fakeDatabase) { d.hangs = true },
		"refuses writes": func(d *fakeDatabase) { d.readOnly = true },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster()
				f.appendRecords(testPartitionID(0), 1)
				f.assignPartitions(testPartitionID(0))
				d := &fakeDatabase{nextOffsets: map[StoredPartition]log.Offset{}}
				refuse(d)
				cfg := groupConfig()
				cfg.External = d
				c := newTestConsumer(t, cfg, f)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				_, err := Poll(ctx, c, 1, copyRecord)
				require.ErrorContains(t, err, `external offsets of group "g"`)
				require.NoError(t, ctx.Err())
			})
		})
	}
}
