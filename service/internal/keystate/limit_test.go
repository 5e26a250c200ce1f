package keystate

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

func loadKeys(t *testing.T, cache *Cache, keys int) *Store {
	s := cache.NewStore()
	t.Cleanup(s.Close)
	for n := range keys {
		s.Apply(time.Time{}, samsa.Record{Key: []byte(strconv.Itoa(n)), Value: []byte("1")})
	}
	s.finishLoad()
	return s
}

func TestLimitCountsThePartitionsThatAMemberCouldInherit(t *testing.T) {
	cache := NewCache(noValues)
	l := NewLimit(newClient(t), cache, "a", 6, 30)
	first, second := loadKeys(t, cache, 5), loadKeys(t, cache, 4)
	require.NoError(t, l.Admit())
	second.Put("new", Version{}, &samsa.Record{Value: []byte("1"), Offset: -1})
	require.ErrorIs(t, l.Admit(), samsa.ErrLimitExceeded)
	require.Equal(t, diagnostics.KeyUsage{Keys: 30, Sampled: true, Used: 30, Max: 30}, l.Report())

	first.Close()
	second.Close()
	l.SetPeers([]diagnostics.KeyUsage{{Keys: 99}, {Keys: 20, Sampled: true}, {}})
	require.Equal(t, diagnostics.KeyUsage{Keys: 20, Used: 20, Max: 30}, l.Report())
}

func TestLimitRespectsSmallerMembers(t *testing.T) {
	cache := NewCache(noValues)
	l := NewLimit(newClient(t), cache, "a", 1, -1)
	loadKeys(t, cache, 5)
	l.SetPeers([]diagnostics.KeyUsage{{}, {Keys: 1, Used: 4, Max: 9}})
	require.NoError(t, l.Admit())
	l.SetPeers([]diagnostics.KeyUsage{{Keys: 1, Used: 5, Max: 9}, {}})
	require.ErrorContains(t, l.Admit(), "another instance, which could inherit them all, counts 9 keys")
	require.Zero(t, l.Report().Max)
}

func TestLimitCoversAllStatesAndTablesOfAClient(t *testing.T) {
	client, caches := newClient(t), []*Cache{NewCache(noValues), NewCache(noValues)}
	active, idle := NewLimit(client, caches[0], "a", 1, 10), NewLimit(client, caches[1], "b", 1, 10)
	polls, reports := 0, 0
	stops := []func(){active.Register(func() {}, func() {}), idle.Register(func() { polls++ }, func() { reports++ })}
	stops = append(stops, idle.Register(func() {}, func() {})) // another member of its group
	loadKeys(t, caches[0], 4)
	loadKeys(t, caches[1], 4)
	require.NoError(t, active.Admit())
	stopCounting := CountTable(client, "a", func() int64 { return 128 })
	require.ErrorContains(t, active.Admit(), "this instance counts 10 keys")
	active.Report()
	active.Report()
	require.Equal(t, []int{2, 2}, []int{polls, reports})
	stopCounting()
	require.Equal(t, 3, reports)
	require.NoError(t, active.Admit())
	for _, stop := range stops {
		stop()
	}
	require.Empty(t, partsOf(client))
}

func TestDefaultLimitCoversOtherClientsOfTheProcess(t *testing.T) {
	l := NewLimit(newClient(t), NewCache(noValues), "a", 1, 0)
	before := l.Report().Used
	other := loadKeys(t, NewCache(noValues), 3)
	require.Equal(t, before+3, l.Report().Used)
	other.Close()
	require.Equal(t, before, l.Report().Used)
}

func TestStoreShrinksItsIndexAfterDeletions(t *testing.T) {
	s := loadKeys(t, NewCache(noValues), 2000)
	for n := range 1990 {
		s.Apply(time.Time{}, samsa.Record{Key: []byte(strconv.Itoa(n))})
	}
	require.Len(t, s.offsets, 10)
	require.Equal(t, 499, s.peak)
}

func TestDefaultLimitWithIndexAppliesOnlyToAStateWithATable(t *testing.T) {
	client := newClient(t)
	newLimit := func(state string, keys int64, maxKeys int) *Limit {
		cache := NewCache(noValues)
		t.Cleanup(cache.newIndexedStore(0, keys).Close)
		l := (&Binding{State: state, Partitions: 1, Indexed: true, client: client}).NewLimit(cache, maxKeys)
		t.Cleanup(l.Register(func() {}, func() {}))
		return l
	}
	const many = 1 << 40
	large, small := newLimit("large", many, 0), newLimit("small", 5, 0)
	require.NoError(t, large.Admit())
	require.Equal(t, diagnostics.KeyUsage{Keys: many, Sampled: true, Used: many + 5, Max: maxIndexedKeys}, large.Report())
	require.ErrorIs(t, newLimit("explicit", 0, 100).Admit(), samsa.ErrLimitExceeded)

	tableBytes := int64(640)
	defer CountTable(client, "small", func() int64 { return tableBytes })()
	require.NoError(t, small.Admit())
	require.EqualValues(t, 15, small.Report().Used)
	tableBytes = 64 * small.max
	require.ErrorIs(t, small.Admit(), samsa.ErrLimitExceeded)
	require.NoError(t, large.Admit())

	large.SetPeers([]diagnostics.KeyUsage{{Max: 1000}}) // a member of an earlier release, which would load all keys
	require.ErrorIs(t, large.Admit(), samsa.ErrLimitExceeded)
}

func newClient(t *testing.T) *samsa.Client {
	broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, broker.Close()) })
	return broker.Client()
}
