package blackbox

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/jobs"
)

func TestJobKeepsItsNameInEveryState(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a fail", "a waiting", "b dead", "c scheduled 1h")
		f.start()
		for value, name := range map[string]string{"fail": "orders/0@0", "waiting": "orders/0@1", "dead": "orders/0@2", "scheduled": "orders/0@3"} {
			require.Equal(f, name, f.job(value).Name)
		}
		f.takeCalls()
		for _, name := range []string{"orders/0@0", "orders/0@2", "orders/0@3"} {
			require.True(f, f.runNow(name))
			settle()
		}
		require.Equal(f, []string{"fail", "dead", "scheduled"}, f.takeCalls())
		require.Equal(f, "orders/0@2#1", f.job("dead").Name)
		f.requireUnknown("orders/0@2#2")
		f.requireUnknown("orders/0@0#1")
		f.requireUnknown("orders/0@3")
		f.requireUnknown("orders/1@0")
		require.True(f, f.runNow("orders/0@2#1"))
		settle()
		for _, name := range []string{"orders/0@1", "orders/0@0", "orders/0@2"} {
			require.True(f, f.cancel(name))
		}
		settle()
		require.Empty(f, f.list(jobs.Query{}))
	})
}

func TestNameFindsAJobThatWasSentBack(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.config.Attempts = 1
		f.send("a other", "a fail")
		f.start()()
		require.True(f, f.runNow("orders/0@1"))
		_, err := jobs.Cancel(f.Context(), f.client, "mail", "orders/0@1")
		require.Error(f, err)
		f.config.Attempts = 2
		f.start()
		require.Equal(f, "orders/0@1", f.job("fail").Name)
		require.True(f, f.cancel("orders/0@1"))
		settle()
		require.Empty(f, f.list(jobs.Query{}))
	})
}

func TestAmbiguousNameChangesNothing(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a dead")
		f.start()()
		require.NoError(f, f.client.DeleteTopic(f.Context(), "orders"))
		require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: "orders"}))
		f.send("a fail")
		f.start()
		_, err := jobs.Cancel(f.Context(), f.client, "mail", "orders/0@0")
		require.ErrorIs(f, err, jobs.ErrInvalid)
		require.ErrorContains(f, err, f.job("dead").Ref)
		require.Len(f, f.list(jobs.Query{}), 2)
	})
}
