package backup_test

import (
	"errors"
	"fmt"
	"io/fs"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/backup"
)

// fourPoints makes two chains of two points. Point n adds the record n-1 in data object n-1.
func (f *fixture) fourPoints() {
	f.create(samsa.TopicConfig{Name: "orders"})
	for i := range 4 {
		f.send("orders", 0, fmt.Sprint("v", i))
		_, err := backup.Once(f.ctx, f.client, f.store, backup.Config{Keep: 8 * time.Minute})
		require.NoError(f, err)
		time.Sleep(40 * time.Second)
	}
}

var damageCases = map[string]struct {
	dir    string
	index  int
	edit   func([]byte) []byte
	usable uint64
	deep   bool // only reading the records shows it
}{
	"altered records":        {"data", 2, flipLastByte, 2, true},
	"missing records":        {"data", 3, remove, 3, false},
	"truncated records":      {"data", 1, func(b []byte) []byte { return b[:len(b)-1] }, 1, false},
	"records of every point": {"data", 0, flipLastByte, 0, true},
	"altered newest point":   {"points", 3, flipLastByte, 3, false},
	"empty newest point":     {"points", 3, func(b []byte) []byte { return b[:0] }, 3, false},
	"altered full point":     {"points", 2, flipLastByte, 2, false},
	"missing full point":     {"points", 2, remove, 2, false},
}

func TestDamageNamesObjectAndNewestUsablePoint(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for name, c := range damageCases {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.fourPoints()
				object := f.objects(c.dir)[c.index]
				f.alter(object, c.edit)
				_, err := backup.Verify(f.ctx, f.store, backup.VerifyConfig{})
				require.Equal(f, c.deep, err == nil, err)

				g := f.newCluster(1)
				v, verifyErr := backup.Verify(f.ctx, f.store, backup.VerifyConfig{Deep: true})
				require.Len(f, v.Damage, 1)
				_, recoverErr := backup.Recover(f.ctx, g.client, f.store)
				for _, err := range []error{verifyErr, recoverErr} {
					require.ErrorIs(f, err, backup.ErrDamaged)
					damage, _ := errors.AsType[*backup.ArchiveError](err)
					require.Equal(f, []any{object, c.usable}, []any{damage.Object, damage.Usable.Number})
					require.ErrorContains(f, err, object)
					if c.usable != 0 {
						require.ErrorContains(f, err, fmt.Sprint("the newest usable point is ", c.usable, " of "))
					}
				}
				require.Empty(f, unexported.KnownTopics(g.client))

				if c.usable == 0 {
					require.ErrorContains(f, recoverErr, "no point is usable")
					lost := g.restore(backup.RestoreConfig{Partial: true, Adopt: true}).Lost
					require.Equal(f, []backup.LostRange{{Topic: "orders", From: 0, To: 1}}, lost)
					require.Equal(f, []string{"1:v1", "2:v2", "3:v3"}, g.contents("orders", 0))
				} else {
					g.restore(backup.RestoreConfig{Point: c.usable, Adopt: true})
					require.Len(f, g.contents("orders", 0), int(c.usable))
				}
				g.recover()
				g.once()
				h := f.newCluster(1)
				h.recover()
				require.Equal(f, g.contents("orders", 0), h.contents("orders", 0))
			})
		})
	}
}

func TestRunRepairsDamage(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for name, c := range damageCases {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.fourPoints()
				f.start(backup.Config{Keep: 8 * time.Minute})
				time.Sleep(time.Second)
				f.alter(f.objects(c.dir)[c.index], c.edit)
				if time.Sleep(2 * time.Minute); c.deep {
					time.Sleep(8 * time.Minute)
				}
				require.NotZero(f, f.logs.count("backup damaged"))
				require.Equal(f, f.contents("orders", 0), f.archived(0, "orders", 0))
				time.Sleep(12 * time.Minute)
				f.verify()
			})
		})
	}
}

