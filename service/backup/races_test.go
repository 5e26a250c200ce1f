package backup_test

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
)

func TestRecordDeletedAfterItsCommitLeavesItsEffect(t *testing.T) {
	for _, committed := range []bool{false, true} {
		run(t, func(f *fixture) {
			f.create(samsa.TopicConfig{Name: "effects"}, samsa.TopicConfig{Name: "mail.again"}, samsa.TopicConfig{Name: "mail.dead", Compact: true})
			f.send("effects", 0, "earlier")
			f.send("mail.again", 0, "job")
			if committed {
				require.NoError(f, f.client.Group("mail").Commit(f.ctx, position("mail.again", 0, 0, "")))
			}
			finishJob := sync.OnceFunc(func() {
				f.send("effects", 0, "sent")
				require.NoError(f, f.client.Group("mail").Commit(f.ctx, position("mail.again", 0, 1, "")))
				_, err := f.client.Topic("mail.again").Partition(0).DeleteBefore(f.ctx, 1)
				require.NoError(f, err)
			})
			_, err := backup.Once(f.ctx, f.client, f.store, backup.Config{Progress: func(backup.Progress) { finishJob() }})
			require.NoError(f, err)
			require.Empty(f, f.archived(0, "mail.again", 0))
			require.Equal(f, []string{"0:earlier", "1:sent"}, f.archived(0, "effects", 0))
		})
	}
}

// A writer that has slept for Keep can create a pruned point again, with objects of its own.
func TestPruningKeepsObjectsThatARecreatedPointLacks(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders"})
		f.send("orders", 0, "a")
		sleeper := *f
		sleeper.store = &spyStore{Store: storetest.Memory()}
		sleeper.once()
		f.once()
		time.Sleep(time.Minute)
		f.send("orders", 0, "b")
		cfg := backup.Config{Keep: 2 * time.Minute}
		_, err := backup.Once(f.ctx, f.client, f.store, cfg)
		require.NoError(f, err)
		first := f.objects("points")[0]
		f.alter(first, func([]byte) []byte { return sleeper.readObject(first) })
		time.Sleep(90 * time.Second)
		_, err = backup.Once(f.ctx, f.client, f.store, cfg)
		require.NoError(f, err)
		require.Equal(f, []string{"0:a", "1:b"}, f.archived(2, "orders", 0))
	})
}

func TestSlowWriterDoesNotTakePruningForDamage(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders"})
		f.once()
		cfg := backup.Config{Keep: time.Second}
		slow := &spyStore{Store: f.store}
		slow.intercept(func(op, _ string) error {
			if op != "read" {
				return nil
			}
			slow.intercept(nil)
			for range 3 {
				time.Sleep(2 * cfg.Keep)
				f.send("orders", 0, "a")
				_, err := backup.Once(f.ctx, f.client, f.store, cfg)
				require.NoError(f, err)
			}
			return nil
		})
		_, err := backup.Once(f.ctx, f.client, slow, cfg)
		require.NoError(f, err)
	})
}
