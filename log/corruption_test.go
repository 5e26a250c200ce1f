package log_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// The table gives the expected result of corrupting each file. "Intact" means that records,
// timestamp lookups and duplicate detection are all unaffected. "Rejected" means that Open fails.
//
//	file                      flipped bit                      truncated file
//	segment, below the start  intact, or Read reports the      as for the batches after
//	                          position if it must pass over    that point
//	                          the batch
//	segment, below the        Open or Read reports the file    the same
//	  flushed end             and the position
//	segment, at or above the  truncated, and the loss is       truncated; reported unless
//	  flushed end             reported                         a batch ends there
//	flushed                   intact through the other slot;   rejected or intact
//	                          rejected if neither slot is
//	                          valid, or the version is newer
//	leader-epoch-checkpoint   rejected                         rejected
//	bounds                    rejected                         rejected
//	index, timeindex, sum     intact: they can be rebuilt      intact
//	snapshot                  intact: rebuilt from an older    intact
//	                          snapshot and the later batches
//	lost                      intact: only its name matters    intact
//
// Compacted segments and fillers behave like any other segment or batch. If a batch is corrupt,
// timestamp lookups and producer checks return either the right result or an error.

// A corruptionFixture is a small log directory that has every kind of file that a log creates.
type corruptionFixture struct {
	disk          *logtest.Disk
	cfg           log.Config
	batches       []storedBatch
	flushedOffset log.Offset
	startOffset   log.Offset

	lastTimestamp   int64
	nextSequence    map[int64]int32
	writtenRecords  []log.Record // indexed by offset
	readableRecords []log.Record // records that are still readable
}

// A storedBatch is a batch and its position on disk.
type storedBatch struct {
	file string
	pos  int64
	data log.Batch
}

const fixtureDir = "d"

// newCorruptionFixture creates a log and either closes it or kills its process. A killed log has
// unflushed batches and an older recovery point.
func newCorruptionFixture(t *testing.T, killed bool) *corruptionFixture {
	s := &corruptionFixture{disk: logtest.NewDisk(log.NewMemFS()), lastTimestamp: 1000, nextSequence: map[int64]int32{}}
	s.cfg = log.Config{SegmentBytes: 550, IndexInterval: 100, Memory: log.NewMemory(1), Now: tickingClock(300 * time.Millisecond)}
	l := openLog(t, s.disk, fixtureDir, s.cfg)
	s.appendBatch(t, l, 1, -1, "a")
	s.appendBatch(t, l, 1, -1, "b", "k", "c")
	s.appendBatch(t, l, 1, 5, "k")
	s.appendBatch(t, l, 1, -1, "k")
	s.appendBatch(t, l, 1, 6, "k", "k")
	require.NoError(t, l.Roll())
	c, err := l.Compact(t.Context(), time.UnixMilli(s.lastTimestamp), log.CompactConfig{UpTo: l.End()})
	require.NoError(t, err)
	require.True(t, c.Ran)
	require.NoError(t, l.DeleteBefore(2), "in the middle of a batch")
	s.startOffset = l.Start()
	require.NoError(t, l.Checkpoint())
	for i := range 7 {
		if i == 5 { // the recovery point stays here unless the log is closed
			_, err := l.Flush()
			require.NoError(t, err)
		}
		producer := int64(-1)
		if i%3 == 0 {
			producer = 5
		}
		s.appendBatch(t, l, log.Epoch(2+i/4), producer, strings.Repeat("x", i), "c")
	}
	s.flushedOffset, err = l.Flush()
	require.NoError(t, err)
	if killed {
		s.appendBatch(t, l, 5, 5, "d")
		s.appendBatch(t, l, 5, -1, "e", "ee")
		s.disk.Fail(errProcessDied)
		_ = l.Close()
		s.disk.Revive()
	} else {
		require.NoError(t, l.Close())
		require.NoError(t, log.WriteFile(s.disk, fixtureDir+"/lost", 0x534C5354, 1, nil))
	}
	s.locateBatches(t)
	return s
}