func TestRunRebuildsDeletedArchive(t *testing.T) {
	run(t, func(f *fixture) {
		f.fourPoints()
		f.start(backup.Config{})
		time.Sleep(time.Second)
		for _, name := range append(f.objects("points"), f.objects("data")...) {
			f.alter(name, remove)
		}
		time.Sleep(10 * time.Second)
		require.EqualValues(f, 4, f.verify().Usable.Records)
		require.Equal(f, 1, f.logs.count("backup damaged"))
	})
}

func TestVerifyReportsMissingEndOfChainButNotPruning(t *testing.T) {
	run(t, func(f *fixture) {
		f.fourPoints()
		points := f.objects("points")
		second := f.readObject(points[1])
		f.alter(points[1], remove)
		v, err := backup.Verify(f.ctx, f.store, backup.VerifyConfig{})
		require.ErrorContains(f, err, points[1])
		require.EqualValues(f, 4, v.Usable.Number)

		require.NoError(f, f.store.Create(f.ctx, points[1], second))
		f.alter(points[0], remove)
		require.Equal(f, 2, f.verify().Points)
	})
}

func TestPartialRestoreSkipsDamagedPoints(t *testing.T) {
	lost := func(offset samsa.Offset) []backup.LostRange {
		return []backup.LostRange{{Topic: "orders", From: offset, To: offset + 1}}
	}
	for name, c := range map[string]struct {
		damaged []int
		edit    func([]byte) []byte
		want    []string
		lost    []backup.LostRange
	}{
		"full point":       {[]int{2}, flipLastByte, []string{"0:v0", "1:v1", "3:v3"}, lost(2)},
		"both full points": {[]int{0, 2}, remove, []string{"1:v1", "3:v3"}, append(lost(0), lost(2)...)},
		"newest body":      {[]int{3}, flipLastByte, []string{"0:v0", "1:v1", "2:v2"}, nil},
		"newest header":    {[]int{3}, func(b []byte) []byte { return b[:9] }, []string{"0:v0", "1:v1", "2:v2"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.fourPoints()
				points := f.objects("points")
				for _, i := range c.damaged {
					f.alter(points[i], c.edit)
				}
				g := f.newCluster(1)
				require.Equal(f, c.lost, g.restore(backup.RestoreConfig{Partial: true, Adopt: true}).Lost)
				require.Equal(f, c.want, g.contents("orders", 0))
				g.once()
				require.Equal(f, c.want, f.archived(0, "orders", 0))
			})
		})
	}
}

func TestDamageOffersPartialRestoreBesideAnOlderPoint(t *testing.T) {
	run(t, func(f *fixture) {
		f.fourPoints()
		f.alter(f.objects("data")[1], remove)
		_, err := backup.Recover(f.ctx, f.newCluster(1).client, f.store)
		require.ErrorContains(f, err, "with 1 records; RestoreConfig.Partial restores instead those that are intact of the 4 in point 4")
	})
}

func TestRecoverRefusesArchiveWithoutPointsOrWriteAccess(t *testing.T) {
	run(t, func(f *fixture) {
		f.fourPoints()
		g := f.newCluster(1)
		f.store.intercept(func(op, _ string) error {
			if op == "create" {
				return fs.ErrPermission
			}
			return nil
		})
		_, err := backup.Recover(f.ctx, g.client, f.store)
		require.ErrorContains(f, err, "needs to write to the archive")
		require.Empty(f, unexported.KnownTopics(g.client))
		for _, name := range f.objects("points") {
			f.alter(name, remove)
		}
		_, err = backup.Recover(f.ctx, g.client, f.store)
		require.ErrorIs(f, err, backup.ErrDamaged)
	})
}

func TestBriefRunRepairsDamage(t *testing.T) {
	run(t, func(f *fixture) {
		f.fourPoints()
		f.alter(f.objects("data")[1], remove)
		stop := f.start(backup.Config{})
		time.Sleep(time.Second)
		require.NoError(f, stop())
		require.Equal(f, f.contents("orders", 0), f.archived(0, "orders", 0))
	})
}
