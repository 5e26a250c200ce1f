package main

import (
	"testing"
	"time"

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
