package service

import (
	"context"
	"fmt"
	"net/http"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/internal/statetest"
)

var (
	singleInbox = inbox.With(samsa.TopicConfig{Partitions: 1})
	lastValues  = JSONState[string]("last")
)

func keepValue(_ context.Context, value string, last *string) error {
	*last = value
	return nil
}

// nearLimit returns the messages of the problems of that kind, once all heartbeats have been sent.
func (f *appFixture) nearLimit() (messages []string) {
	time.Sleep(10 * time.Second)
	for _, p := range health.Check(f.t.Context(), health.Config{Client: f.Client()}).Problems {
		if p.Kind == health.NearLimit {
			messages = append(messages, p.Message)
		}
	}
	return messages
}

func TestServiceLimitsFollowTheAvailableMemory(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(512 << 20))
	statetest.WithAndWithoutIndex(t, func(t *testing.T, dir string) {
		f := openFixture(t, Config{Client: samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Dir: dir}).Client()})
		HandleState(f.App, "keep", singleInbox, lastValues, keepValue)
		defer f.goRun()()
		require.NoError(t, singleInbox.Send(t.Context(), f.App, "a", ID("a")))
		require.Empty(t, f.nearLimit())
		f.requireGet("metrics", http.StatusOK, `samsa_service_limit_max{limit="job_ids"} 1048576`)
		f.requireGet("metrics", http.StatusOK, `samsa_service_limit_used{limit="state_keys"} 1`+"\n")
		if dir == "" { // with the index, keys take memory only in a table
			f.requireGet("metrics", http.StatusOK, `samsa_service_limit_max{limit="state_keys"} 1000000000000000`)
			_, err := lastValues.Table(t.Context(), f.App)
			require.NoError(t, err)
			require.Empty(t, f.nearLimit())
		}
		f.requireGet("metrics", http.StatusOK, `samsa_service_limit_max{limit="state_keys"} 2097152`)
	})
}

func TestHandlerWaitsForSpaceForItsJob(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{Client: samsatest.Setup(t).Client(), MaxJobIDs: 9, Env: []string{"SAMSA_MAX_JOB_IDS=2"}})
		Handle(f.App, "remind", singleInbox, func(ctx context.Context, id string) error {
			return outbox.Send(ctx, f.App, id, ID(id), After(time.Minute))
		}, func(c *handle.Config) { c.Attempts = 1 })
		defer f.goRun()()
		for _, id := range []string{"a", "b", "c"} {
			require.NoError(t, singleInbox.Send(t.Context(), f.App, id))
			time.Sleep(time.Minute)
		}
		require.Len(t, f.nearLimit(), 1)
		require.ErrorIs(t, outbox.Send(t.Context(), f.App, "d", ID("d")), samsa.ErrLimitExceeded)
		require.Equal(t, []string{"a", "b"}, f.values(outbox))
		time.Sleep(70 * time.Minute)
		require.Equal(t, []string{"a", "b", "c"}, f.values(outbox))
	})
}

// One of the two Apps has no partition, and could inherit the state all the same.
func TestNewKeysWaitForTheSmallestInstance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		start := func(maxKeys int) (*appFixture, func() error) {
			f := openFixture(t, Config{Client: c.Client(), MaxStateKeys: maxKeys})
			HandleState(f.App, "keep", singleInbox, lastValues, keepValue)
			stop := f.goRun()
			time.Sleep(10 * time.Second)
			return f, stop
		}
		large, stopLarge := start(100)
		defer stopLarge()
		_, stopSmall := start(5)
		for n := range 7 {
			require.NoError(t, singleInbox.Send(t.Context(), large.App, fmt.Sprint(n)))
			require.Equal(t, n >= 3, len(large.nearLimit()) == 1, n)
		}
		require.Contains(t, large.nearLimit()[0], "counts 5 keys")
		require.NoError(t, stopSmall())
		time.Sleep(3 * time.Minute)
		require.Empty(t, large.nearLimit())
		large.requireGet("metrics", http.StatusOK, `samsa_service_limit_used{limit="state_keys"} 7`+"\n")
	})
}

func TestTableOfAStateCountsByItsSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{MaxStateKeys: 100})
		HandleState(f.App, "keep", singleInbox, lastValues, keepValue)
		defer f.goRun()()
		_, err := lastValues.Table(t.Context(), f.App)
		require.NoError(t, err)
		large := strings.Repeat("x", 3200)
		for _, key := range []string{large, "small"} {
			require.NoError(t, singleInbox.Send(t.Context(), f.App, key))
			time.Sleep(10 * time.Second)
			_, ok, err := lastValues.Get(t.Context(), f.App, key)
			require.NoError(t, err)
			require.Equal(t, key == large, ok)
		}
		require.Contains(t, f.nearLimit()[0], "counts 104 keys")
		require.Contains(t, f.logged(), "MaxStateKeys")
	})
}
