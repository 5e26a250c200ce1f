package samsatest_test

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
)

// request makes a change of the bank a point. It has no latency of its own.
func (b *fakeBank) request(ctx context.Context, ride string, change func(int) int) error {
	return samsatest.Request(ctx, "charge", func() error {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.charges[ride] = change(b.charges[ride])
		return nil
	})
}

func once(int) int    { return 1 }
func again(n int) int { return n + 1 }

// chargeScenario passes the rides "a" and "b" to a loop that calls charge, and requires one charge for each.
func chargeScenario(charge func(ctx context.Context, b *fakeBank, ride string) error) func(*testing.T, *samsatest.Cluster) {
	return loopScenario(samsa.ConsumerConfig{}, eachRecord(func(ctx context.Context, _ *samsa.Consumer, _ *samsa.Producer, b *fakeBank, rec samsa.Record) error {
		return charge(ctx, b, string(rec.Key))
	}))
}

// ignoring returns a charge that treats one error as a success.
func ignoring(ignored error) func(context.Context, *fakeBank, string) error {
	return func(ctx context.Context, b *fakeBank, ride string) error {
		if err := b.request(ctx, ride, once); !errors.Is(err, ignored) {
			return err
		}
		return nil
	}
}

func chargeThreeTimesAtMost(ctx context.Context, b *fakeBank, ride string) error {
	for attempt := 0; attempt < 3 && b.request(ctx, ride, once) != nil; attempt++ {
	}
	return nil
}

// chargeInBackground retries for good, in a goroutine whose parent has exited, and without the instance's context.
func chargeInBackground(_ context.Context, b *fakeBank, ride string) error {
	go func() {
		go func() {
			for b.request(context.Background(), ride, once) != nil {
				time.Sleep(time.Second)
			}
		}()
	}()
	return nil
}

func chargeWithoutOrder(ctx context.Context, b *fakeBank, ride string) error {
	go b.request(ctx, ride, func(int) int { return 0 })
	time.Sleep(time.Second)
	return b.request(ctx, ride, once)
}

func chargeWithin(timeout time.Duration, change func(int) int) func(context.Context, *fakeBank, string) error {
	return func(ctx context.Context, b *fakeBank, ride string) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return b.request(ctx, ride, change)
	}
}

func chargeAgainAfter30s(ctx context.Context, b *fakeBank, ride string) error {
	defer time.AfterFunc(30*time.Second, func() { b.charge(ride) }).Stop()
	return b.request(ctx, ride, again)
}

func chargeUnderMutex(ctx context.Context, b *fakeBank, ride string) error {
	var mu sync.Mutex
	var workers errgroup.Group
	for range 2 {
		workers.Go(func() error {
			mu.Lock()
			defer mu.Unlock()
			return b.request(ctx, ride, once)
		})
	}
	return workers.Wait()
}

func chargeOverHTTP(checksStatus bool) func(context.Context, *fakeBank, string) error {
	return func(_ context.Context, b *fakeBank, ride string) error {
		client := http.Client{Transport: samsatest.RoundTripper(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			b.request(r.Context(), r.FormValue("ride"), once)
		}))}
		resp, err := client.PostForm("https://bank.example/charges", url.Values{"ride": {ride}})
		if err == nil && checksStatus && resp.StatusCode != http.StatusOK {
			return errors.New(resp.Status)
		}
		return err
	}
}

var failingRequests = map[string]failingExploration{
	"ignored_refusal":   {only(samsatest.LostResponse), chargeScenario(ignoring(syscall.ECONNREFUSED)), `fails if the service is refused while requesting "charge"`},
	"ignored_timeout":   {only(samsatest.LostResponse), chargeScenario(ignoring(context.DeadlineExceeded)), `fails if the service times out without effect while requesting "charge"`},
	"repeated_request":  {only(samsatest.LostResponse), chargeScenario(chargeWithin(time.Second, again)), `fails if the service gets no response after requesting "charge"`},
	"exhausted_retries": {only(samsatest.LostResponse), chargeScenario(chargeThreeTimesAtMost), `fails if the service is refused up to 6 times in a row`},
	"ignored_status":    {only(samsatest.LostResponse), chargeScenario(chargeOverHTTP(false)), `fails if the service is refused while requesting "POST bank.example/charges"`},
	"overtaken_request": {only(samsatest.Lag), chargeScenario(chargeWithoutOrder), `fails if the service is slow in requesting "charge"`},
	"expired_lease":     {only(samsatest.Lag), chargeScenario(chargeAgainAfter30s), `fails if the service takes a minute in requesting "charge"`},
	"late_response":     {only(samsatest.Lag), chargeScenario(chargeWithin(time.Second, again)), `fails if the service gets a late response after requesting "charge"`},
	"hanging_request":   {only(samsatest.Crash), chargeScenario(chargeInBackground), `fails if the service crashes before requesting "charge"`},
	"unawaited_request": {only(samsatest.Shutdown), chargeScenario(chargeInBackground), `is stopped cleanly while`},
	"contended_mutex":   {scenario: chargeScenario(chargeUnderMutex), headline: "do not hold that mutex during a request"},
	"no_timeout":        {samsatest.Exploration{Hangs: true, Skip: only(samsatest.Lag).Skip}, chargeScenario(ignoring(nil)), "give the request a timeout"},
	"bad_parallel":      {Exploration: samsatest.Exploration{Parallel: -1}, headline: "Parallel is -1"},
}

