package servicelife

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
)

const (
	customerCount = 5
	// defaultFormatWait is how long a record waits without MaxOutage for a member that can decode it.
	defaultFormatWait = time.Hour
	// settleTime covers the longest default backoff, and the rebalances before and after it.
	settleTime = 12 * time.Minute
)

var onlyChanges = flag.Bool("only-changes", false, "let TestDeploys skip its two services")

// A deploySimulation starts, deploys and rolls back two services in random order, on one broker. Nobody
// repairs anything until the end, when the records that a rollback has made unreadable are sent back.
type deploySimulation struct {
	*simulation
	instances         []*serviceInstance
	started           int // the number of instances so far
	firstBillingBuild int
	purchases         []*sentRecord
	addresses         []*sentRecord
	downstreamDown    atomic.Bool
	outageEndedAt     time.Time
	followed          map[string][]int // the latest state that billing has seen, by customer; guarded by mu
}

type serviceInstance struct {
	*service.App
	service serviceName
	build   int
	name    string
	client  *samsa.Client
	cancel  context.CancelFunc
	result  chan error // of Run
}

var deployOperations = []func(*deploySimulation){
	(*deploySimulation).deploy, (*deploySimulation).deploy, (*deploySimulation).deploy, (*deploySimulation).deploy,
	(*deploySimulation).addInstance, (*deploySimulation).addInstance,
	(*deploySimulation).stopInstance, (*deploySimulation).crashInstance,
	(*deploySimulation).sendBurst, (*deploySimulation).sendBurst,
	(*deploySimulation).downstreamOutage, (*deploySimulation).restartBroker, (*deploySimulation).settle,
}

func TestDeploys(t *testing.T) {
	steps := 8
	if sample.HasSeedCount() {
		steps = 25
	}
	sample.Seeds(t, 0, 1, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) { runDeploys(t, seed, steps) })
	})
}

func runDeploys(t *testing.T, seed uint64, steps int) {
	d := &deploySimulation{simulation: newSimulation(t, deploymentProfile{name: "two services"}, seed), followed: make(map[string][]int)}
	defer d.reportFailure()
	d.ctx, d.cluster = t.Context(), samsatest.Start(t, 1)
	d.client = d.dial()
	defer func() {
		for _, in := range d.instances {
			in.cancel()
			_ = in.Close()
		}
	}()
	if *onlyChanges {
		d.applyChanges(steps / 4)
		return
	}
	for step := range steps {
		d.rng = rand.New(rand.NewPCG(seed, uint64(step)))
		d.sleep(time.Second)
		pick(d.simulation, deployOperations...)(d)
		d.checkSafety()
	}
	d.finish()
	d.applyChanges(steps / 4)
	t.Logf("%v, %d instances, %d purchases", time.Since(d.startedAt).Round(time.Minute), d.started, len(d.purchases))
}

func (d *deploySimulation) dial() *samsa.Client {
	client, err := d.cluster.Dial(d.ctx)
	d.must(err)
	d.t.Cleanup(func() { _ = client.Close() })
	return client
}

// running returns the instances of a service.
func (d *deploySimulation) running(name serviceName) []*serviceInstance {
	return slices.DeleteFunc(slices.Clone(d.instances), func(in *serviceInstance) bool { return in.service != name })
}

// count returns the number of running instances of a build.
func (d *deploySimulation) count(name serviceName, build int) int {
	return len(slices.DeleteFunc(d.running(name), func(in *serviceInstance) bool { return in.build != build }))
}

func (d *deploySimulation) start(name serviceName, build int) {
	d.started++
	in := &serviceInstance{service: name, build: build, name: fmt.Sprintf("%s %d (build %d)", name, d.started, build), client: d.dial(), result: make(chan error, 1)}
	d.logEvent("start %s", in.name)
	var err error
	in.App, err = service.Open(d.ctx, service.Config{Client: in.client, Logger: d.logger().With("instance", in.name)})
	d.must(err)
	d.register(in)
	var ctx context.Context
	ctx, in.cancel = context.WithCancel(d.t.Context())
	go func() { in.result <- in.Run(ctx) }()
	d.instances = append(d.instances, in)
	d.sleep(d.randomDuration(5 * time.Second))
}