// appendBatch appends a batch with the given keys. It comes from an idempotent producer unless
// producer is negative.
func (s *corruptionFixture) appendBatch(t *testing.T, l *log.Log, epoch log.Epoch, producer int64, keys ...string) {
	var b log.Builder
	if producer >= 0 {
		b.Identify(producer, 0, s.nextSequence[producer])
		s.nextSequence[producer] += int32(len(keys))
	}
	for _, k := range keys {
		s.lastTimestamp += 10
		r := log.Record{Offset: log.Offset(len(s.writtenRecords)), Timestamp: s.lastTimestamp, Key: []byte(k), Value: []byte{'v'}}
		b.Append(r.Timestamp, r.Key, r.Value, nil)
		s.writtenRecords = append(s.writtenRecords, r)
	}
	_, err := l.Append(epoch, b.Build())
	require.NoError(t, err)
}

// locateBatches records the position of each batch, and checks its records against those that were
// written.
func (s *corruptionFixture) locateBatches(t *testing.T) {
	fillers := 0
	for _, name := range s.filesWithSuffix(t, ".log") {
		at := int64(0)
		for data := s.fileContents(t, name); len(data) > 0; {
			b, rest, err := log.SplitBatch(data)
			require.NoError(t, err)
			require.NoError(t, b.Check())
			if b.Count() == 0 && b.ProducerID() < 0 {
				fillers++
			}
			for r, err := range b.Records() {
				require.NoError(t, err)
				require.Equal(t, s.writtenRecords[r.Offset], r)
				if r.Offset >= s.startOffset {
					s.readableRecords = append(s.readableRecords, r)
				}
			}
			s.batches = append(s.batches, storedBatch{name, at, b})
			at, data = at+int64(len(b)), rest
		}
	}
	require.Equal(t, log.Offset(len(s.writtenRecords)), s.batches[len(s.batches)-1].data.Next())
	require.Positive(t, fillers)
	require.Less(t, len(s.readableRecords), len(s.writtenRecords))
}

func (s *corruptionFixture) filesWithSuffix(t *testing.T, suffix string) (names []string) {
	all, err := s.disk.ReadDir(fixtureDir)
	require.NoError(t, err)
	for _, name := range all {
		if strings.HasSuffix(name, suffix) {
			names = append(names, name)
		}
	}
	return names
}

func (s *corruptionFixture) fileContents(t *testing.T, name string) []byte {
	t.Helper()
	f, err := s.disk.Open(filepath.Join(fixtureDir, name))
	require.NoError(t, err)
	defer f.Close()
	size, err := f.Size()
	require.NoError(t, err)
	b := make([]byte, size)
	_, err = f.ReadAt(b, 0)
	require.NoError(t, err)
	return b
}

// A corruptionOutcome records how a log behaved after one of its files was damaged.
type corruptionOutcome struct {
	openErr          error
	dataLossReported bool
	logEndOffset     log.Offset
	readErr          error       // first error from reading the batches
	failedBatch      storedBatch // batch whose read failed with readErr
	lookupErr        error       // first error from a timestamp lookup or a producer check
}

// openAndReadDamagedCopy damages a copy of the log, opens it, and reads each batch both alone and
// together with the following ones. It returns an error if the log returns wrong data.
func (s *corruptionFixture) openAndReadDamagedCopy(damage func(d *logtest.Disk) error) (v corruptionOutcome, err error) {
	d, err := s.disk.Clone(fixtureDir, log.NewMemFS())
	if err != nil {
		return v, err
	}
	if err := damage(d); err != nil {
		return v, err
	}
	cfg := s.cfg
	cfg.Now = tickingClock(300 * time.Millisecond)
	l, rec, err := log.Open(d, fixtureDir, cfg)
	if err != nil {
		v.openErr = err
		return v, nil
	}
	defer l.Close()
	v.dataLossReported, v.logEndOffset = rec.Lost, l.End()
	if l.Start() != s.startOffset {
		return v, fmt.Errorf("the log starts at %d", l.Start())
	}
	if err := s.checkReads(l, &v); err != nil {
		return v, err
	}
	if err := s.checkTimestampLookups(l, &v); err != nil {
		return v, err
	}
	err = s.checkDuplicateDetection(l, &v)
	return v, err
}

