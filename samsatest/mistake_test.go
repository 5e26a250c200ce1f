package samsatest_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/samsatest"
)

// errorRecorder is a testing.TB that records calls to Error instead of failing the test.
type errorRecorder struct {
	testing.TB
	errors []string
}

func (t *errorRecorder) Error(args ...any) { t.errors = append(t.errors, args[0].(error).Error()) }

// A fault on an unknown broker must fail the test, which would otherwise pass without the fault.
func TestFaultOnUnknownBrokerFailsTest(t *testing.T) {
	test := &errorRecorder{TB: t}
	cluster := samsatest.Start(test, 3)
	for _, fault := range []func(){
		func() { cluster.Pause(4) }, func() { cluster.Cut(1, 4) }, func() { cluster.Isolate(-1) },
		func() { cluster.Delay(4, 1, 0) }, func() { cluster.Bandwidth(1, 4, 0) },
	} {
		test.errors = nil
		fault()
		require.NotEmpty(t, test.errors)
		require.True(t, strings.HasPrefix(test.errors[0], "samsatest: there is no broker "), test.errors[0])
		require.True(t, strings.HasSuffix(test.errors[0], "; the ids are 1 to 3"), test.errors[0])
	}
	test.errors = nil
	cluster.Pause(3)
	cluster.Resume(3)
	cluster.Cut(0, 1)
	cluster.Isolate(2)
	cluster.BandwidthAll(0)
	cluster.Heal()
	require.Empty(t, test.errors)
}
