package outbox

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/samsatest"
)

type sqlStateError string

func (e sqlStateError) Error() string    { return "denied" }
func (e sqlStateError) SQLState() string { return string(e) }

func TestIsAccessDeniedPrefersTheSQLState(t *testing.T) {
	require.True(t, isAccessDenied(fmt.Errorf("update: %w", sqlStateError("42501"))))
	require.False(t, isAccessDenied(sqlStateError("28000")))
	require.True(t, isAccessDenied(errors.New("Error 1142 (42000)")))
	require.False(t, isAccessDenied(errors.New("connection reset")))
}

func TestMayKeepNeedsInsertAndUpdate(t *testing.T) {
	inVirtualTime(t, samsatest.Config{}, func(f *fixture) {
		r := &relay{Outbox: f.outbox}
		for statement, want := range map[string]bool{"INSERT": false, "UPDATE": false, "DELETE": true} {
			// SQLite has no privileges. The name of the missing table makes the error read as a denial.
			f.exec("CREATE TRIGGER deny BEFORE " + statement + " ON samsa_outbox BEGIN SELECT * FROM denied; END")
			keeps, err := r.mayKeep(f.ctx)
			require.NoError(f, err)
			require.Equal(f, want, keeps, "without %s", statement)
			f.exec("DROP TRIGGER deny")
		}
	})
}

func TestKeptRowsArePinnedUntilTheyAreRequeued(t *testing.T) {
	inVirtualTime(t, samsatest.Config{}, func(f *fixture) {
		f.add("orders k a", "mail k b")
		r := f.manualRelay()
		f.drain(r)
		kept, err := r.queryRows(f.ctx, r.keptAfter(position{}, maxBatchRows))
		require.NoError(f, err)
		require.Len(f, kept, 2)
		require.True(f, kept[1].pinned)

		r.position = position{}
		r.held = holds{topics: []string{"mail"}}
		require.NoError(f, r.requeueHeld(f.ctx))
		queued, err := r.selectRows(f.ctx, maxBatchRows, &holds{})
		require.NoError(f, err)
		require.Len(f, queued, 1)
		require.Equal(f, "mail", queued[0].topic)
		require.Zero(f, queued[0].partition)
		last, err := r.lastKept(f.ctx)
		require.NoError(f, err)
		require.Equal(f, kept[0].position(), last)
	})
}
