package backup_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/service/backup"
)

// The archive's cluster created the topic "before", the StartLatest group "latest", and the topic "after", in
// that order. It then lost the topic "cache", stored a partial point, and crashed while it held the lease.
func TestRecoverFromStoredArchiveWithLease(t *testing.T) {
	run(t, func(f *fixture) {
		f = f.withStore(backup.Dir(f.copyDir("testdata/leased")))
		f.requireRecoveryAfter(leaseTerm)
		require.Equal(f, 1, f.logs.count("records of partial points restored"))
		require.Equal(f, []string{"0:old"}, f.contents("before", 0))
		require.Equal(f, []string{"complete", "partial"}, f.consumeLatest("latest", "*"))
		f.verify()
	})
}
