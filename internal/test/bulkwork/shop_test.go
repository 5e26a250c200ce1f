package bulkwork

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
)

const (
	orderPartitions  = 6
	backlogPartition = 0 // gets no live orders
	orderInterval    = 20 * time.Millisecond
	importTime       = 10 * time.Millisecond // of the handler, for an imported order
)

type order struct {
	Customer string
	Imported bool
}

var (
	orders = service.JSON("orders", func(o order) string { return o.Customer }).With(samsa.TopicConfig{Partitions: orderPartitions})
	counts = service.JSONState[int]("counts")
)

// A shop is the service whose live traffic is measured.
type shop struct {
	*site
	app       *service.App
	customers int          // that have been named so far
	handledAt sync.Map     // by customer, a chan time.Time with room for one
	imported  atomic.Int64 // handled orders of the backlog
}

func newShop(s *site) *shop {
	sh := &shop{site: s}
	sh.app = s.run(func(app *service.App) { service.HandleState(app, "statistics", orders, counts, sh.count) })
	time.Sleep(5 * time.Second)
	return sh
}

func (sh *shop) count(_ context.Context, o order, count *int) error {
	*count++
	if o.Imported {
		time.Sleep(importTime)
		sh.imported.Add(1)
		return nil
	}
	if handledAt, ok := sh.handledAt.LoadAndDelete(o.Customer); ok {
		handledAt.(chan time.Time) <- time.Now()
	}
	return nil
}

// newCustomer returns a key that belongs to the backlog's partition, or else to any other.
func (sh *shop) newCustomer(inBacklog bool) string {
	for {
		sh.customers++
		customer := fmt.Sprint("customer-", sh.customers)
		p, _ := samsa.Murmur2.Partition([]byte(customer), orderPartitions)
		if (p == backlogPartition) == inBacklog {
			return customer
		}
	}
}

// latencies has the times of the live orders.
type latencies struct {
	mu       sync.Mutex
	sends    []time.Duration // until the acknowledgement
	handlers []time.Duration // from the start of the send until the handler's call
	reads    []time.Duration // of State.Get
}

// measureDuring sends, handles and reads live orders at a fixed rate while work runs.
func (sh *shop) measureDuring(work func()) *latencies {
	var measured latencies
	var live sync.WaitGroup
	done := make(chan struct{})
	live.Go(func() {
		for {
			customer := sh.newCustomer(false)
			live.Go(func() { sh.measureOrder(customer, &measured) })
			select {
			case <-done:
				return
			case <-time.After(orderInterval):
			}
		}
	})
	defer live.Wait()
	defer close(done)
	work()
	return &measured
}

func (sh *shop) measureOrder(customer string, measured *latencies) {
	ctx, cancel := context.WithTimeout(sh.Context(), time.Minute)
	defer cancel()
	add := func(times *[]time.Duration, d time.Duration) {
		measured.mu.Lock()
		defer measured.mu.Unlock()
		*times = append(*times, d)
	}
	began := time.Now()
	_, _, err := counts.Get(ctx, sh.app, customer)
	assert.NoError(sh, err)
	add(&measured.reads, time.Since(began))

	handledAt := make(chan time.Time, 1)
	sh.handledAt.Store(customer, handledAt)
	began = time.Now()
	assert.NoError(sh, orders.Send(ctx, sh.app, order{Customer: customer}))
	add(&measured.sends, time.Since(began))
	select {
	case at := <-handledAt:
		add(&measured.handlers, at.Sub(began))
	case <-ctx.Done():
		sh.Errorf("the order of %s was not handled", customer)
	}
}

func percentile(times []time.Duration, p int) time.Duration {
	slices.Sort(times)
	return times[(len(times)-1)*p/100]
}
