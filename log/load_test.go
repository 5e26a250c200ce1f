package log

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/batchheader"
)

// loadableBatch returns a batch of two records, whose timestamp is its first offset.
func loadableBatch(first Offset, valueBytes int) Batch {
	var b Builder
	b.Identify(7, 0, int32(first%100)*3) // a sequence with gaps
	b.Append(int64(first), []byte("k"), make([]byte, valueBytes), nil)
	b.Append(int64(first), []byte("k"), nil, nil)
	batch := b.Build()
	batch.Place(first, 99)
	return batch
}

func loadableFiller(first, last Offset) Batch {
	var f gapFillerBatch
	f.setOffsetRange(first, last, 99)
	return f.header[:]
}

// loadAll repeats Load until it is done.
func loadAll(l *Log, batches []byte, end Offset) (err error) {
	for done := false; !done && err == nil; {
		done, err = l.Load(3, batches, end)
	}
	return err
}

// describeBatches lists the offset ranges of a log's batches, with parentheses around those without
// records.
func describeBatches(t *testing.T, l *Log) (ranges []string) {
	for at := l.Start(); at < l.End(); {
		data, err := l.Read(at, l.End(), 1)
		require.NoError(t, err)
		b, _, err := SplitBatch(data)
		require.NoError(t, err)
		require.EqualValues(t, 3, b.Epoch())
		format := map[bool]string{false: "%d-%d", true: "(%d-%d)"}[b.Count() == 0]
		ranges, at = append(ranges, fmt.Sprintf(format, b.First(), b.Last())), b.Next()
	}
	return ranges
}

func TestLoadAppendsBatchesAtTheirOffsets(t *testing.T) {
	at := func(first Offset) Batch { return loadableBatch(first, 1) }
	for name, tt := range map[string]struct {
		batches []Batch
		end     Offset
		want    []string // after the batch 0-1
		wantErr error
	}{
		"nothing":               {},
		"repeat":                {batches: []Batch{at(0), at(2)}, end: 3, want: []string{"2-3"}},
		"holes":                 {batches: []Batch{at(5), at(9)}, end: 20, want: []string{"(2-4)", "5-6", "(7-8)", "9-10", "(11-19)"}},
		"hole beyond 31 bits":   {batches: []Batch{at(1 << 32)}, want: []string{"(2-2147483648)", "(2147483649-4294967295)", "4294967296-4294967297"}},
		"filler across the end": {batches: []Batch{loadableFiller(0, 6), loadableFiller(7, 8)}, want: []string{"(2-6)", "(7-8)"}},
		"batches beyond the buffer": {
			batches: []Batch{at(2), loadableBatch(4, loadBufferSize), loadableBatch(6, loadBufferSize/2), loadableBatch(8, loadBufferSize/2)},
			want:    []string{"2-3", "4-5", "6-7", "8-9"},
		},
		"batch across the end": {batches: []Batch{at(1)}, wantErr: ErrOutOfOrder},
		"absurd hole":          {end: math.MaxInt64, wantErr: ErrOutOfOrder},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := NewMemFS()
			l, _, err := Open(fsys, "log", Config{})
			require.NoError(t, err)
			require.NoError(t, loadAll(l, at(0), 0))
			batches := slices.Concat(tt.batches...)
			original := bytes.Clone(batches)
			require.NoError(t, CheckLoad(batches, 1<<20))
			require.ErrorIs(t, loadAll(l, batches, tt.end), tt.wantErr)
			require.True(t, bytes.Equal(original, batches), "Load must not modify the batches")
			clear(batches) // nor retain them
			want := append([]string{"0-1"}, tt.want...)
			require.Equal(t, want, describeBatches(t, l))

			require.NoError(t, l.Close())
			report, err := Verify(fsys, "log")
			require.NoError(t, err)
			require.Empty(t, slices.Concat(report.Damage, report.Hints))
			l, _, err = Open(fsys, "log", Config{})
			require.NoError(t, err)
			defer l.Close()
			require.Equal(t, want, describeBatches(t, l))
		})
	}
}

func TestLoadCoversLargeHoleInStepsAndTimeLookupsSkipIt(t *testing.T) {
	const far = 20 << 31
	l, _, err := Open(NewMemFS(), "log", Config{})
	require.NoError(t, err)
	defer l.Close()
	batches := slices.Concat(loadableBatch(1<<33, 1), loadableBatch(far, 1))
	done, err := l.Load(3, batches, 0)
	require.NoError(t, err)
	require.False(t, done)
	require.NoError(t, loadAll(l, batches, far+1<<32))
	for time, want := range map[int64]Offset{-5: 1 << 33, 0: 1 << 33, 1<<33 + 1: far} {
		got, _, err := l.OffsetAt(time, l.End())
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	got, _, err := l.OffsetOfMaxTimestamp(l.End())
	require.NoError(t, err)
	require.EqualValues(t, far, got)
}

func TestCheckLoadValidatesFormOfBatches(t *testing.T) {
	good := loadableBatch(4, 10)
	with := func(attributes uint16) Batch { return good.withMaxTimestamp(4, attributes) }
	for name, tt := range map[string]struct {
		batches []byte
		want    error
	}{
		"delete horizon and append time": {with(batchheader.AttrDeleteHorizon | batchheader.AttrLogAppendTime), nil},
		"truncated":                      {good[:len(good)-1], ErrShort},
		"wrong checksum":                 {slices.Concat(good[:len(good)-1], []byte{9}), ErrCorrupt},
		"transactional":                  {with(batchheader.AttrTransactional), ErrUnsupported},
		"control":                        {with(batchheader.AttrControl), ErrUnsupported},
		"too large":                      {loadableBatch(4, 100), ErrTooLarge},
		"overlapping":                    {slices.Concat(good, loadableBatch(5, 1)), ErrOutOfOrder},
	} {
		require.ErrorIs(t, CheckLoad(tt.batches, 100), tt.want, name)
	}
}

// The checksum covers neither offsets nor epochs, so any values of those can reach Load.
func FuzzLoad(f *testing.F) {
	f.Add([]byte(slices.Concat(loadableBatch(3, 1), loadableFiller(9, 20), loadableBatch(1<<32, 1))), int64(1<<33))
	f.Fuzz(func(t *testing.T, batches []byte, end int64) {
		if CheckLoad(batches, 1<<20) != nil {
			return
		}
		fsys := NewMemFS()
		l, _, err := Open(fsys, "log", Config{})
		require.NoError(t, err)
		if _, err := l.Load(3, batches, Offset(end)); err != nil {
			require.ErrorIs(t, err, ErrOutOfOrder)
		}
		require.NoError(t, l.Close())
		report, err := Verify(fsys, "log")
		require.NoError(t, err)
		require.Empty(t, slices.Concat(report.Damage, report.Hints))
	})
}
