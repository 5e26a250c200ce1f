package bank

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	router "github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
)

// The register is a state topic with small segments, which has the latest move of each coin. It also has dormant coins,
// which never move, so that only the index files know them.
const (
	registerTopic   = "register"
	registeredCoins = 2 * coins
)

// hasRegister reports whether this seed keeps the register. Its power cuts then also tear writes.
func (c *cluster) hasRegister() bool { return c.seed%2 == 1 }

func (m move) registerEntry() samsa.Record { return m.record(registerTopic, fmt.Sprint(m.coin)) }

func (b *bank) createRegister(ctx context.Context, producer *samsa.Producer) {
	require.NoError(b.t, b.client.CreateTopic(ctx, samsa.TopicConfig{Name: topics.StateOwnerTopic(registerTopic)}))
	require.NoError(b.t, b.client.CreateTopic(ctx, samsa.TopicConfig{Name: registerTopic, Replicas: 3, Compact: true, SegmentBytes: 2 << 10}))
	for coin := range registeredCoins { // the batches fill a segment
		_, err := producer.Send(ctx, move{coin: coin}.registerEntry())
		require.NoError(b.t, err)
	}
}

// lookUpRegister returns the latest move of each coin, by key.
func (b *bank) lookUpRegister(ctx context.Context) (latest []move, _ error) {
	r := unexported.Router(b.client)
	id, err := r.ResolvePartition(ctx, registerTopic, 0)
	if err != nil {
		return nil, err
	}
	q := router.KeyQuery{MinOffset: router.HighWatermark, CountKeys: true}
	for coin := range registeredCoins {
		q.Keys = append(q.Keys, move{coin: coin}.registerEntry().Key)
	}
	result, err := r.Keys().LookUp(ctx, registerTopic, id, q)
	if err != nil {
		return nil, err
	}
	if result.LiveKeys != registeredCoins {
		return nil, fmt.Errorf("the index counts %d coins", result.LiveKeys)
	}
	for coin, rec := range result.Records {
		if rec.Value == nil {
			return nil, fmt.Errorf("coin %d has no entry", coin)
		}
		m := parseMove(samsa.Record{Value: rec.Value})
		if m.coin != coin {
			return nil, fmt.Errorf("coin %d has the entry %+v", coin, m)
		}
		latest = append(latest, m)
	}
	return latest, nil
}

// auditRegister looks up all coins while they move, and damages index files.
func (b *bank) auditRegister(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var auditing sync.WaitGroup
	auditing.Go(func() {
		var minHops [registeredCoins]int
		for b.hasRegister() && sleep(ctx, b.dice.upTo(time.Second)) {
			if b.flaky.Load() && b.dice.intN(8) == 0 {
				b.damageIndex(b.dice.intN(len(b.disks)))
			}
			b.mu.Lock()
			for _, m := range b.audited {
				minHops[m.coin] = max(minHops[m.coin], m.hop)
			}
			b.mu.Unlock()
			latest, err := b.lookUpRegister(ctx)
			if err != nil && ctx.Err() == nil {
				b.violates("lookup", "%v", err)
				return
			}
			for _, m := range latest {
				if m.hop < minHops[m.coin] {
					b.violates("lookup", "it has returned %+v after hop %d was visible", m, minHops[m.coin])
					return
				}
				minHops[m.coin] = m.hop
				b.lookedUp[m] = true
			}
		}
	})
	return func() { cancel(); auditing.Wait() }
}

// damageIndex damages an index file of a broker, if it has any.
func (c *cluster) damageIndex(i int) {
	c.indexFaults.Damage(c.disks[i], "samsa", rand.New(rand.NewPCG(c.seed, uint64(c.dice.intN(1<<30)))))
}

// checkRegister requires that lookups have returned only committed moves, and now return the last ones.
func (b *bank) checkRegister(ctx context.Context, committed map[move]int) {
	for m := range b.lookedUp {
		if _, ok := committed[m]; !ok && m.hop > 0 {
			b.violates("lookup", "it has returned %+v, which was never committed", m)
			return
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	latest, err := b.lookUpRegister(ctx)
	if err != nil {
		b.violates("lookup", "%v", err)
		return
	}
	for m := range committed {
		if got := latest[m.coin]; m.hop >= got.hop && m != got {
			b.violates("lookup", "it returns %+v after %+v", got, m)
			return
		}
	}
	require.Positive(b.t, b.indexFaults.LookupReads(), "no lookup has read an index file")
	b.t.Logf("seed %d: lookups have returned %d different moves; %v", b.seed, len(b.lookedUp), &b.indexFaults)
}
