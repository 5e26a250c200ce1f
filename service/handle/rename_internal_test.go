package handle

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/internal/rename"
)

// withRenamer runs test with the renamer of group "post". Its former group "mail" has a commit.
func withRenamer(t *testing.T, test func(*testing.T, *renamer)) {
	synctest.Test(t, func(t *testing.T) {
		client := samsatest.Setup(t, "orders").Client()
		require.NoError(t, client.Group("mail").Reset(t.Context(), samsa.StartEarliest, "orders"))
		test(t, &renamer{
			Client: client, Group: "post", Topics: []string{"orders"},
			cfg:         Config{FormerGroup: "mail", Logger: slog.New(slog.DiscardHandler)},
			lastRunning: time.Now(),
		})
	})
}

func TestRenamerIgnoresAFailedSearchOnlyWithoutFormerGroup(t *testing.T) {
	withRenamer(t, func(t *testing.T, r *renamer) {
		require.NoError(t, r.Client.Close())
		_, err := r.step(t.Context())
		require.ErrorIs(t, err, samsa.ErrClosed)

		r.cfg.FormerGroup = ""
		_, err = r.step(t.Context())
		require.NoError(t, err)
	})
}

func TestRenamerLogsACompletedMove(t *testing.T) {
	withRenamer(t, func(t *testing.T, r *renamer) {
		var output strings.Builder
		r.cfg.Logger = slog.New(slog.NewTextHandler(&output, nil))
		_, err := r.step(t.Context())
		require.NoError(t, err)
		require.Contains(t, output.String(), `msg="group renamed" group=post former_group=mail`)
	})
}

func TestRenamerDelaysOnlyARollback(t *testing.T) {
	withRenamer(t, func(t *testing.T, r *renamer) {
		require.NoError(t, r.checkStopped(t.Context(), "mail"))

		r.cfg.FormerGroup = ""
		time.Sleep(rollbackDelay - 1)
		require.ErrorContains(t, r.checkStopped(t.Context(), "mail"), "to stay without members")
		time.Sleep(1)
		require.NoError(t, r.checkStopped(t.Context(), "mail"))
	})
}

func TestRenamerRenewsItsMarkOncePerInterval(t *testing.T) {
	withRenamer(t, func(t *testing.T, r *renamer) {
		marks := func() bool {
			r.mark(t.Context(), errors.New("dead letters"), "mail")
			status, err := rename.StatusOf(t.Context(), r.Client, "post")
			require.NoError(t, err)
			require.NoError(t, r.Client.Group("post").Reset(t.Context(), samsa.StartEarliest, "post.again"))
			return status.Pending
		}
		require.True(t, marks())
		time.Sleep(rename.MarkInterval - 1)
		require.False(t, marks())
		time.Sleep(1)
		require.True(t, marks())
	})
}
