package journal_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
)

// A generousReserve releases more space than a late write needs, as a real one does when several logs
// redeem their pledges at once.
type generousReserve struct{ *fakeReserve }

func (r generousReserve) Redeem(_ error, _ int64, _ float64, write func() error) error {
	r.Limit(r.Used() + 128<<10)
	return write()
}

func TestAppendDoesNotTakeSpaceReleasedForLateWrites(t *testing.T) {
	b := newBroker(t, 2, 0, journal.Config{})
	b.reserve.limit.Store(1 << 20)
	b.config.Space = log.NewSpace(generousReserve{b.reserve}, dataDir, 1<<20)
	require.NoError(t, errors.Join(b.open(0), b.open(1)))
	b.writeRounds(7)
	require.Zero(t, b.segmentWrites(func() { require.NoError(t, b.write(0, 2000)) }))

	b.disk.Limit(b.disk.Used())
	require.ErrorIs(t, b.append(0, 40<<10), log.ErrFull)
	b.requireDurable()
}
