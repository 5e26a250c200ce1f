package requests

import (
	"context"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport"
)

type outage struct {
	name    string
	removes need
	begin   func(*outageSite)
	cause   string   // a regular expression
	sendErr []string // the sentinels that the error of a send matches
}

var outages = []outage{
	{"address refused", link, breaking(refused), `dial broker-\d:7070: connection refused`, []string{"ErrRefused"}},
	{"name does not resolve", link, breaking(unresolved), `lookup broker-\d:7070: no such host`, []string{"ErrRefused"}},
	{"silent link", link, breaking(silent), `broker \d at "broker-\d:7070" has not responded`, []string{"ErrOutcomeUnknown"}},
	{"no quorum", controller, killing(1, 2), `has no controller, which needs a quorum`, nil},
	{"no leader", leader, killing(4, 5, 6), `/\d+ has no leader`, nil},
	{"below MinISR", minISR, killing(5, 6), `fewer replicas in sync than MinISR`, []string{"ErrNotEnoughReplicas"}},
}

func breaking(fault linkFault) func(*outageSite) {
	return func(s *outageSite) { s.breakLinks(fault) }
}

// killing returns a function that kills brokers, and waits until the rest of the cluster has noticed.
func killing(ids ...samsa.BrokerID) func(*outageSite) {
	return func(s *outageSite) {
		s.kill(ids...)
		time.Sleep(20 * time.Second)
	}
}

// sentinels are the errors that a cause could make a timeout match by accident.
var sentinels = map[string]error{
	"Canceled":             context.Canceled,
	"ErrClosed":            samsa.ErrClosed,
	"ErrNotEnoughReplicas": samsa.ErrNotEnoughReplicas,
	"ErrOutcomeUnknown":    samsa.ErrOutcomeUnknown,
	"ErrRefused":           transport.ErrRefused,
	"ErrTimeout":           samsa.ErrTimeout,
	"ErrUnknownTopic":      samsa.ErrUnknownTopic,
}

func matchedSentinels(err error) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(sentinels)) {
		if errors.Is(err, sentinels[name]) {
			names = append(names, name)
		}
	}
	return names
}

func TestCallsNameTheCauseOfTheirTimeout(t *testing.T) {
	for _, outage := range outages {
		t.Run(outage.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newOutageSite(t)
				s.createTopics()
				s.runHandlers(s.admin())
				actions := make(map[string]action)
				for _, c := range calls {
					if (c.needs|link)&outage.removes != 0 {
						actions[c.name] = c.prepare(s, s.dial(quiet))
					}
				}
				s.placeReplicas()
				outage.begin(s)

				var running sync.WaitGroup
				for name, do := range actions {
					ctx := s.within(4321 * time.Millisecond) // no retry is due at that moment
					running.Go(func() { outage.check(t, name, do(ctx)) })
				}
				running.Wait()
				s.breakLinks(nil)
			})
		})
	}
}

// check asserts that a call's error names the outage, and matches nothing because of that.
func (o outage) check(t *testing.T, name string, err error) {
	if !assert.Error(t, err, name) {
		return
	}
	assert.Regexp(t, o.cause, err.Error(), name)
	if name == "Producer.SendAsync" { // whose record outlives the context
		assert.ErrorIs(t, err, samsa.ErrTimeout, name)
		assert.Subset(t, append([]string{"ErrOutcomeUnknown", "ErrTimeout"}, o.sendErr...), matchedSentinels(err), name)
		return
	}
	if name != "Client.BrokerStatus" { // which does not retry
		assert.ErrorIs(t, err, context.DeadlineExceeded, name)
	}
	switch matched := matchedSentinels(err); {
	case name == "Producer.SendAll":
		assert.Equal(t, o.sendErr, matched, name)
	case name == "Group.Commit":
		assert.Equal(t, []string{"ErrOutcomeUnknown"}, matched, name)
	case name == "Group.Reset": // which may fail before its commit
		assert.Subset(t, []string{"ErrOutcomeUnknown"}, matched, name)
	case slices.Contains(wrapsLastAttempt, methodOf(name)): // the end of the context races with the last attempt
		assert.Subset(t, append([]string{"ErrOutcomeUnknown"}, o.sendErr...), matched, name)
	default:
		assert.Empty(t, matched, name)
	}
}

// The leader of such a partition does not know which of its records are committed.
func TestRangeNamesMinISRAfterRestartOfAllReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newOutageSite(t)
		s.createTopics()
		s.placeReplicas()
		killing(5, 6)(s)
		require.NoError(t, s.brokers[4].Close())
		s.open(4)
		time.Sleep(time.Minute)

		err := firstError(s.dial(quiet).Topic("events").Partition(0).Range(s.within(5*time.Second), 0, -1))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "events/0 has fewer replicas in sync than MinISR")
	})
}

func TestIdleCallsNameNoCauseOnHealthyCluster(t *testing.T) {
	for name, fault := range map[string]linkFault{"no outage": nil, "refused": refused, "unresolved": unresolved, "silent": silent} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newOutageSite(t)
				s.createTopics()
				client := s.dial(quiet)
				consumers := []*samsa.Consumer{consumer(s, client), member(s, client)}
				table := s.table(client)
				s.breakLinks(fault)
				time.Sleep(8 * time.Second)
				s.breakLinks(nil)
				time.Sleep(20 * time.Second) // requests that were lost must time out

				for _, wait := range []time.Duration{time.Millisecond, 400 * time.Millisecond, 3 * time.Second, time.Minute} {
					for _, c := range consumers {
						_, err := c.Poll(s.within(wait), 1)
						require.EqualError(t, err, "samsa: context deadline exceeded")
					}
					err := table.Wait(s.within(wait), samsa.Record{Topic: prices.Name, Offset: 1, Epoch: 100})
					require.EqualError(t, err, `samsa: table of topic "prices": context deadline exceeded`)
				}
			})
		})
	}
}

func TestTableHasEveryPublicCall(t *testing.T) {
	listed := slices.Collect(maps.Keys(exempt))
	for _, c := range calls {
		listed = append(listed, methodOf(c.name))
	}
	slices.Sort(listed)
	var public []string
	for dir, prefix := range map[string]string{".": "", "service": "service.", "service/jobs": "jobs.", "service/handle": "handle."} {
		for _, name := range callsWithContext(t, filepath.Join("..", "..", "..", dir)) {
			public = append(public, prefix+name)
		}
	}
	require.ElementsMatch(t, public, slices.Compact(listed), "give each call with a context a row in calls, or a reason in exempt")
}

// callsWithContext returns the exported functions and methods of a package whose first parameter is a context.
func callsWithContext(t *testing.T, dir string) (names []string) {
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	require.NoError(t, err)
	for _, path := range files {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		for _, decl := range file.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if !ok || !fn.Name.IsExported() || fn.Type.Params.NumFields() == 0 || types.ExprString(fn.Type.Params.List[0].Type) != "context.Context" {
				continue
			}
			if fn.Recv == nil {
				names = append(names, fn.Name.Name)
				continue
			}
			receiver, _, _ := strings.Cut(strings.TrimPrefix(types.ExprString(fn.Recv.List[0].Type), "*"), "[")
			if token.IsExported(receiver) {
				names = append(names, receiver+"."+fn.Name.Name)
			}
		}
	}
	return names
}
