package blackbox

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/stretchr/testify/require"
)

// Whatever happens to the topic and to the link, a table that has synced must equal the model: the
// latest value of each key among the records that the topic still stores.
func TestTableAgreesWithModel(t *testing.T) {
	sample.SkipInPlainRun(t)
	for seed := range uint64(sample.Of(60)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			cfg := pricesConfig
			cfg.Durability = samsa.Unsynced
			withFixture(t, cfg, func(f *fixture) { runSchedule(f, cfg, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func runSchedule(f *fixture, cfg samsa.TopicConfig, rng *rand.Rand) {
	var history []string
	table, partitions, writes := f.openTable(), 1, 0
	randomKey := func() string { return fmt.Sprint("k", rng.IntN(12)) }
	check := func() {
		f.offline.Store(false)
		table.requireContent(f.modelContent(), strings.Join(history, ", "))
	}
	operations := []struct {
		name   string
		weight int
		run    func()
	}{
		{"put", 10, func() {
			for range 1 + rng.IntN(4) {
				writes++
				time.Sleep(time.Millisecond)
				f.put(randomKey(), writes)
			}
		}},
		{"put and wait", 2, func() {
			f.offline.Store(false)
			key := randomKey()
			writes++
			require.NoError(f, table.Wait(f.ctx, f.put(key, writes)))
			require.Equal(f, writes, table.content()[key], history)
		}},
		{"put garbage", 1, func() { f.send(randomKey(), []byte("?")) }},
		{"delete", 8, func() {
			key := randomKey()
			for p := range samsa.PartitionID(partitions) {
				f.deleteFromPartition(key, p)
			}
		}},
		{"short wait", 3, func() { time.Sleep(time.Duration(rng.IntN(12_000)) * time.Millisecond) }},
		{"long wait", 4, func() { time.Sleep(tombstoneLifetime) }},
		{"disconnect", 5, func() { f.offline.Store(true) }},
		{"reconnect", 1, func() { f.offline.Store(false) }},
		{"change speed", 2, func() { f.slow.Store(!f.slow.Load()) }},
		{"cut power", 1, f.cutPower},
		{"delete before", 1, func() {
			p := f.admin().Topic(cfg.Name).Partition(samsa.PartitionID(rng.IntN(partitions)))
			_, end, err := p.Bounds(f.ctx)
			require.NoError(f, err)
			_, err = p.DeleteBefore(f.ctx, max(0, end.Offset-samsa.Offset(rng.IntN(8))))
			require.NoError(f, err)
		}},
		{"add partition", 1, func() {
			partitions++
			require.NoError(f, unexported.Router(f.admin()).TopicAdmin().Grow(f.ctx, cfg.Name, partitions))
		}},
		{"recreate", 1, func() { f.recreateTopic(cfg); partitions = 1 }},
		{"reopen", 1, func() {
			f.offline.Store(false)
			require.NoError(f, table.Close())
			table = f.openTable()
		}},
		{"check", 3, check},
	}
	var weighted []int
	for i, op := range operations {
		for range op.weight {
			weighted = append(weighted, i)
		}
	}
	for range 80 {
		op := operations[weighted[rng.IntN(len(weighted))]]
		history = append(history, op.name)
		time.Sleep(time.Millisecond) // timestamps order the records of different partitions
		op.run()
	}
	check()
}

func (f *fixture) modelContent() map[string]int {
	latest := make(map[string]samsa.Record)
	for _, rec := range f.storedRecords() {
		if !rec.Time.Before(latest[string(rec.Key)].Time) {
			latest[string(rec.Key)] = rec
		}
	}
	content := make(map[string]int)
	for key, rec := range latest {
		if value, err := strconv.Atoi(string(rec.Value)); err == nil {
			content[key] = value
		} else if rec.Value != nil {
			content[key] = undecodable
		}
	}
	return content
}
