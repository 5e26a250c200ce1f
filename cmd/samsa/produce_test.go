package main

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

func TestInterruptedProduceFailsUnlessInputIsTerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s := startVirtualCluster(t, 1)
		s.mustRun("topic create orders -partitions 1")
		s = s.interruptedAfter(time.Second)
		s.stdinStaysOpen = true
		s.withInput("1\n2\n").requireExit(1, "interrupted after line 2; any later lines were not sent", "produce orders")
		s.withInput(`{"Value":3}`+"\n").requireExit(1, "were not sent (records sent to orders: 1)", "produce orders -json")
		s.interactive = true
		s.withInput("4\n").mustRun("produce orders")
		require.Equal(t, "1\n2\n3\n4\n", s.mustRun("consume orders -from start -until end -raw"))
	})
}

func TestSendResultsReportEarliestFailedLine(t *testing.T) {
	var results sendResults
	results.add(1, nil)
	require.NoError(t, results.err())

	results.add(5, errors.New("too large"))
	results.add(3, errors.New("timed out"))
	results.add(4, errors.New("denied"))
	require.EqualError(t, results.err(), "line 3: timed out")

	results.add(6, nil)
	results.add(2, nil)
	require.EqualError(t, results.err(), "line 3: timed out; later lines up to 6 may have been stored")

	results.add(7, samsa.ErrOutcomeUnknown)
	require.ErrorContains(t, results.err(), "later lines up to 7")
}
