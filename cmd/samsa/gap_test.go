package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/gaps/gaptest"
)

func TestCommandsReadAndCountAcrossGaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, v := startVirtualCluster(t, 1)
		v.mustRun("topic create orders")
		v.withInput("a\nb\n").mustRun("produce orders")
		require.NoError(t, v.client.Group("mail").Reset(t.Context(), samsa.StartLatest, "orders"))
		gaptest.Append(t, v.client, "orders")
		v.mustRun("group show mail -max-lag 0")
		v.withInput("c\n").mustRun("produce orders")
		gaptest.Append(t, v.client, "orders")
		v.requireExit(3, "is 1 records behind", "group show mail -max-lag 0")
		require.Regexp(t, `(?m)^orders +1 +1 +3 `, v.onTerminal().mustRun("topic list"))

		require.Equal(t, "b\nc\n", v.mustRun("consume orders -raw -last 2"))
		require.Equal(t, "c\n", v.mustRun("consume orders/0 -raw -from 7 -until end"))
		time.AfterFunc(time.Second, func() { v.withInput("d").run("produce orders") })
		require.Equal(t, "d\n", v.interruptedAfter(2*time.Second).mustRun("consume orders -raw"))
	})
}

func TestReadTailDoesNotScanThePartitionBehindAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, v := startVirtualCluster(t, 1)
		v.mustRun("topic create orders")
		v.withInput(strings.Repeat("a\n", 1000)).mustRun("produce orders")
		gaptest.Append(t, v.client, "orders")
		visited := 0
		tail, err := readTail(t.Context(), v.client.Topic("orders").Partition(0), nil, 0, 1000+gaptest.Size, 2, func([]byte) bool {
			visited++
			return true
		})
		require.NoError(t, err)
		require.EqualValues(t, 998, tail[0].Offset)
		require.Less(t, visited, 100)
	})
}