// remove ends an instance, with a signal or by cutting it off.
func (d *deploySimulation) remove(in *serviceInstance, crash bool) {
	d.checkRunning()
	d.instances = slices.DeleteFunc(d.instances, func(other *serviceInstance) bool { return other == in })
	if crash {
		d.logEvent("crash %s", in.name)
		_ = in.client.Close()
	} else {
		d.logEvent("stop %s", in.name)
	}
	in.cancel()
	err := <-in.result
	d.require(err == nil || crash, "availability", "the stop of %s failed: %v", in.name, err)
	_ = in.client.Close()
	if d.count(shop, 2) == 0 {
		for _, r := range d.purchases {
			r.mayBeDead = r.newFormat
		}
	}
}

// deploy replaces the instances of a service with those of another build, one at a time and under
// traffic. From build 2, that is a rollback.
func (d *deploySimulation) deploy() {
	name := pick(d.simulation, shop, billing)
	build := 1 + d.rng.IntN(2)
	if old := d.running(name); len(old) > 0 {
		build = otherBuild(old[0].build)
	}
	d.rollOut(name, build)
}

func (d *deploySimulation) rollOut(name serviceName, build int) {
	old := slices.DeleteFunc(d.running(name), func(in *serviceInstance) bool { return in.build == build })
	if len(d.running(name)) == 0 {
		d.start(name, build)
	}
	for _, in := range old {
		d.start(name, build)
		d.trickle(d.randomDuration(2*time.Minute), 6)
		d.remove(in, false)
	}
	d.trickle(10*time.Second, 2)
}

// addInstance may leave two builds running side by side, like a canary.
func (d *deploySimulation) addInstance() {
	if name, build := pick(d.simulation, shop, billing), 1+d.rng.IntN(2); len(d.running(name)) < 2 {
		d.start(name, build)
	}
}

func (d *deploySimulation) stopInstance() {
	if len(d.instances) > 0 {
		d.remove(pick(d.simulation, d.instances...), false)
	}
}

func (d *deploySimulation) crashInstance() {
	if len(d.instances) > 0 {
		d.sendBurst()
		in := pick(d.simulation, d.instances...)
		d.remove(in, true)
		d.start(in.service, in.build)
	}
}

func (d *deploySimulation) sendBurst() { d.trickle(d.randomDuration(time.Second), 10) }

func (d *deploySimulation) restartBroker() {
	d.logEvent("restart the broker")
	d.must(d.cluster.Kill(1))
	d.must(d.cluster.Restart(d.ctx, 1))
	d.sleep(10 * time.Second)
}

// downstreamOutage outlasts the default attempts, at a volume that is too low for their rationing. It
// waits for the retries of the previous outage, because a record that fails alone after a success looks bad.
func (d *deploySimulation) downstreamOutage() {
	if time.Since(d.outageEndedAt) < settleTime {
		d.settle()
	}
	d.logEvent("the downstream service is down")
	d.downstreamDown.Store(true)
	d.trickle(25*time.Minute, 8)
	d.downstreamDown.Store(false)
	d.outageEndedAt = time.Now()
	d.logEvent("the downstream service is up")
}

func (d *deploySimulation) settle() {
	d.logEvent("settle")
	d.sleep(settleTime)
	d.checkProgress()
}

// trickle sends n purchases, and some addresses, through random instances of the shop.
func (d *deploySimulation) trickle(duration time.Duration, n int) {
	for range n {
		if shops := d.running(shop); len(shops) > 0 {
			d.sendThrough(pick(d.simulation, shops...))
		}
		d.sleep(duration / time.Duration(n))
	}
}

func (d *deploySimulation) sendThrough(in *serviceInstance) {
	customer := fmt.Sprint("customer-", d.rng.IntN(customerCount))
	r := &sentRecord{id: len(d.purchases), customer: customer, sentAt: time.Now(), newFormat: d.oneIn(3) && in.build == 2}
	d.logEvent("%s sends purchase %d of %s, new format: %t", in.name, r.id, customer, r.newFormat)
	d.must(in.sendPurchase(d.ctx, r))
	d.purchases = append(d.purchases, r)
	if d.oneIn(2) {
		r := &sentRecord{id: len(d.addresses), customer: customer}
		d.must(compactedAddresses.Send(d.ctx, in.App, address{r.id, customer}))
		d.addresses = append(d.addresses, r)
	}
}

// finish deploys build 2 everywhere, after which every record must take effect.
func (d *deploySimulation) finish() {
	d.rollOut(shop, 2)
	d.rollOut(billing, 2)
	d.checkSafety()
	d.sendBackUnreadable()
	d.settle()
	d.checkSafety()
	d.checkFinalState()
}
