package kafkaexplore

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
)

type (
	scenario = func(*testing.T, *kafkatest.Cluster)
	service  = func(billing, context.Context) error
)

// A store is a fake database.
type store struct {
	mu   sync.Mutex
	rows map[string]string
}

func newStore() *store { return &store{rows: make(map[string]string)} }

func (s *store) update(ctx context.Context, name string, key []byte, change func(string) string) error {
	return samsatest.Request(ctx, name, func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.rows[string(key)] = change(s.rows[string(key)])
		return nil
	})
}

func (s *store) put(ctx context.Context, key, value []byte) error {
	return s.update(ctx, "put", key, func(string) string { return string(value) })
}

func (s *store) add(ctx context.Context, key, value []byte) error {
	return s.update(ctx, "add", key, func(old string) string { return old + string(value) })
}

func (s *store) get(ctx context.Context, key []byte) (value string, err error) {
	err = s.update(ctx, "get", key, func(old string) string {
		value = old
		return old
	})
	return value, err
}

func (s *store) checkThenAdd(ctx context.Context, key, value []byte) error {
	if old, err := s.get(ctx, key); err != nil || old != "" {
		return err
	}
	return s.add(ctx, key, value)
}

func (*store) block(ctx context.Context, _, _ []byte) error {
	<-ctx.Done()
	return ctx.Err()
}

// putOrSpin keeps a thread busy after an error, until the service is stopped.
func (s *store) putOrSpin(ctx context.Context, key, value []byte) error {
	err := s.put(ctx, key, value)
	for err != nil && ctx.Err() == nil {
	}
	return err
}

func (s *store) require(t *testing.T, key, want string) {
	t.Helper()
	got, err := s.get(t.Context(), []byte(key))
	require.NoError(t, err)
	require.Equal(t, want, got, key)
}

var orderKeys = []string{"a", "b", "c", "d"}

func billsAll(run service, variant string) scenario { return billsAllWith(run, variant, (*store).put) }

func billsAllWith(run service, variant string, save func(*store, context.Context, []byte, []byte) error) scenario {
	return func(t *testing.T, c *kafkatest.Cluster) {
		c.CreateTopics(t, 2, "orders", "invoices")
		db := newStore()
		c.Deploy(t, c.Service(func(ctx context.Context, kafka *kafkatest.Endpoint) error {
			return run(billing{kafka, func(ctx context.Context, key, value []byte) error { return save(db, ctx, key, value) }, variant}, ctx)
		}))
		if variant == "newest" {
			c.WaitIdle(t)
		}
		for _, key := range orderKeys {
			c.Seed(t, "orders", samsatest.Record{Key: key, Value: "tea"})
		}
		c.WaitIdle(t)
		invoices := c.Collect(t, "invoices", 0)
		for _, key := range orderKeys {
			db.require(t, key, "tea")
			require.True(t, slices.ContainsFunc(invoices, func(r samsatest.Record) bool { return r.Key == key }), "invoice of %s", key)
		}
	}
}

func billsOnce(run service) scenario {
	return func(t *testing.T, c *kafkatest.Cluster) {
		billsAll(run, "")(t, c)
		require.Len(t, c.Collect(t, "invoices", 0), len(orderKeys))
	}
}

func bypassesItsEndpoint(t *testing.T, c *kafkatest.Cluster) {
	billsAll(func(b billing, ctx context.Context) error {
		b.kafka, _ = c.Endpoint(c.Client())
		return b.onKafkaGo(ctx)
	}, "")(t, c)
}

// mergesRounds sends three rounds of keys to a service that adds each new value to the key's row.
func mergesRounds(run service, cached bool) scenario {
	return func(t *testing.T, c *kafkatest.Cluster) {
		c.CreateTopics(t, 2, "orders", "invoices")
		db := newStore()
		c.Deploy(t, c.Service(func(ctx context.Context, kafka *kafkatest.Endpoint) error {
			cache := make(map[string]string)
			return run(billing{kafka: kafka, save: func(ctx context.Context, key, value []byte) error {
				row, err := db.get(ctx, key)
				if old, ok := cache[string(key)]; ok && cached {
					row = old
				}
				if err != nil || strings.Contains(row, string(value)) {
					return err
				}
				cache[string(key)] = row + string(value)
				return db.put(ctx, key, []byte(cache[string(key)]))
			}}, ctx)
		}))
		for round := range 3 {
			for _, key := range orderKeys {
				c.Seed(t, "orders", samsatest.Record{Key: key, Value: fmt.Sprint(round)})
			}
			time.Sleep(time.Second)
		}
		c.WaitIdle(t)
		for _, key := range orderKeys {
			db.require(t, key, "012")
		}
	}
}

