package log_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// One recovery dies, and the power fails during the next. The third must still report the cut.
func TestRecoveryReportsALossAfterACrashAndAPowerCut(t *testing.T) {
	torn := logtest.NewDisk(log.NewMemFS())
	l := open(t, torn, "d", log.Config{ZerosAhead: -1})
	appendTo(t, l, 1, "kept")
	require.NoError(t, l.Close())
	f, err := torn.Open("d/00000000000000000000.log")
	require.NoError(t, err)
	size, err := f.Size()
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("the remains of a batch"), size)
	require.NoError(t, err)
	require.NoError(t, f.Sync())

	const calls = 15 // more than a recovery makes
	for n := range calls * calls {
		d, err := torn.Clone("d", log.NewMemFS())
		require.NoError(t, err)
		crashes := []int{1 + n/calls, 1 + n%calls}
		for _, call := range crashes {
			d.Crash(call)
			_, _, err = log.Open(d, "d", log.Config{})
			require.True(t, call < calls || err == nil)
			d.Revive()
		}
		require.NoError(t, d.PowerFail(nil))
		_, recovery, err := log.Open(d, "d", log.Config{})
		require.NoError(t, err)
		require.True(t, recovery.Lost, "crashes at calls %v", crashes)
	}
}
