package servicelife

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/jobs"
)

// changes has a history for each rule of package deploy, at whose end the rule must have been logged.
var changes = map[string]func(*lineage){
	"process renamed": func(l *lineage) {
		l.run(l.process())
		l.run(l.process().withName(l.name+"-renamed", ""))
	},
	"state of another kind": func(l *lineage) {
		first, second := l.inAnyOrder(l.stateful(), l.process())
		l.run(first)
		l.launch(second.withState(first.state))
		l.sleep(handoverTime)
		l.requireRule("state of another kind") // before the deploy stops the build that works
		l.run(second.withState(first.state))
	},
	"state of another input": func(l *lineage) {
		l.run(l.stateful())
		l.stopAll(false)
		l.launch(l.stateful().withInput(l.name + "-other"))
		l.sleep(handoverTime)
	},
	"state of another group": func(l *lineage) {
		l.run(l.stateful())
		l.run(l.stateful().withName(l.name+"-renamed", ""))
	},
	"process with two states": func(l *lineage) {
		l.launch(l.process())
		l.sleep(handoverTime)
		l.run(l.process().withState(l.name + "-renamed"))
	},
	"process without its state": func(l *lineage) {
		l.run(l.process())
		l.run(l.handler())
		l.run(l.process().withState(l.name + "-renamed"))
		l.run(l.handler()) // the paused build has taken nothing
		l.checkTotals()
		l.run(l.process())
		l.run(l.process().withState(l.name + "-renamed"))
	},
	"rename of a process": func(l *lineage) {
		first := l.anyHandler()
		l.run(first)
		l.run(l.process())
		l.run(l.renamed(first))
	},
	"rename of a paused group": func(l *lineage) {
		l.run(l.anyHandler())
		l.must(jobs.Pause(l.ctx, l.client, l.name))
		l.run(l.renamed(l.current()))
	},
	"rename with dead letters": func(l *lineage) {
		l.leave(l.anyHandler(), deadOrder)
		l.run(l.renamed(l.current()))
	},
	"rename with jobs": func(l *lineage) {
		l.leave(l.anyHandler(), retriedOrder)
		l.run(l.renamed(l.current()))
	},
	"rollback of a running group": func(l *lineage) {
		first := l.anyHandler()
		l.run(first)
		l.run(l.renamed(first))
		l.roll(first, 1, l.oneIn(2))
	},
	"rename of a running group": func(l *lineage) {
		l.run(l.anyHandler())
		l.roll(l.renamed(l.current()), 1, l.oneIn(2))
	},
	"progress lost": func(l *lineage) {
		l.run(l.handler())
		l.run(l.process())
		for _, next := range []build{l.process(), l.handler()} {
			l.stopAll(false)
			l.stoppedAt = time.Now()
			l.must(l.client.Group(topics.InputGroup(l.name)).Delete(l.ctx))
			if next.kind == deploy.Handler { // only the retired commits still show that there was a process
				l.must(l.client.DeleteTopic(l.ctx, topics.InboxTopic(l.name)))
			}
			l.run(next)
			l.operate()
		}
	},
	"former handler renamed": func(l *lineage) {
		if l.oneIn(2) {
			l.run(l.process())
		}
		l.run(l.anyHandler())
		l.run(l.renamed(l.current()))
		l.run(l.process())
		l.requirePauseInHealth("first deploy the handler")
	},
	"former handler paused": func(l *lineage) {
		l.run(l.anyHandler())
		l.must(jobs.Pause(l.ctx, l.client, l.name))
		l.run(l.process())
		l.requirePauseInHealth("samsa group resume")
	},
	"reset ahead of the former kind": func(l *lineage) {
		first, second := l.inAnyOrder(l.handler(), l.process())
		l.run(first)
		l.stopAll(false)
		l.order(plainOrder, 1)
		l.expected[len(l.expected)-1] = 0
		l.reset(second.progressGroup(), samsa.StartLatest)
		l.run(second)
	},
	"former kind has dead letters": func(l *lineage) {
		first, second := l.inAnyOrder(l.anyHandler(), l.process())
		l.leave(first, deadOrder)
		l.run(second)
	},
	"former kind is running": func(l *lineage) {
		first, second := l.inAnyOrder(l.anyHandler(), l.process())
		l.run(first)
		l.launch(second) // a canary, which must neither handle an order nor hold one up
		l.sleep(handoverTime)
		l.order(plainOrder, 6)
		l.sleep(5 * time.Second)
		l.checkTotals()
		l.roll(second, 2, l.oneIn(2))
	},
	"former build may restart": func(l *lineage) {
		first, second := l.inAnyOrder(l.anyHandler(), l.process())
		l.run(first)
		l.run(second)
	},
	"former kind has jobs": func(l *lineage) {
		first, second := l.inAnyOrder(l.anyHandler(), l.process())
		l.leave(first, retriedOrder)
		l.run(second)
	},
	"former process has records": func(l *lineage) {
		l.leave(l.process(), stuckOrder)
		l.run(l.anyHandler())
	},
	"former process has timers": (*lineage).rollBackWithTimer,
	"process returns paused":    (*lineage).rollBackWithTimer,
	"work left behind": func(l *lineage) {
		l.leave(l.process(), deadOrder)
		l.expected[len(l.expected)-1] = 0
		l.reset(l.name, samsa.StartLatest)
		l.run(l.handler())
	},
	"reset behind the former kind": func(l *lineage) {
		first, second := l.inAnyOrder(l.handler(), l.process())
		l.run(first)
		for range 2 { // before and after the takeover
			l.reset(second.progressGroup(), samsa.StartEarliest)
			for i := range l.expected {
				l.expected[i]++
			}
			l.run(second)
		}
	},
	"offsets overtaken": func(l *lineage) { // the reset has come too early
		l.run(l.handler())
		l.must(l.client.Group(topics.InputGroup(l.name)).Reset(l.ctx, samsa.StartLatest, l.current().input))
		l.order(plainOrder, 6)
		l.sleep(handoverTime)
		l.run(l.process())
	},
	"state renamed": func(l *lineage) {
		l.run(l.stateful())
		l.roll(l.stateful().withState(l.name+"-renamed"), 1, false)
		l.requireRule("state renamed")
		l.roll(l.stateful(), 1, l.oneIn(2))
	},
	"state removed": func(l *lineage) {
		l.run(l.stateful())
		l.roll(l.handler(), 1, l.oneIn(2))
	},
	"input removed": func(l *lineage) {
		l.run(pick(l.simulation, l.handler(), l.process()))
		l.run(l.current().withInput(l.name + "-other"))
	},
	"expiry added": func(l *lineage) {
		l.run(l.process())
		l.roll(l.expiring(), 1, l.oneIn(2))
	},
}

