package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

func TestDumpShowsAppendTimeAndOmitsDeletedRecords(t *testing.T) {
	dir := t.TempDir()
	l, _, err := log.Open(log.OS(), dir, log.Config{})
	require.NoError(t, err)
	var b log.Builder
	b.Append(1, nil, []byte("deleted"), nil)
	b.Append(2, nil, []byte("kept"), nil)
	_, err = l.Append(0, b.Build().WithAppendTime(time.Date(2020, 6, 15, 0, 0, 0, 0, time.UTC).UnixMilli()))
	require.NoError(t, err)
	require.NoError(t, l.DeleteRecordsBefore(1))
	require.NoError(t, l.Close())
	s := &cliRunner{t: t}
	require.Equal(t, "kept\n", s.mustRun("dump -raw", dir))
	require.Contains(t, s.mustRun("dump -json", dir), `"2020-06-1`)
}

func TestInterruptedDumpFails(t *testing.T) {
	file := filepath.Join(t.TempDir(), firstSegmentFile)
	require.NoError(t, os.WriteFile(file, encodeBatchAtOffset(0, "tea"), 0o600))
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	var out, errOut bytes.Buffer
	require.Equal(t, 1, run(ctx, []string{"dump", file}, cli.Console{Out: &out, Err: &errOut}))
	require.Contains(t, errOut.String(), "interrupted before offset 0, so the dump is incomplete")
	require.Empty(t, out.String())
}
