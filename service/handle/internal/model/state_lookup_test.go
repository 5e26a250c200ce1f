package model

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/keystate"
	"github.com/samsalog/samsa/transport"
)

// A tally counts the records of a key.
type tally struct {
	Count   int
	Padding string
}

var tallies = samsa.JSON[tally]("tallies")

const smallCacheBytes = 8000

func setCacheBytes(t *testing.T, bytes int) {
	before := keystate.CacheBytes
	t.Cleanup(func() { keystate.CacheBytes = before })
	keystate.CacheBytes = bytes
}

// startTally starts a member that counts records. The word "slow" in a record delays its call, and "large" makes
// the value exceed smallCacheBytes.
func (c *cluster) startTally(intercept interceptor) *member {
	return c.start(intercept, func(ctx context.Context, client *samsa.Client, cfg handle.Config) error {
		return handle.RunState(ctx, client, cfg, samsa.JSON[string]("in"), tallies, func(_ context.Context, words string, v *tally) error {
			if strings.Contains(words, "slow") {
				time.Sleep(3 * time.Second)
			}
			if strings.Contains(words, "large") {
				v.Padding = strings.Repeat("x", smallCacheBytes)
			}
			v.Count++
			return nil
		})
	})
}

// count produces a record for a key, and gives the handlers a second.
func (c *cluster) count(key, words string) {
	c.produce(samsa.Record{Topic: "in", Key: []byte(key), Value: []byte(`"` + words + `"`)})
	time.Sleep(time.Second)
}

func (c *cluster) requireTally(rule, key string, want int) {
	reader := keystate.NewReader(c.broker.Client(), tallies.Name)
	defer reader.Close()
	rec, err := reader.Get(c.t.Context(), key)
	require.NoError(c.t, err)
	m, err := tallies.Message(rec)
	require.NoError(c.t, err)
	require.Equal(c.t, want, m.Value.Count, "violates %s:", rule)
}

// holdStableOffset keeps a transaction open in the state for 20 s, so that later commits are not stable.
func (c *cluster) holdStableOffset() {
	transactor, err := c.broker.Client().NewTransactor(samsa.TransactorConfig{Timeout: time.Minute})
	require.NoError(c.t, err)
	c.background.Go(func() {
		defer transactor.Close()
		_ = transactor.Do(c.t.Context(), func(tx *samsa.Tx) error {
			err := errors.Join(tx.Send(samsa.Record{Topic: tallies.Name, Key: []byte("a"), Value: []byte(`{"Count":100}`)}), tx.Flush())
			time.Sleep(20 * time.Second)
			return errors.Join(err, errLost)
		})
	})
	time.Sleep(time.Second)
}

func TestLookupWaitsForUnstableCommits(t *testing.T) {
	for _, reader := range []string{"owner", "new owner", "other"} {
		t.Run(reader, func(t *testing.T) {
			setCacheBytes(t, 0)
			withCluster(t, 1, func(c *cluster) {
				m := c.startTally(nil)
				time.Sleep(5 * time.Second)
				c.holdStableOffset()
				c.count("a", "")
				switch reader {
				case "other":
					c.requireTally("read", "a", 1)
				case "new owner":
					m.stop()
					c.startTally(nil)
				}
				c.count("a", "")
				time.Sleep(30 * time.Second)
				c.requireTally("exact", "a", 2)
			})
		})
	}
}

func TestLateLookupResponseDoesNotUndoAnEvictedWrite(t *testing.T) {
	setCacheBytes(t, smallCacheBytes)
	withCluster(t, 1, func(c *cluster) {
		var delayed atomic.Bool
		m := c.startTally(nil)
		time.Sleep(5 * time.Second)
		c.count("a", "")
		m.setInterceptor(func(ctx context.Context, kind transport.Kind, call request) (transport.Frame, error) {
			if kind == protocol.LookUpKeys.Kind && !delayed.Swap(true) {
				defer time.Sleep(2 * time.Second)
			}
			return call(ctx)
		})
		c.count("a", "slow large")
		c.count("b", "large") // evicts a
		c.count("c", "")      // its lookup includes a, which is written and evicted before the response
		time.Sleep(5 * time.Second)
		c.count("a", "")
		require.True(c.t, delayed.Load())
		c.requireTally("exact", "a", 3)
	})
}

