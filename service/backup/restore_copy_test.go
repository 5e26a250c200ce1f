package backup_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
)

func TestCopyBesideItsOriginalCausesNoWork(t *testing.T) {
	for _, groupIsArchived := range []bool{true, false} {
		run(t, func(f *fixture) {
			f.create(samsa.TopicConfig{Name: "orders.eu"})
			f.send("orders.eu", 0, "a=waiting")
			if groupIsArchived {
				f.handleFor(time.Minute, "orders.*", func(string) error { return errors.New("busy") })
			}
			f.send("orders.eu", 0, "b=unread")
			f.once()
			require.Len(f, f.handleFor(4*time.Minute, "orders.*", succeed), 2)

			report := f.restore(backup.RestoreConfig{Topics: []string{"orders.eu"}, Rename: map[string]string{"orders.eu": "orders.before"}, NewIDs: true})
			require.Len(f, report.Topics, 1)
			require.Equal(f, f.contents("orders.eu", 0), f.contents("orders.before", 0))
			require.Empty(f, f.handleFor(time.Minute, "orders.*", succeed))
		})
	}
}