func only(fault samsatest.Fault) (e kafkatest.Exploration) {
	for f := samsatest.Crash; f <= samsatest.Failover; f++ {
		if f != fault {
			e.Skip = append(e.Skip, f)
		}
	}
	return e
}

var realTime = kafkatest.Exploration{RealTime: true}

func inRealTime(fault samsatest.Fault) kafkatest.Exploration {
	e := only(fault)
	e.RealTime = true
	return e
}

func hasSynctestsTag() bool {
	info, _ := debug.ReadBuildInfo()
	return slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool { return strings.Contains(s.Value, "synctests") })
}

func skipIfUnsupported(t *testing.T, e kafkatest.Exploration) {
	switch {
	case e.RealTime && os.Getenv("SAMSA_TESTS") != "full":
		t.Skip("set SAMSA_TESTS=full to run it in real time")
	case !e.RealTime && strings.Contains(strings.ToLower(t.Name()), "franz") && hasSynctestsTag() == strings.Contains(t.Name(), "without_tag"):
		t.Skip("it depends on -tags synctests")
	}
}

// The times of the subtests are the cost of Explore:
//
//	SAMSA_TESTS=full go test -C internal/test/interop -tags synctests ./kafkaexplore -v -run FalseAlarm
func TestExploreRaisesNoFalseAlarm(t *testing.T) {
	for name, c := range map[string]struct {
		kafkatest.Exploration
		scenario scenario
	}{
		"franz":                        {scenario: billsAll(billing.onFranz, "")},
		"franz_consumer_protocol":      {scenario: billsAll(billing.onConsumerProtocol, "")},
		"franz_transactions":           {scenario: billsOnce(billing.inTransactions)},
		"franz_rounds":                 {only(samsatest.Rebalance), mergesRounds(billing.onFranz, false)},
		"kafkago":                      {scenario: billsAll(billing.onKafkaGo, "")},
		"kafkago_background":           {scenario: billsAll(billing.onKafkaGo, "background requests")},
		"kafkago_rounds":               {only(samsatest.Crash), mergesRounds(billing.onKafkaGo, false)},
		"real_franz":                   {realTime, billsAll(billing.onFranz, "")},
		"real_franz_consumer_protocol": {realTime, billsAll(billing.onConsumerProtocol, "")},
		"real_franz_transactions":      {realTime, billsOnce(billing.inTransactions)},
		"real_franz_rounds":            {inRealTime(samsatest.Rebalance), mergesRounds(billing.onFranz, false)},
		"real_kafkago_background":      {realTime, billsAll(billing.onKafkaGo, "background requests")},
		"real_kafkago_rounds":          {inRealTime(samsatest.Shutdown), mergesRounds(billing.onKafkaGo, false)},
		"real_sarama_manual_commit":    {realTime, billsAll(billing.onSarama, "manual commit")},
		"real_sarama_sticky":           {realTime, billsAll(billing.onSarama, "sticky")},
		"real_kafkago":                 {realTime, billsAll(billing.onKafkaGo, "no dialer")},
		"real_sarama":                  {realTime, billsAll(billing.onSarama, "")},
	} {
		t.Run(name, func(t *testing.T) {
			skipIfUnsupported(t, c.Exploration)
			if os.Getenv("SAMSA_TESTS") == "full" && !c.RealTime {
				c.Pairs, c.Runs = true, 500
			}
			c.Run(t, c.scenario)
		})
	}
}