func TestRequestsRaiseNoFalseAlarm(t *testing.T) {
	sample.Heavy(t)
	t.Run("fake", func(t *testing.T) { samsatest.Explore(t, chargeScenario(ignoring(nil))) })
	t.Run("HTTP", func(t *testing.T) { samsatest.Explore(t, chargeScenario(chargeOverHTTP(true))) })
	t.Run("own retries", func(t *testing.T) {
		only(samsatest.LostResponse, samsatest.Lag).Run(t, chargeScenario(chargeInBackground))
	})
	t.Run("exit at a timeout", func(t *testing.T) {
		only(samsatest.Crash).Run(t, chargeScenario(chargeWithin(time.Second, once)))
	})
	t.Run("long waits", func(t *testing.T) {
		e := only(samsatest.Lag)
		e.Hangs, e.Lag = true, 3*time.Minute
		e.Run(t, chargeScenario(chargeWithin(4*time.Minute, once)))
	})
	t.Run("endless retries", func(t *testing.T) {
		only(samsatest.Crash).Run(t, chargeScenario(func(_ context.Context, b *fakeBank, ride string) error {
			for b.request(context.Background(), ride, once) != nil {
			}
			return nil
		}))
	})
}

func TestExploreInRealTimeAllowsAContendedMutex(t *testing.T) {
	sample.SkipInPlainRun(t) // its runs are parallel
	e := only(samsatest.LostResponse)
	e.RealTime, e.Cluster.Timeout = true, 10*time.Minute
	e.Run(t, chargeScenario(chargeUnderMutex))
}

func deployFunc(t *testing.T, c *samsatest.Cluster, run samsatest.ServiceFunc) *samsatest.Deployment {
	return c.Deploy(t, func(*samsa.Client) (samsatest.Service, error) { return run, nil })
}

func TestOnlyTheRequestsOfInstancesGetFaults(t *testing.T) {
	failures := 0
	only(samsatest.LostResponse).Run(t, func(t *testing.T, c *samsatest.Cluster) {
		bank := newFakeBank()
		deployFunc(t, c, func(context.Context) error { return nil }).Call(t, func(samsatest.Service) error {
			err := samsatest.Request(t.Context(), "outer", func() error {
				require.NoError(t, bank.request(t.Context(), "nested", once))
				return nil
			})
			if err != nil {
				failures++
			}
			return err
		})
		began := time.Now()
		require.NoError(t, bank.request(t.Context(), "own", once))
		require.Zero(t, time.Since(began))
	})
	require.Equal(t, 3+6, failures)
}

func TestRequestsOfACrashedInstanceHaveNoEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, bank := samsatest.Setup(t), newFakeBank()
		d := deployFunc(t, c, func(ctx context.Context) error {
			time.AfterFunc(time.Second, func() { bank.request(context.WithoutCancel(ctx), "timer", again) })
			<-ctx.Done()
			return bank.request(context.Background(), "flush", again)
		})
		d.Crash()
		time.Sleep(time.Minute)
		d.Scale(t, 0)
		require.Equal(t, map[string]int{"timer": 1, "flush": 1}, bank.charges, "only those of the second instance")
	})
}

func TestRoundTripperBehavesLikeAServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux := http.NewServeMux()
		mux.HandleFunc("POST bank.example/echo/{id}", func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Id", r.PathValue("id"))
			w.WriteHeader(http.StatusCreated)
			io.Copy(w, r.Body)
		})
		mux.HandleFunc("/hang", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		mux.HandleFunc("/panic", func(http.ResponseWriter, *http.Request) { panic("out of money") })
		client := http.Client{Transport: samsatest.RoundTripper(mux), Timeout: time.Second}

		resp, err := client.Post("https://bank.example/echo/17", "text/plain", strings.NewReader("tea"))
		require.NoError(t, err)
		body, _ := io.ReadAll(resp.Body)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, []any{http.StatusCreated, "17", "tea"}, []any{resp.StatusCode, resp.Header.Get("Id"), string(body)})
		_, err = client.Get("https://bank.example/hang")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		_, err = client.Get("https://bank.example/panic")
		require.ErrorContains(t, err, "out of money")
	})
}

func TestExploreReachesItsFaultsDespiteVaryingNames(t *testing.T) {
	sample.Heavy(t)
	crashes := make(map[string]int)
	for kind, name := range map[string]func(*testing.T) string{
		"constant": func(*testing.T) string { return "prices" },
		"random":   func(*testing.T) string { return "prices-" + rand.Text() },
		"test":     func(t *testing.T) string { return regexp.MustCompile(`\W`).ReplaceAllString(t.Name(), "_") },
	} {
		t.Run(kind, func(t *testing.T) {
			only(samsatest.Crash).Run(t, func(t *testing.T, c *samsatest.Cluster) {
				topic := name(t)
				require.NoError(t, c.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: topic}))
				var starts atomic.Int64
				c.Deploy(t, func(client *samsa.Client) (samsatest.Service, error) {
					starts.Add(1)
					consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: name(t), Topics: []string{topic}})
					return samsatest.ServiceFunc(func(ctx context.Context) error {
						return pollAndCharge(func(*fakeBank, string) {})(ctx, client, consumer, nil)
					}), err
				})
				c.Seed(t, topic, samsatest.Record{Key: "tea"})
				c.WaitIdle(t)
				crashes[kind] += int(starts.Load()) - 1
			})
		})
	}
	require.Equal(t, map[string]int{"constant": 4, "random": 4, "test": 4}, crashes)
}
