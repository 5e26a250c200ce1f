package servicelife

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
)

// checkTable compares the table of a compacted topic with the topic's records. A table stays open
// until the workers stop, so it lives through the operations between two checks.
func (sim *simulation) checkTable() {
	sim.startWorkers()
	if sim.workers.tables == nil {
		sim.logEvent("open the tables")
		sim.workers.tables = make(map[string]*samsa.Table[string])
		for _, name := range cachedTopics {
			typed := samsa.TypedTopic[string]{Name: name, Decode: func(b []byte) (string, error) { return string(b), nil }}
			table, err := typed.OpenTable(sim.ctx, sim.client)
			sim.must(err)
			sim.workers.tables[name] = table
		}
	}
	sim.requireTablesMatch()
	sim.send(sim.newRecord(pick(sim, cachedTopics...), healthy), sim.newRecord(pick(sim, cachedTopics...), healthy))
	sim.requireTablesMatch()
	pick(sim, (*simulation).deleteBefore, (*simulation).recreateTopic, (*simulation).waitWithWorkers)(sim)
	sim.requireTablesMatch()
}

func (sim *simulation) requireTablesMatch() {
	for name, table := range sim.workers.tables {
		err := sim.compareTable(name, table)
		if err != nil { // retention may have deleted a record between the two reads
			sim.sleep(time.Second)
			err = sim.compareTable(name, table)
		}
		sim.require(err == nil, "table", "%v", err)
	}
}

// readTable returns the content of a table after Sync.
func readTable[T any](sim *simulation, table *samsa.Table[T]) map[string]T {
	sim.must(table.Sync(sim.ctx))
	got := make(map[string]T)
	for e, err := range table.All() {
		sim.must(err)
		got[e.Key] = e.Value
	}
	return got
}

func (sim *simulation) compareTable(name string, table *samsa.Table[string]) error {
	got := readTable(sim, table)
	s := &clusterSnapshot{readable: make(map[*record]bool)}
	for _, p := range unexported.KnownPartitions(sim.client, name) {
		sim.eventually(func() error { return sim.readPartition(s, p) })
	}
	sim.mu.Lock()
	defer sim.mu.Unlock()
	latest := make(map[string]map[samsa.PartitionID]string) // "" for a key that is absent from the partition
	for key := range got {
		latest[key] = make(map[samsa.PartitionID]string)
	}
	for _, r := range sim.topics[name].records {
		if r.offset < 0 {
			continue
		}
		if latest[r.key] == nil {
			latest[r.key] = make(map[samsa.PartitionID]string)
		}
		if latest[r.key][r.partition] = ""; s.readable[r] {
			latest[r.key][r.partition] = string(r.toSamsaRecord().Value)
		}
	}
	// Backfills have old timestamps, so any partition's value may count for a key that has moved.
	for key, values := range latest {
		if !slices.Contains(slices.Collect(maps.Values(values)), got[key]) {
			return fmt.Errorf("the table of %s has %q for %s, but the partitions have %v", name, got[key], key, values)
		}
	}
	return nil
}

func (sim *simulation) closeTables() {
	for _, table := range sim.workers.tables {
		_ = table.Close()
	}
}
