package sqlitecheck

import (
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPacerPausesOnlyDuringABacklog(t *testing.T) {
	for name, c := range map[string]struct {
		pool   sql.DBStats
		idle   time.Duration
		pauses time.Duration
	}{
		"backlog":        {pauses: 4},
		"waiting writer": {pool: sql.DBStats{InUse: 1}, pauses: 19},
		"one connection": {pool: sql.DBStats{MaxOpenConnections: 1}},
		"no backlog":     {idle: writerPause},
	} {
		var p Pacer
		var total time.Duration
		now := time.Unix(0, 0)
		for range 100 {
			pause := p.pause(now, c.pool)
			total += pause
			p.lastEnd = now.Add(pause + 100*time.Millisecond)
			now = p.lastEnd.Add(c.idle)
		}
		require.Equal(t, c.pauses*writerPause, total, name)
	}
}
