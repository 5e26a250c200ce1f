package main

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/batchheader"
	"github.com/stretchr/testify/require"
)

func TestDumpOfTruncatedFileCanBeProducedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, orders := createStoppedBrokerDir(t)
		b := openLocalBroker(t, dir)
		b.mustRun("produce orders -json", `{"Key":"ann","Value":{"Base64":"/w=="},"Headers":[{"Key":"h","Value":"v"}]}`+"\n"+`{"Key":"bob","Value":null}`)
		require.NoError(t, b.Close())
		s := &cliRunner{t: t}
		for _, flags := range []string{"", "-json", "-raw", "-from 1 -n 2", "-key ann"} {
			require.Equal(t, s.mustRun("dump "+flags, orders), s.mustRun("dump "+flags, filepath.Join(orders, firstSegmentFile)), flags)
		}

		l, _, err := log.Open(log.OS(), orders, log.Config{})
		require.NoError(t, err)
		truncated, err := l.SaveTailToFile(2)
		require.NoError(t, err)
		require.NoError(t, l.Truncate(2))
		require.NoError(t, l.Close())
		saved := s.mustRun("dump -json", truncated)
		require.Equal(t, 2, strings.Count(saved, "\n"))
		b = openLocalBroker(t, dir)
		b.mustRun("produce orders -json", saved)
		require.Equal(t, saved, b.mustRun("consume orders -from 2 -partition 0 -until now -json", ""))
	})
}

func encodeBatchAtOffset(offset log.Offset, value string) []byte {
	var builder log.Builder
	builder.Append(1000, nil, []byte(value), nil)
	b := builder.Build()
	b.Place(offset, 0)
	return b
}

func TestDumpOfSegmentFileStopsAtCorruptBatch(t *testing.T) {
	first, second, zeros := encodeBatchAtOffset(7, "one"), encodeBatchAtOffset(8, "two"), make([]byte, 1000)
	large := strings.Repeat("x", 2*readBufferSize)
	for name, tt := range map[string]struct {
		rest     []byte
		out, err string
	}{
		"zeros":            {rest: zeros},
		"a few zeros":      {rest: zeros[:3]},
		"large batch":      {rest: encodeBatchAtOffset(8, large), out: large + "\n"},
		"changed value":    {rest: bytes.Replace(second, []byte("two"), []byte("twx"), 1), err: "checksum"},
		"partial header":   {rest: second[:20], err: "incomplete batch"},
		"partial batch":    {rest: second[:len(second)-1], err: "unexpected EOF"},
		"data after zeros": {rest: slices.Concat(zeros, second), err: "data after zeros"},
		"falling offset":   {rest: first, err: "offset"},
		"text":             {rest: []byte(strings.Repeat("text", 50)), err: "is not a segment"},
	} {
		path := filepath.Join(t.TempDir(), firstSegmentFile)
		require.NoError(t, os.WriteFile(path, slices.Concat(first, tt.rest), 0o600))
		code, out, stderr := (&cliRunner{t: t}).run("dump -raw", path)
		require.Equal(t, "one\n"+tt.out, out, name)
		require.Equal(t, min(len(tt.err), 1), code, name)
		require.Contains(t, stderr, tt.err, name)
	}
}

func TestCorruptBatchLengthCausesNoHugeAllocation(t *testing.T) {
	data := encodeBatchAtOffset(0, "one")
	binary.BigEndian.PutUint32(data[batchheader.LengthPos:], 8<<20)
	path := filepath.Join(t.TempDir(), firstSegmentFile)
	require.NoError(t, os.WriteFile(path, append(data, make([]byte, 9<<20)...), 0o600))
	file, err := os.Open(path)
	require.NoError(t, err)
	defer file.Close()
	s := segmentReader{file: file, in: bufio.NewReader(file)}
	_, err = s.nextBatch()
	require.ErrorIs(t, err, log.ErrCorrupt)
	require.LessOrEqual(t, cap(s.buf), readBufferSize)
}