func (s *corruptionFixture) checkReads(l *log.Log, v *corruptionOutcome) error {
	for i, b := range s.batches {
		if b.data.Next() > v.logEndOffset {
			break
		}
		if b.data.First() < s.startOffset {
			continue
		}
		for _, limit := range []int{1, 1 << 20} {
			data, err := l.Read(b.data.First(), v.logEndOffset, limit)
			if err != nil {
				if v.readErr == nil {
					v.readErr, v.failedBatch = err, b
				}
				continue
			}
			if len(data) == 0 {
				return fmt.Errorf("nothing at %d of %d", b.data.First(), v.logEndOffset)
			}
			for _, want := range s.batches[i:] {
				if len(data) == 0 {
					break
				}
				if !strings.HasPrefix(string(data), string(want.data)) {
					return fmt.Errorf("a wrong read at %d: %x", want.data.First(), data)
				}
				data = data[len(want.data):]
			}
			if len(data) > 0 {
				return fmt.Errorf("bytes behind the last batch: %x", data)
			}
		}
	}
	return nil
}

// checkTimestampLookups looks up timestamps before, between, at and after those of the records.
func (s *corruptionFixture) checkTimestampLookups(l *log.Log, v *corruptionOutcome) error {
	n := len(s.readableRecords)
	for _, at := range []int64{0, s.readableRecords[n/2].Timestamp - 1, s.readableRecords[n-1].Timestamp, s.lastTimestamp + 1} {
		off, ok, err := l.OffsetAt(at, v.logEndOffset)
		if err != nil {
			v.lookupErr = cmp.Or(v.lookupErr, err)
			continue
		}
		i := slices.IndexFunc(s.readableRecords, func(r log.Record) bool { return r.Timestamp >= at && r.Offset < v.logEndOffset })
		if ok != (i >= 0) || ok && off != s.readableRecords[i].Offset {
			return fmt.Errorf("time %d is at %d, %v", at, off, ok)
		}
	}
	return nil
}

// checkDuplicateDetection resends every producer batch. The log must detect a duplicate if it still
// has the batch, and must not if the batch was truncated.
func (s *corruptionFixture) checkDuplicateDetection(l *log.Log, v *corruptionOutcome) error {
	for _, b := range s.batches {
		if b.data.ProducerID() < 0 {
			continue
		}
		var again log.Builder
		again.Identify(b.data.ProducerID(), b.data.ProducerEpoch(), b.data.BaseSequence())
		for range b.data.Next() - b.data.First() {
			again.Append(0, nil, nil, nil)
		}
		first, duplicate, err := l.CheckProducer(again.Build())
		switch {
		case err != nil:
			v.lookupErr = cmp.Or(v.lookupErr, err)
		case duplicate != (b.data.Next() <= v.logEndOffset) || duplicate && first != b.data.First():
			return fmt.Errorf("producer %d: what is at %d is at %d, %v", b.data.ProducerID(), b.data.First(), first, duplicate)
		}
	}
	return nil
}

// servedAllFlushedData reports whether the log served all flushed data without an error.
func (s *corruptionFixture) servedAllFlushedData(v corruptionOutcome) bool {
	return v.openErr == nil && v.readErr == nil && v.lookupErr == nil && v.logEndOffset >= s.flushedOffset
}

// errorIdentifiesBatch reports whether err is a CorruptError with the file, position and offset of
// b.
func errorIdentifiesBatch(err error, b storedBatch) bool {
	c, ok := errors.AsType[*log.CorruptError](err)
	return ok && c.File == b.file && c.At == b.pos && c.Offset == b.data.First()
}

// batchAt returns the batch that contains the given byte of a segment file.
func (s *corruptionFixture) batchAt(file string, at int64) (storedBatch, bool) {
	for _, b := range s.batches {
		if b.file == file && b.pos <= at && at < b.pos+int64(len(b.data)) {
			return b, true
		}
	}
	return storedBatch{}, false
}

