package processes

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
)

// Three instances of testdata/totals are upgraded, rolled back, upgraded again and finalized, while payments arrive.
// Their cluster is still in the week after its last upgrade, so it begins below partition.MinLevel.
func TestPreviousReleaseRollsForwardAndBackUnderTraffic(t *testing.T) {
	p := buildReleaseBinaries(t, "totals")
	s := startTotalsService(t, p.old)
	router := unexported.Router(s.client)
	active, dormant := newAccounts("active", 3), newAccounts("dormant", 3)
	require.NoError(t, s.pay(dormant))
	stopTraffic := s.payContinuously(active)
	defer stopTraffic()
	s.requireProgress("the previous release", active, dormant)
	require.EqualValues(t, partition.MinLevel-1, router.MetadataLevel())

	for _, program := range []string{p.new, p.old, p.new} {
		s.restartInstance(1, program, s.shutDownBroker)
		s.requireProgress("one instance is "+filepath.Base(program), active)
		s.restartInstance(2, program, s.shutDownBroker)
		s.restartInstance(3, program, s.shutDownBroker)
		s.requireProgress("all instances are "+filepath.Base(program), active)
		require.EqualValues(t, partition.MinLevel, router.MetadataLevel())
	}

	require.NoError(t, s.client.FinalizeUpgrade(s.ctx))
	s.await("the new level", func() bool { return router.MetadataLevel() == partition.NewestLevel })
	s.requireProgress("finalized", active, dormant)
	s.restartInstance(1, p.new, s.shutDownBroker)
	s.requireProgress("restarted", active)
	for id := 1; id <= 3; id++ {
		for _, state := range totalsStates {
			s.await(fmt.Sprint("an index file of ", state, " at broker ", id), func() bool {
				return len(s.indexPaths(fmt.Sprint("data", id), state+"-*", "keys", "*.keys")) > 0
			})
		}
	}
	s.restartInstance(2, p.new, s.kill)
	require.NoError(t, s.pay(dormant)) // their owners must look up values that the previous release has written
	s.requireProgress("killed", active, dormant)

	stopTraffic()
	for _, a := range []*accounts{active, dormant} {
		s.awaitBalances(a, func(b balance) bool { return b.Settlement.Pending == 0 && b.hasCounted(a.acknowledged.Load()) })
	}
	require.Empty(t, s.logsContaining(" ERROR "))
	t.Logf("%d payments for each of %d accounts", active.acknowledged.Load(), len(active.names))
}

var totalsStates = []string{"totals", "settlements"}

// A totalsService is a cluster whose brokers run testdata/totals.
type totalsService struct {
	*mixedReleaseCluster
	producer *samsa.Producer
	started  time.Time
}

func startTotalsService(t *testing.T, program string) *totalsService {
	s := &totalsService{mixedReleaseCluster: startClusterBelowMinLevel(t, 3, program), started: time.Now()}
	s.await("the topic of payments", func() bool { return slices.Contains(unexported.KnownTopics(s.client), "payments") })
	var err error
	s.producer, err = s.client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	return s
}

func (s *totalsService) addressFile(id int) string {
	return filepath.Join(s.dir, fmt.Sprint("data", id, ".http"))
}

func (s *totalsService) restartInstance(id int, program string, stop func(id int)) {
	s.restart(id, program, func(id int) {
		stop(id)
		require.NoError(s, os.Remove(s.addressFile(id)))
	})
}

// indexPaths returns the paths below the cluster's directory that match the elements of a pattern.
func (s *totalsService) indexPaths(pattern ...string) []string {
	paths, err := filepath.Glob(filepath.Join(s.dir, filepath.Join(pattern...)))
	require.NoError(s, err)
	return paths
}

// The accounts of a set all get the same payments, of which the nth has the amount n.
type accounts struct {
	names              []string
	sent, acknowledged atomic.Int64 // the number of payments for each account
}

func newAccounts(prefix string, n int) *accounts {
	a := new(accounts)
	for i := range n {
		a.names = append(a.names, fmt.Sprint(prefix, "-", i))
	}
	return a
}

func (s *totalsService) pay(a *accounts) error {
	amount := a.sent.Add(1)
	var recs []samsa.Record
	for _, name := range a.names {
		recs = append(recs, samsa.Record{Topic: "payments", Key: []byte(name), Value: fmt.Appendf(nil, `{"Account":%q,"Amount":%d}`, name, amount)})
	}
	if _, err := s.producer.SendAll(s.ctx, recs); err != nil {
		return err
	}
	a.acknowledged.Store(amount)
	return nil
}

func (s *totalsService) payContinuously(a *accounts) (stop func()) {
	stopping := make(chan struct{})
	var paying sync.WaitGroup
	paying.Go(func() {
		for {
			if err := s.pay(a); err != nil {
				s.Error(err)
				return
			}
			select {
			case <-stopping:
				return
			case <-time.After(100 * time.Millisecond):
			}
		}
	})
	return sync.OnceFunc(func() {
		close(stopping)
		paying.Wait()
	})
}

// A balance has the values of an account in both states.
type balance struct {
	Total      struct{ Count, Sum int64 }
	Settlement struct{ Count, Pending, Settled int64 }
}

func (b balance) hasCounted(payments int64) bool {
	return min(b.Total.Count, b.Settlement.Count) >= payments
}

// isExact reports whether each state is the sum of a prefix of the payments that were sent.
func (b balance) isExact(sent int64) bool {
	isPrefix := func(count, sum int64) bool { return count <= sent && sum == count*(count+1)/2 }
	return isPrefix(b.Total.Count, b.Total.Sum) && isPrefix(b.Settlement.Count, b.Settlement.Pending+b.Settlement.Settled)
}

// requireProgress waits until the states have all payments that are acknowledged now.
func (s *totalsService) requireProgress(stage string, sets ...*accounts) {
	for _, a := range sets {
		payments := max(a.acknowledged.Load(), 1)
		s.awaitBalances(a, func(b balance) bool { return b.hasCounted(payments) })
	}
	s.Logf("%v: %s", time.Since(s.started).Round(time.Millisecond), stage)
}

// awaitBalances spreads the accounts over the instances. Each balance that one of them returns must be exact.
func (s *totalsService) awaitBalances(a *accounts, ready func(balance) bool) {
	for i, name := range a.names {
		s.await("the balance of "+name, func() bool {
			b := s.getBalance(1+i%3, name)
			require.True(s, b.isExact(a.sent.Load()), "%s has %+v after %d payments", name, b, a.sent.Load())
			return ready(b)
		})
	}
}

func (s *totalsService) getBalance(id int, account string) (b balance) {
	var addr []byte
	s.await(fmt.Sprint("the HTTP address of instance ", id), func() bool {
		addr, _ = os.ReadFile(s.addressFile(id))
		return len(addr) > 0
	})
	req, err := http.NewRequestWithContext(s.ctx, http.MethodGet, fmt.Sprintf("http://%s/%s", addr, account), nil)
	require.NoError(s, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(s, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(s, err)
	require.NoError(s, json.Unmarshal(body, &b), "instance %d responds: %s", id, body)
	return b
}
