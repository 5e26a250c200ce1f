package blackbox

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/jobs"
)

func runClaimsOnSmallDisk(t *testing.T, test func(*claimFixture)) {
	runWith(t, samsa.Config{DiskLimit: 16 << 20}, func(f *fixture) {
		c := &claimFixture{fixture: f}
		c.app = c.open()
		test(c)
	})
}

// fillDisk sends to another topic until the broker refuses even the smallest new work.
func (f *claimFixture) fillDisk() {
	for _, size := range []int{100_000, 3000, 1} {
		p, err := f.client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: 2 * time.Second})
		f.NoError(err)
		for value := make([]byte, size); err == nil; {
			rand.Read(value)
			_, err = p.Send(f.ctx, samsa.Record{Topic: topic, Value: value})
		}
		f.ErrorContains(err, "disk full")
		_ = p.Close()
	}
}

func TestQueriesAndCancellationsPassARefusedJob(t *testing.T) {
	runClaimsOnSmallDisk(t, func(f *claimFixture) {
		f.handle("commit", actions)
		f.NoError(f.trySend("later"))
		f.NoError(f.trySend("scheduled", service.After(day)))
		time.Sleep(time.Minute)
		f.fillDisk()
		refused := make(chan error)
		go func() { refused <- f.trySend("new") }()
		began := time.Now()

		f.requireStatus("later", service.JobQueued)
		result := f.goWait("later")
		_, err := jobs.Cancel(f.ctx, f.client, "commit", jobs.ByID("actions", "later"))
		f.NoError(err)
		f.Equal("canceled", result())
		inTime, err := actions.Cancel(f.ctx, f.app, "scheduled")
		f.NoError(err)
		f.True(inTime)
		f.Less(time.Since(began), 10*time.Second)
		f.ErrorContains(<-refused, "disk full")
	})
}

func TestHandlersDrainAFullDiskWhileQueriesUseUpTheirShare(t *testing.T) {
	sample.Heavy(t)
	runClaimsOnSmallDisk(t, func(f *claimFixture) {
		const count = 200
		for i := range count {
			f.NoError(f.trySend(fmt.Sprint(i)))
		}
		f.fillDisk()
		poll := func() error {
			ctx, cancel := context.WithTimeout(f.ctx, 5*time.Second)
			defer cancel()
			_, err := actions.Status(ctx, f.app, "0")
			return err
		}
		answered := 0
		for ; poll() == nil; answered++ {
			f.Less(answered, 10_000, "queries are never refused")
		}
		f.Greater(answered, 100)

		var polling sync.WaitGroup
		end := time.Now().Add(2 * time.Minute)
		polling.Go(func() {
			for ; time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
				_ = poll()
			}
		})
		f.handle("commit", actions)
		polling.Wait()
		counts, err := jobs.Count(f.ctx, f.client, "commit")
		f.NoError(err)
		f.Zero(counts.Running + counts.Waiting + counts.Retrying)

		_, err = f.client.Topic(topic).Partition(0).DeleteBefore(f.ctx, -1)
		f.NoError(err)
		for i := range count {
			f.requireStatus(fmt.Sprint(i), service.JobDone)
		}
	})
}
