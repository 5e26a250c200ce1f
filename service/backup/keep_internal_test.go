package backup

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/service/backup/internal/archive"
)

func TestKeepPublisherChecksOncePerPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &writer{repository: repository{Dir(t.TempDir())}, cfg: Config{Keep: archive.Forever}, explicitKeep: true}
		var p keepPublisher
		began := time.Now()
		p.publish(t.Context(), w)
		time.Sleep(archive.Period(w.cfg.Keep) - 1)
		p.publish(t.Context(), w)
		require.Equal(t, began, p.checkedAt)
		time.Sleep(1)
		p.publish(t.Context(), w)
		require.Equal(t, time.Now(), p.checkedAt)
	})
}