var kinds = map[string]func(*lineage) build{
	"handler": (*lineage).handler,
	"state":   (*lineage).stateful,
	"process": (*lineage).process,
	"expiry":  (*lineage).expiring,
	"cron":    (*lineage).cron,
}

func TestChangesCoverTheTable(t *testing.T) {
	require.ElementsMatch(t, deploy.Rules(), slices.Collect(maps.Keys(changes)))
	for _, rule := range deploy.Rules() {
		withLineage(t, rule, func(l *lineage) { l.apply(rule) })
	}
}

func TestKindsSurviveADeployAndItsRollback(t *testing.T) {
	for first, firstBuild := range kinds {
		for second, secondBuild := range kinds {
			if first == second {
				continue
			}
			withLineage(t, first+" to "+second, func(l *lineage) {
				l.run(firstBuild(l))
				l.change(secondBuild(l), 1, false)
				l.change(firstBuild(l), 1, false)
			})
		}
	}
}

func TestKindsThatStartTogetherBillOnce(t *testing.T) {
	withLineage(t, "new name", func(l *lineage) { l.startBothKinds() })
	withLineage(t, "interrupted move", func(l *lineage) {
		l.run(l.handler())
		l.reset(topics.InputGroup(l.name), samsa.StartLatest)
		l.startBothKinds()
	})
}