func TestOwnerLooksUpTheKeysOfAPollTogether(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		var lookups atomic.Int32
		countLookups := func(ctx context.Context, kind transport.Kind, call request) (transport.Frame, error) {
			if kind == protocol.LookUpKeys.Kind {
				lookups.Add(1)
			}
			return call(ctx)
		}
		// handleKeys returns the lookups of a new owner for one record of each key.
		handleKeys := func(workers, first, end int) int {
			lookups.Store(0)
			var recs []samsa.Record
			for n := first; n < end; n++ {
				recs = append(recs, samsa.Record{Topic: "in", Key: []byte{byte(n), byte(n >> 8)}, Value: []byte("1")})
			}
			c.produce(recs...)
			var calls atomic.Int32
			m := c.start(countLookups, func(ctx context.Context, client *samsa.Client, cfg handle.Config) error {
				cfg.Workers = workers
				return handle.RunState(ctx, client, cfg, samsa.JSON[int]("in"), tallies, func(_ context.Context, _ int, v *tally) error {
					time.Sleep(time.Millisecond)
					calls.Add(1)
					v.Count++
					return nil
				})
			})
			time.Sleep(10 * time.Second)
			m.stop()
			require.EqualValues(c.t, len(recs), calls.Load())
			return int(lookups.Load())
		}
		require.Equal(c.t, 1, handleKeys(1, 0, 400), "only the count, because the cache holds all keys")
		for _, workers := range []int{1, 16} {
			require.Less(c.t, handleKeys(workers, 0, 400), 12, "cold keys")
			require.Less(c.t, handleKeys(workers, 400*workers, 400*workers+400), 12, "new keys")
		}
		c.requireTally("exact", "\x07\x00", 3)
	})
}

func TestReaderTakesOneRequestPerKey(t *testing.T) {
	withCluster(t, 3, func(c *cluster) {
		c.startTally(nil)
		time.Sleep(5 * time.Second)
		c.count("a", "")
		var requests atomic.Int32
		m := &member{cluster: c}
		m.setInterceptor(func(ctx context.Context, _ transport.Kind, call request) (transport.Frame, error) {
			requests.Add(1)
			return call(ctx)
		})
		client, err := samsa.Dial(c.t.Context(), samsa.DialConfig{Transport: m, Addrs: []string{c.machines[0].Addr}})
		require.NoError(c.t, err)
		defer client.Close()
		reader := keystate.NewReader(client, tallies.Name)
		defer reader.Close()
		for i, key := range []string{"first", "a", "unknown"} {
			synctest.Wait()
			requests.Store(0)
			rec, err := reader.Get(c.t.Context(), key)
			require.NoError(c.t, err)
			require.Equal(c.t, key == "a", rec.Value != nil)
			require.Equal(c.t, i > 0, requests.Load() == 1, "only the first call reads the claim")
		}
	})
}

func TestNewOwnerFindsAReceiptInAStateWithoutValues(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		var calls atomic.Int32
		run := func(ctx context.Context, client *samsa.Client, cfg handle.Config) error {
			return handle.RunState(ctx, client, cfg, samsa.JSON[string]("in"), tallies, func(context.Context, string, *tally) error {
				if calls.Add(1) == 1 {
					return handle.Permanent(errLost)
				}
				return nil
			})
		}
		m := c.start(nil, run)
		time.Sleep(5 * time.Second)
		c.count("a", "")
		var letters []handle.Letter
		for l, err := range handle.Letters(c.t.Context(), c.broker.Client(), "g") {
			require.NoError(c.t, err)
			l.Time = time.Time{} // SendBack then skips no repetition
			letters = append(letters, l)
		}
		for range 2 {
			require.NoError(c.t, handle.SendBack(c.t.Context(), c.broker.Client(), "g", letters...))
			time.Sleep(20 * time.Second)
			m.stop()
			m = c.start(nil, run)
		}
		require.EqualValues(c.t, 2, calls.Load(), "violates exact:")
	})
}
