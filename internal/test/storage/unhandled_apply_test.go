package storage

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/transport"
)

// An applyFixture makes automatic changes to the topic "invoices" through a broker whose requests a test can intercept.
type applyFixture struct {
	*testing.T
	transport.Transport
	local, remote *samsa.Client
	logged        strings.Builder // by remote
	intercept     func(transport.Kind) error
}

func runApply(t *testing.T, stored samsa.TopicConfig, intercept func(*applyFixture, transport.Kind) error, test func(*applyFixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &applyFixture{T: t, Transport: transport.NewNetwork()}
		f.intercept = func(kind transport.Kind) error { return intercept(f, kind) }
		broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Addr: "broker", Transport: f, Logger: quiet})
		require.NoError(t, err)
		defer broker.Close()
		f.local = broker.Client()
		stored.Name = "invoices"
		require.NoError(t, f.local.CreateTopic(t.Context(), stored))
		logger := slog.New(slog.NewTextHandler(&f.logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
		f.remote, err = samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"broker"}, Transport: f.Transport, Logger: logger})
		require.NoError(t, err)
		defer f.remote.Close()
		test(f)
	})
}

func (f *applyFixture) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	return f.Transport.Join(addr, func(ctx context.Context, from transport.Addr, req transport.Frame) (transport.Frame, error) {
		if err := f.intercept(req.Kind); err != nil {
			return transport.Frame{}, err
		}
		return handler(ctx, from, req)
	})
}

func (f *applyFixture) topic() partition.Topic {
	topic, err := unexported.Router(f.remote).Find(f.Context(), "invoices")
	require.NoError(f, err)
	return topic
}

func (f *applyFixture) apply(change samsa.TopicConfig) (changed bool, _ error) {
	change.Name = "invoices"
	return unexported.Router(f.remote).TopicAdmin().Apply(f.Context(), f.topic(), change, topics.PlanRaises)
}

func (f *applyFixture) requirePostponed(change samsa.TopicConfig, reason string) {
	changed, err := f.apply(change)
	require.ErrorAs(f, err, new(*cluster.PostponedError))
	require.ErrorContains(f, err, reason)
	require.False(f, changed)
	require.True(f, f.topic().Config.HasDefaultRetention())
}

func withoutCountHeld(_ *applyFixture, kind transport.Kind) error {
	if kind == protocol.CountHeld.Kind {
		return transport.ErrUnknownKind
	}
	return nil
}

func TestApplyPostponesOnlyALimitThatAnEarlierReleaseCannotCheck(t *testing.T) {
	runApply(t, samsa.TopicConfig{}, withoutCountHeld, func(f *applyFixture) {
		f.requirePostponed(samsa.TopicConfig{Retention: 14 * day}, "broker 1 runs an earlier release")
		changed, err := f.apply(samsa.TopicConfig{Retention: -1})
		require.NoError(f, err)
		require.True(f, changed)
	})
}

func TestApplyNeedsNoCountForASupportingTopic(t *testing.T) {
	runApply(t, samsa.TopicConfig{}, withoutCountHeld, func(f *applyFixture) {
		supporting := f.topic()
		supporting.Config.Name = topics.ControlTopic("mail")
		supporting.Config = topics.Sign(supporting.Config)
		held, err := unexported.Router(f.remote).TopicAdmin().CountHeld(f.Context(), supporting, partition.Limits{Retention: time.Hour})
		require.NoError(f, err)
		require.Zero(f, held)
	})
}

func TestApplyPostponesALimitIfTheTopicHasJustReturnedToItsDefault(t *testing.T) {
	reset := func(f *applyFixture, kind transport.Kind) error {
		if kind != protocol.ReplaceTopicConfig.Kind {
			return nil
		}
		return f.local.AlterTopic(f.Context(), samsa.TopicConfig{Name: "invoices", Retention: samsa.UseDefault})
	}
	runApply(t, samsa.TopicConfig{Retention: day}, reset, func(f *applyFixture) {
		f.requirePostponed(samsa.TopicConfig{Retention: 14 * day}, "has just returned to its default")
	})
}

func TestApplyReportsAndWarnsOnlyOfAChangeThatItHasMade(t *testing.T) {
	ineffective := samsa.TopicConfig{TombstoneRetention: week}
	refuse := func(_ *applyFixture, kind transport.Kind) error {
		if kind == protocol.ReplaceTopicConfig.Kind {
			return transport.ErrUnknownKind
		}
		return nil
	}
	runApply(t, samsa.TopicConfig{}, refuse, func(f *applyFixture) {
		changed, err := f.apply(ineffective)
		require.Error(f, err)
		require.False(f, changed)
		require.Empty(f, f.logged.String())
	})
	runApply(t, samsa.TopicConfig{}, withoutCountHeld, func(f *applyFixture) {
		for _, want := range []bool{true, false} {
			f.logged.Reset()
			changed, err := f.apply(ineffective)
			require.NoError(f, err)
			require.Equal(f, want, changed)
			require.Equal(f, want, strings.Contains(f.logged.String(), "TombstoneRetention"))
		}
	})
}

func TestEnsureTopicDoesNotAdviseAlterTopicForAPostponedLimit(t *testing.T) {
	runApply(t, samsa.TopicConfig{CompactAndDelete: true}, withoutCountHeld, func(f *applyFixture) {
		require.NoError(f, f.remote.EnsureTopic(f.Context(), samsa.TopicConfig{Name: "invoices", Retention: 14 * day, TombstoneRetention: week}))
		require.Equal(f, 2, strings.Count(f.logged.String(), "topic setting postponed"))
		require.NotContains(f, f.logged.String(), "AlterTopic")
	})
}