func withLineage(t *testing.T, name string, test func(*lineage)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			d := &deploySimulation{simulation: newSimulation(t, deploymentProfile{name: name}, 0)}
			defer d.reportFailure()
			d.ctx = t.Context()
			d.rng = rand.New(rand.NewPCG(0, 0))
			d.cluster = samsatest.Start(t, 1)
			d.client = d.dial()
			test(d.newLineage())
		})
	})
}

// applyChanges draws n changes from the table, and then gives one name n random kinds.
func (d *deploySimulation) applyChanges(n int) {
	for len(d.instances) > 0 {
		d.remove(d.instances[0], false)
	}
	d.rng = rand.New(rand.NewPCG(d.seed, math.MaxUint64))
	for range n {
		d.newLineage().apply(pick(d.simulation, deploy.Rules()...))
	}
	l := d.newLineage()
	l.startBothKinds()
	for range n {
		kind := pick(d.simulation, slices.Sorted(maps.Keys(kinds))...)
		l.change(kinds[kind](l), 1+d.rng.IntN(2), d.oneIn(2))
	}
	l.stopAll(false)
}

func (l *lineage) apply(rule string) {
	l.logEvent("change: %s", rule)
	changes[rule](l)
	l.operate()
	l.checkTotals()
	l.requireRule(rule)
	l.stopAll(false)
}

// change rolls a build out, and follows the remedies.
func (l *lineage) change(b build, instances int, crash bool) {
	l.roll(b, instances, crash)
	l.operate()
	if b.kind != cronKind { // which leaves the orders for the next build
		l.checkTotals()
	}
}

func (l *lineage) startBothKinds() {
	l.launch(l.process())
	l.launch(l.handler())
	l.order(plainOrder, 6)
	l.sleep(handoverTime)
	l.checkTotals()
}

// requireRule requires that a rule has been logged since the last call.
func (l *lineage) requireRule(rule string) {
	var logged bool
	l.withLock(func() {
		logged = l.rules[rule]
		delete(l.rules, rule)
	})
	l.require(logged, "visibility", "no instance has logged the change %q", rule)
}

// requirePauseInHealth uses another client than the instances do, like the command.
func (l *lineage) requirePauseInHealth(remedy string) {
	l.sleep(orderDelay)
	problems := health.Check(l.ctx, health.Config{Client: l.client}).Problems
	found := slices.ContainsFunc(problems, func(p health.Problem) bool {
		return p.Kind == health.PausedHandler && p.Group == l.name && strings.Contains(p.Message, remedy)
	})
	l.require(found, "visibility", "health lacks %q: %v", remedy, problems)
}

// leave runs a build, and stops it with one unfinished order.
func (l *lineage) leave(b build, mode orderMode) {
	l.run(b)
	l.order(mode, 1)
	l.sleep(15 * time.Second)
	l.stopAll(false)
}

func (l *lineage) rollBackWithTimer() {
	l.leave(l.process(), timedOrder)
	timed := len(l.expected) - 1
	l.run(l.anyHandler())
	l.requirePauseInHealth("samsa group pause")
	l.operate()
	l.expected[timed] = 0
	l.checkTotals()
	l.run(l.process())
	l.sleep(orderDelay)
	l.expected[timed] = 1
}

func (l *lineage) reset(group string, to samsa.Start) {
	l.stopAll(false)
	l.sleep(time.Second)
	l.must(l.client.Group(group).Reset(l.ctx, to, l.current().input))
}

func (l *lineage) anyHandler() build { return pick(l.simulation, l.handler(), l.stateful()) }

func (l *lineage) expiring() build {
	b := l.process()
	b.expiry = month
	return b
}

func (l *lineage) renamed(b build) build { return b.withName(l.name+"-renamed", b.name) }

func (l *lineage) inAnyOrder(a, b build) (first, second build) {
	if l.oneIn(2) {
		return b, a
	}
	return a, b
}

func (b build) progressGroup() string {
	return deploy.Descriptor{Name: b.name, Kind: b.kind}.ProgressGroup()
}
