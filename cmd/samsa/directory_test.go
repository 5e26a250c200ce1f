package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

func TestDumpVerifyAndRepairOnCorruptSegment(t *testing.T) {
	dir := t.TempDir()
	broker, addr := startBroker(t, samsa.Config{Dir: dir}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("topic create orders")
	for _, value := range []string{"one", "two", "three"} { // one batch each
		s.stdin = value
		s.mustRun("produce orders -key ann")
	}
	orders := filepath.Join(dir, "orders-0")
	require.Equal(t, "two\nthree\n", s.mustRun("dump -raw -from 1", orders), "dump works while the broker is running")
	require.Regexp(t, `^orders/0@0  .*  ann  one\n$`, s.mustRun("dump -n 1", orders))
	s.requireExit(1, "is locked by process", "verify", dir)
	s.requireExit(1, "is locked by process", "repair", orders)
	require.NoError(t, broker.Close())

	whole := s.mustRun("verify", dir)
	require.Contains(t, whole, orders+": offsets 0 to 3, 3 batches")
	require.Contains(t, whole, filepath.Join("__cluster", "quorum-log")+": ")
	require.Contains(t, s.mustRun("repair", orders), "is not damaged")
	s.requireExit(1, "holds no log", "verify", t.TempDir())
	s.requireExit(1, "is not the directory of a partition; name one in it, such as "+orders, "dump", dir)
	s.requireExit(1, "no such file", "verify", filepath.Join(dir, "none"))
	s.requireExit(1, "the metadata of a voter", "repair", filepath.Join(dir, "__cluster", "quorum-log"))

	segment := filepath.Join(orders, "00000000000000000000.log")
	data, err := os.ReadFile(segment)
	require.NoError(t, err)
	data[bytes.Index(data, []byte("two"))] ^= 1
	require.NoError(t, os.WriteFile(segment, data, 0o600))
	broker, s.addr = startBroker(t, samsa.Config{Dir: dir}, tcp.Config{})
	s.requireExit(1, "corrupt", "consume orders -from start -until now")
	require.Contains(t, s.mustRun("topic show orders"), "broker 1: ")
	require.NoError(t, broker.Close())
	s.requireExit(3, "damaged: "+orders, "verify", dir)
	s.requireExit(2, "give up all records from offset 1 on", "repair", orders)
	require.Contains(t, s.mustRun("repair -yes", orders), "ends at offset 1 now. The rest is kept in 0")
	s.mustRun("verify", dir)

	_, s.addr = startBroker(t, samsa.Config{Dir: dir}, tcp.Config{})
	s.stdin = "four"
	s.mustRun("produce orders")
	require.Equal(t, []string{"one", "four", ""}, strings.Split(s.mustRun("consume orders -from start -until now -raw"), "\n"))
}