// Each of these explorations must fail with a message that matches its pattern.
var failingExplorations = map[string]struct {
	kafkatest.Exploration
	scenario scenario
	pattern  string
}{
	"franz_async_crash":          {only(samsatest.Crash), billsAll(billing.onFranz, "async"), `fails if the service crashes`},
	"franz_async_stop":           {only(samsatest.Shutdown), billsAll(billing.onFranz, "async"), `fails if .* is stopped cleanly`},
	"franz_no_transactions":      {only(samsatest.Crash), billsOnce(billing.onFranz), `fails if "billing" crashes after fetching "a" of "orders"`},
	"franz_check_then_act":       {only(samsatest.Rebalance), billsAllWith(billing.onFranz, "", (*store).checkThenAdd), `fails if "billing" stalls`},
	"franz_stale_cache":          {only(samsatest.Rebalance), mergesRounds(billing.onFranz, true), `fails if "billing" hands partitions`},
	"franz_without_tag":          {scenario: billsAll(billing.onFranz, ""), pattern: `run go test -tags synctests`},
	"kafkago_commit_first":       {only(samsatest.Crash), billsAll(billing.onKafkaGo, "commit first"), `fails if .* crashes`},
	"kafkago_no_acks":            {only(samsatest.LostResponse), billsAll(billing.onKafkaGo, "no acks"), `fails if the service .* sending`},
	"kafkago_ignored_error":      {only(samsatest.LostResponse), billsAll(billing.onKafkaGo, "ignored error"), `fails if the service is refused while sending`},
	"kafkago_duplicate":          {only(samsatest.LostResponse), billsOnce(billing.onKafkaGo), `fails if the service gets no response after sending`},
	"kafkago_no_dialer":          {scenario: billsAll(billing.onKafkaGo, "no dialer"), pattern: `virtual time has stopped.*Endpoint.Dial`},
	"kafkago_shared_endpoint":    {scenario: bypassesItsEndpoint, pattern: `no deployed service has used its Endpoint`},
	"franz_canceled_at_revoke":   {only(samsatest.Rebalance), billsAll(billing.dropsWorkAtRevoke, ""), `hands partitions to a second instance while requesting "put"`},
	"kafkago_leader_ack":         {only(samsatest.Failover), billsAll(billing.onKafkaGo, "leader ack"), `fails if a leader fails before it replicates`},
	"kafkago_stuck":              {scenario: billsAllWith(billing.onKafkaGo, "", (*store).block), pattern: `WaitIdle has given up on group "billing", which has not committed`},
	"sarama_in_bubble":           {scenario: billsAll(billing.onSarama, ""), pattern: `sarama must run in real time`},
	"real_franz_async":           {realTime, billsAll(billing.onFranz, "async"), `fails if`},
	"real_franz_no_transactions": {inRealTime(samsatest.Crash), billsOnce(billing.onFranz), `fails if .* crashes`},
	"real_franz_stale_cache":     {inRealTime(samsatest.Rebalance), mergesRounds(billing.onFranz, true), `fails if`},
	"real_kafkago_commit_first":  {inRealTime(samsatest.Crash), billsAll(billing.onKafkaGo, "commit first"), `fails if .* crashes`},
	"real_kafkago_ignored_error": {inRealTime(samsatest.LostResponse), billsAll(billing.onKafkaGo, "ignored error"), `fails if .* sending`},
	"real_kafkago_stuck":         {realTime, billsAllWith(billing.onKafkaGo, "", (*store).block), `WaitIdle has given up on group "billing"`},
	"real_sarama_spinning":       {inRealTime(samsatest.LostResponse), billsAllWith(billing.onSarama, "", (*store).putOrSpin), `(?s)is still active.*fails if`},
	"real_sarama_newest":         {realTime, billsAll(billing.onSarama, "newest"), `fails if`},
	"real_sarama_workers":        {realTime, billsAll(billing.onSarama, "workers"), `fails if`},
	"real_sarama_session":        {realTime, billsAll(billing.onSarama, "one session"), `returns without an error, and is not restarted`},
}

// runFailing runs tests of this binary in a subprocess, in which they must fail.
func runFailing(t *testing.T, pattern string) string {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", pattern)
	cmd.Env = append(os.Environ(), "SAMSA_TEST_FAILING=1")
	output, err := cmd.CombinedOutput()
	require.Error(t, err, "%s", output)
	return string(output)
}

func isSubprocess() bool { return os.Getenv("SAMSA_TEST_FAILING") != "" }

func TestExploreReportsAndReplaysFailures(t *testing.T) {
	for name, c := range failingExplorations {
		t.Run(name, func(t *testing.T) {
			if skipIfUnsupported(t, c.Exploration); isSubprocess() {
				c.Run(t, c.scenario)
				return
			}
			output := runFailing(t, strings.ReplaceAll("^"+t.Name()+"$", "/", "$/^"))
			require.Regexp(t, c.pattern, output)
			if replay := regexp.MustCompile(`replay: go test .*-run '(.*)' `).FindStringSubmatch(output); replay != nil {
				require.Regexp(t, c.pattern, runFailing(t, replay[1]))
			}
		})
	}
}
