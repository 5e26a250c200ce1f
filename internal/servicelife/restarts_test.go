package servicelife

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// deploy begins a life.
func (l *life) deploy() {
	var err error
	l.cluster, err = samsatest.New(l.ctx, samsatest.Config{Brokers: l.brokers, Broker: l.config, Logger: l.logger()})
	l.must(err)
	l.must(l.cluster.Client().Close()) // unused, and its polls are expensive
	for _, cfg := range topicConfigs {
		l.update(func() { l.topics[cfg.Name] = &topic{TopicConfig: cfg} })
	}
	l.update(func() { l.topics[bookmarks] = &topic{TopicConfig: samsa.TopicConfig{Name: bookmarks, Compact: true}} })
	l.start()
	l.must(l.client.CreateTopic(l.ctx, samsa.TopicConfig{Name: bookmarks}))
	l.commitBookmark()
	l.startWorkers()
	l.sleep(10 * time.Second)
}

// retire ends a life: all open work must finish, and leave nothing behind.
func (l *life) retire() {
	l.say("fix the handlers, and finish all work")
	l.update(func() {
		for _, r := range l.records {
			r.behavior = healthy
		}
	})
	l.stopWorkers()
	l.removeLetters(1, false)
	if rest := max(l.span-time.Since(l.began), postponement); l.restarts {
		l.shutDown()
		l.sleep(rest)
		l.start()
	} else {
		l.wait(rest)
	}
	l.startWorkers()
	l.sleep(progressLimit + time.Second)
	for _, f := range l.check().files {
		l.require(!strings.HasPrefix(f.dir, handlerGroup+".again") || len(f.records) == 0, "expiry", "%s keeps handled letters", f.path)
		l.require(!strings.HasPrefix(f.dir, jobPrefix), "files", "%s outlives its topic", f.path)
	}
	l.update(func() {
		for _, r := range l.records {
			if r.awaited(time.Now()) && r.missingSince.IsZero() {
				l.violate("progress", "%v is never finished", r)
			}
		}
	})
	l.checkResources()
}

// close frees the cluster. The bubble fails the test if any goroutine is left afterwards.
func (l *life) close() {
	l.stopWorkers()
	if l.cluster != nil {
		if err := l.cluster.Close(); err != nil {
			l.t.Error(err)
		}
	}
}

// startBrokers starts the brokers that are down, and waits until all replicas are in sync.
func (l *life) startBrokers() {
	for _, id := range l.cluster.Brokers() {
		if l.cluster.Broker(id) == nil {
			l.must(l.cluster.Restart(l.ctx, id))
		}
	}
	for _, id := range l.cluster.Brokers() {
		l.must(l.cluster.Broker(id).Ready(l.ctx))
	}
	l.eventually(func() error {
		if info := l.cluster.Broker(l.home).Client().Cluster(); len(info.UnderReplicated)+len(info.Offline) > 0 {
			return fmt.Errorf("the cluster does not recover: %+v", info)
		}
		return nil
	})
	l.update(func() {
		l.upSince = time.Now()
		if !l.crashedAt.IsZero() {
			l.recovered(l.crashedAt)
		}
	})
	l.crashedAt = time.Time{}
}

// start runs the start-up code of the service, which knows nothing of an operator's changes.
func (l *life) start() {
	l.home = pick(l, l.cluster.Brokers()...)
	l.say("start the service on broker %d", l.home)
	l.startBrokers()
	l.client = l.cluster.Broker(l.home).Client()
	for _, cfg := range topicConfigs {
		l.must(l.client.EnsureTopic(l.ctx, cfg))
	}
	var err error
	l.producer, err = l.client.NewProducer(samsa.ProducerConfig{})
	l.must(err)
}

// restart returns an operation that stops all brokers and starts them again, perhaps days later.
func restart(stop func(*life)) func(*life) {
	return func(l *life) {
		stop(l)
		l.sleep(l.upTo(pick(l, time.Second, 10*time.Minute, 2*day, 9*day)))
		l.start()
		if !l.oneIn(4) {
			l.startWorkers()
		}
		if !l.oneIn(4) {
			l.check()
			l.sleep(cleanupLimit + time.Second)
		}
	}
}

// shutDown stops the service gracefully, which must deliver the records in flight.
func (l *life) shutDown() {
	l.stopWorkers()
	records := l.sendAndForget()
	l.say("Shutdown")
	l.must(l.cluster.Broker(l.home).Shutdown(l.ctx))
	l.assumeStored(records)
	l.closeBrokers()
}

var droppedPattern = regexp.MustCompile(`dropped (\d+) records`)

// closeAbruptly stops the service with Close, which must count the records that it drops.
func (l *life) closeAbruptly() {
	l.stopWorkers()
	l.sendAsync()
	records := l.sendAndForget()
	err := l.cluster.Broker(l.home).Close()
	l.say("Close: %v", err)
	dropped := 0
	if match := droppedPattern.FindStringSubmatch(fmt.Sprint(err)); match != nil {
		dropped, err = strconv.Atoi(match[1])
	}
	l.must(err)
	l.assumeStored(records[:max(len(records)-dropped, 0)]) // they have one key, so the last ones are dropped
	l.closeBrokers()
}

func (l *life) assumeStored(records []*record) {
	l.update(func() {
		for _, r := range records {
			r.outcome = accepted
		}
	})
}

func (l *life) closeBrokers() {
	for _, id := range l.cluster.Brokers() {
		l.must(l.cluster.Broker(id).Close())
	}
	l.must(l.cluster.KillAll()) // marks them as down
}

func (l *life) crash() {
	l.sendAsync()
	if l.oneIn(2) {
		l.sleep(l.upTo(2 * time.Second))
	}
	if l.workers != nil {
		l.workers.crashed.Store(true)
	}
	l.crashedAt = time.Now()
	if l.oneIn(2) {
		l.say("crash")
		l.must(l.cluster.KillAll())
	} else {
		l.say("power cut")
		l.must(l.cluster.PowerFailAll())
	}
	l.stopWorkers()
}

// restartPeer takes another broker away for a while. The service goes on.
func (l *life) restartPeer() {
	id := pick(l, slices.DeleteFunc(l.cluster.Brokers(), func(id samsa.BrokerID) bool { return id == l.home })...)
	if l.oneIn(2) {
		l.say("shut down broker %d", id)
		l.must(l.cluster.Broker(id).Shutdown(l.ctx))
	} else {
		l.say("cut the power of broker %d", id)
		l.crashedAt = time.Now()
	}
	l.must(l.cluster.PowerFail(id))
	l.update(func() { l.upSince = time.Now() })
	l.traffic()
	l.wait(l.upTo(l.shift))
	l.say("start broker %d", id)
	l.startBrokers()
}
