package groups

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

const day = 24 * time.Hour

// A leftoverService is an application with handlers. Its broker is nil if it uses a cluster.
type leftoverService struct {
	*samsa.Client
	t      *testing.T
	cfg    samsa.Config
	broker *samsa.Broker
	stats  *handle.Stats
}

func withService(t *testing.T, cfg samsa.Config, do func(*testing.T, *leftoverService)) {
	synctest.Test(t, func(t *testing.T) {
		if cfg.Dir = "data"; cfg.FS == nil {
			cfg.FS = log.NewMemFS()
		}
		s := &leftoverService{t: t, cfg: cfg}
		s.open()
		t.Cleanup(func() { require.NoError(t, s.broker.Close()) })
		do(t, s)
	})
}

func (s *leftoverService) open() {
	broker, err := samsa.Open(s.t.Context(), s.cfg)
	require.NoError(s.t, err)
	s.broker, s.Client, s.stats = broker, broker.Client(), new(handle.Stats)
	require.NoError(s.t, broker.Ready(s.t.Context()))
}

func (s *leftoverService) restartAfter(stop time.Duration) {
	require.NoError(s.t, s.broker.Close())
	time.Sleep(stop)
	s.open()
}

// schedule creates a topic if necessary, and sends a record that is due after the delay.
func (s *leftoverService) schedule(topic, value string, delay time.Duration) {
	require.NoError(s.t, s.EnsureTopic(s.t.Context(), samsa.TopicConfig{Name: topic}))
	p, err := s.NewProducer(samsa.ProducerConfig{})
	require.NoError(s.t, err)
	defer p.Close()
	_, err = p.Send(s.t.Context(), samsa.Record{Topic: topic, Key: []byte("k"), Value: []byte(value), Headers: []samsa.Header{samsa.NotBefore(time.Now().Add(delay))}})
	require.NoError(s.t, err)
}

// startHandler runs a handler that makes a dead letter of each record with the value "bad".
func (s *leftoverService) startHandler(group, topic string) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	done := make(chan error, 1)
	go func() {
		done <- handle.Run(ctx, s.Client, handle.Config{Group: group, Topics: []string{topic}, Stats: s.stats}, func(_ context.Context, rec samsa.Record) error {
			if string(rec.Value) == "bad" {
				return handle.Permanent(errors.New("bad record"))
			}
			return nil
		})
	}()
	return func() { cancel(); require.NoError(s.t, <-done) }
}

// useGroup runs a group until it has a wait topic, and has finished a job from it.
func (s *leftoverService) useGroup(group, topic string) {
	s.schedule(topic, "ok", 5*time.Second)
	defer s.startHandler(group, topic)()
	time.Sleep(8 * time.Second)
}

func (s *leftoverService) deleteGroup(name string) {
	require.NoError(s.t, s.Group(name).Delete(s.t.Context()))
}

func (s *leftoverService) commit(group string) {
	require.NoError(s.t, s.Group(group).Reset(s.t.Context(), samsa.StartEarliest, "orders"))
}

func (s *leftoverService) groups() []string {
	names, err := s.Groups(s.t.Context())
	require.NoError(s.t, err)
	return names
}

func (s *leftoverService) letters(group string) (all []handle.Letter) {
	for l, err := range handle.Letters(s.t.Context(), s.Client, group) {
		require.NoError(s.t, err)
		all = append(all, l)
	}
	return all
}

func (s *leftoverService) problems() []health.Problem {
	return health.Check(s.t.Context(), health.Config{Client: s.Client}).Problems
}