// classifyOutcome checks v against the table at the top of this file, and returns a label for the
// outcome. The file was damaged at byte at, or truncated there.
func (s *corruptionFixture) classifyOutcome(file string, at int64, truncated bool, v corruptionOutcome) (string, error) {
	wrong := fmt.Errorf("%+v", v)
	last := s.batches[len(s.batches)-1].data.Next()
	switch b, ok := s.batchAt(file, at); {
	case ok && b.data.First() < s.startOffset && v.openErr == nil && v.logEndOffset == last && errorIdentifiesBatch(v.readErr, b):
		return "reported by Read", nil // a read of a later batch has to pass over the corrupt header
	case ok && b.data.First() < s.startOffset && !truncated && s.servedAllFlushedData(v) && v.logEndOffset == last:
		return "intact below the start", nil
	case ok && b.data.First() < s.startOffset && !truncated:
		return "", wrong
	case ok && b.data.First() < s.flushedOffset && errorIdentifiesBatch(v.openErr, b):
		return "rejected", nil
	case ok && b.data.First() < s.flushedOffset && truncated && errors.Is(v.openErr, log.ErrCorrupt):
		return "rejected", nil
	case ok && b.data.First() < s.flushedOffset && v.openErr == nil && v.logEndOffset == last && errorIdentifiesBatch(v.readErr, v.failedBatch) &&
		(v.failedBatch.data.First() == b.data.First() || truncated && v.failedBatch.data.First() >= b.data.First() && v.failedBatch.file == file):
		return "reported by Read", nil
	case ok && b.data.First() < s.flushedOffset:
		return "", wrong
	case ok && s.servedAllFlushedData(v) && v.logEndOffset == b.data.First() && (v.dataLossReported || truncated && allZero(b.data[:at-b.pos])):
		return "truncated", nil
	case ok:
		return "", wrong
	}
	needed := file == "leader-epoch-checkpoint" || file == "bounds"
	switch {
	case needed && (errors.Is(v.openErr, log.ErrCorrupt) || errors.Is(v.openErr, log.ErrNewer)):
		return "rejected", nil
	case file == "flushed" && (errors.Is(v.openErr, log.ErrCorrupt) || errors.Is(v.openErr, log.ErrNewer)):
		return "rejected", nil
	case !needed && s.servedAllFlushedData(v) && v.logEndOffset == last:
		return "intact", nil
	}
	return "", wrong
}

func allZero(b []byte) bool { return len(bytes.Trim(b, "\x00")) == 0 }

// A fileDamage flips one bit of a file, or truncates the file.
type fileDamage struct {
	file     string
	pos      int64
	bit      uint
	truncate bool
}

func (x fileDamage) apply(d *logtest.Disk) error {
	name := filepath.Join(fixtureDir, x.file)
	if !x.truncate {
		return d.FlipBit(name, x.pos, x.bit)
	}
	f, err := d.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(x.pos), f.Sync(), f.Close())
}

// allDamages returns every possible bit flip and truncation of every file.
func (s *corruptionFixture) allDamages(t *testing.T) (all []fileDamage) {
	for _, name := range s.filesWithSuffix(t, "") {
		for at := range int64(len(s.fileContents(t, name))) {
			for bit := range uint(8) {
				all = append(all, fileDamage{name, at, bit, false})
			}
			all = append(all, fileDamage{name, at, 0, true})
		}
	}
	return all
}

func TestNoBitFlipOrFileTruncationYieldsWrongData(t *testing.T) {
	sample.SkipInPlainRun(t)
	for name, killed := range map[string]bool{"closed": false, "killed": true} {
		t.Run(name, func(t *testing.T) {
			s := newCorruptionFixture(t, killed)
			all := s.allDamages(t)
			var mu sync.Mutex // guards outcomes
			outcomes := map[string]int{}
			var wg sync.WaitGroup
			workers := runtime.GOMAXPROCS(0)
			step := len(all) / repetitionsToRun(len(all))
			for step%3 == 0 {
				step++ // must be coprime with 9, the number of damages per byte
			}
			for i := range workers {
				wg.Go(func() {
					for j := i * step; j < len(all); j += workers * step {
						x := all[j]
						v, err := s.openAndReadDamagedCopy(x.apply)
						outcome := ""
						if err == nil {
							outcome, err = s.classifyOutcome(x.file, x.pos, x.truncate, v)
						}
						if err != nil {
							t.Errorf("%+v: %v", x, err)
							return
						}
						kind := filepath.Ext(x.file)
						if kind == "" {
							kind = x.file
						}
						mu.Lock()
						outcomes[fmt.Sprintf("%s %s, cut %v", kind, outcome, x.truncate)]++
						mu.Unlock()
					}
				})
			}
			wg.Wait()
			t.Log(len(all), outcomes)
			for _, kind := range []string{
				".log", ".index", ".timeindex", ".sum", ".snapshot", "flushed", "leader-epoch-checkpoint", "bounds",
			} {
				require.NotEmpty(t, s.filesWithSuffix(t, kind), kind)
			}
		})
	}
}
