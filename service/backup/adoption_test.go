package backup_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
)

var adoptionDamage = map[string]func([]byte) []byte{"body": flipLastByte, "header": func(b []byte) []byte { return b[:0] }}

// adopter returns a cluster that has adopted the archive with point 2.
func (f *fixture) adopter() *fixture {
	f.create(samsa.TopicConfig{Name: "orders"})
	f.send("orders", 0, "a")
	f.once()
	g := f.newCluster(1)
	g.recover()
	return g
}

func TestRestoreAvoidsOffsetsOfDamagedAdoption(t *testing.T) {
	for name, edit := range adoptionDamage {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				g := f.adopter()
				g.send("orders", 0, "lost")
				f.alter(f.objects("points")[1], edit)
				h := f.newCluster(1)
				h.restore(backup.RestoreConfig{Point: 1})
				require.Greater(f, h.end("orders", 0).Offset, g.end("orders", 0).Offset)
			})
		})
	}
}

func TestDamagedAdoptionDoesNotPreventStart(t *testing.T) {
	run(t, func(f *fixture) {
		g := f.adopter()
		adoption := f.objects("points")[1]
		f.alter(adoption, adoptionDamage["header"])
		require.Zero(f, g.recover())
		require.Equal(f, 1, f.logs.count("cluster not compared with its backup"))
		_, err := backup.Once(f.ctx, g.client, f.store, backup.Config{})
		require.ErrorIs(f, err, backup.ErrForeign)
		require.ErrorContains(f, err, adoption+": damaged")
	})
}

func TestFormerOwnerLearnsOfAdoption(t *testing.T) {
	run(t, func(f *fixture) {
		f.adopter()
		_, err := backup.Recover(f.ctx, f.client, f.store)
		require.ErrorIs(f, err, backup.ErrForeign)
		require.ErrorContains(f, err, "if that was a mistake, keep this cluster's data")
	})
}
