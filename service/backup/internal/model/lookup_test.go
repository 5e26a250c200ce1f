package model

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
)

// tableIsState reports whether the table has an owner topic in this life, so that all its replicas keep a key index.
// The traffic then looks up its keys, and damages index files.
func (w *world) tableIsState() bool { return w.seed%2 == 1 }

// damageIndex damages an index file of a broker, which is running or stopped, if it has any.
func (s *site) damageIndex(id samsa.BrokerID) {
	if w := s.w; w.tableIsState() {
		if description := w.indexFaults.Damage(s.disks[id-1], dataDir, w.indexNoise); description != "" {
			w.logf("broker %d: %s", id, description)
		}
	}
}

// stressIndex is part of the traffic.
func (w *world) stressIndex() {
	if !w.tableIsState() || w.indexNoise.IntN(4) > 0 {
		return
	}
	if w.indexNoise.IntN(3) == 0 {
		w.damageIndex(pick(w.indexNoise, w.ids()...))
	}
	w.check("lookup", w.checkLookup(w.client, tableTopic, w.log(tableTopic, 0)))
}

// checkLookup verifies that a lookup of all keys of a log returns their latest records.
func (w *world) checkLookup(client *samsa.Client, topic string, l logState) error {
	ctx, cancel := context.WithTimeout(w.ctx, 5*time.Minute)
	defer cancel()
	r := unexported.Router(client)
	id, err := r.ResolvePartition(ctx, topic, 0)
	if err != nil {
		return err
	}
	var keys []string
	for _, e := range l.entries {
		keys = append(keys, e.key)
	}
	slices.Sort(keys)
	q := cluster.KeyQuery{MinOffset: l.end, CountKeys: true}
	for _, key := range slices.Compact(keys) {
		q.Keys = append(q.Keys, []byte(key))
	}
	result, err := r.Keys().LookUp(ctx, topic, id, q)
	if err != nil {
		return err
	}
	table := tableOf(l.entries)
	for _, rec := range result.Records {
		got := entry{rec.Offset, string(rec.Key), string(rec.Value)}
		if want, live := table[got.key]; live && got != want || !live && rec.Value != nil {
			return fmt.Errorf("a lookup returns %v, and the table is %v", got, table)
		}
	}
	if int(result.LiveKeys) != len(table) {
		return fmt.Errorf("the index counts %d keys, and the table is %v", result.LiveKeys, table)
	}
	return nil
}
