package requests

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
)

// failingOutput is the output of a handler that can no longer commit.
type failingOutput struct{ cluster.BufferedOutput }

func (failingOutput) AwaitCommit(context.Context, string) error { return context.Canceled }

type conditionalSend func(ctx context.Context, s *store, recs []samsa.Record) error

func sendIf(ctx context.Context, s *store, recs []samsa.Record) error {
	_, err := s.producer.SendIf(ctx, samsa.PartitionEnd{Topic: events}, recs)
	return err
}

func sendIfUnchanged(ctx context.Context, s *store, recs []samsa.Record) error {
	_, err := s.producer.SendIfUnchanged(ctx, -1, recs)
	return err
}

// storeWithUnknownOutcome stores a record through a call that gets no response.
func (s *store) storeWithUnknownOutcome(send conditionalSend) []samsa.Record {
	ctx, cancel := context.WithTimeout(s.ctx, time.Second)
	defer cancel()
	recs := recordsOf("ann", "paid")
	s.losesResponses.Store(true)
	require.ErrorIs(s, send(ctx, s, recs), samsa.ErrOutcomeUnknown)
	s.losesResponses.Store(false)
	s.requireHistory("ann", "paid")
	return recs
}

func TestRepeatThatFailsBeforeItsAttemptKeepsTheUnknownOutcome(t *testing.T) {
	closers := map[string]func(*store) error{
		"producer": func(s *store) error { return s.producer.Close() },
		"client":   func(s *store) error { return s.client.Close() },
	}
	for method, send := range map[string]conditionalSend{"SendIf": sendIf, "SendIfUnchanged": sendIfUnchanged} {
		for closed, closeIt := range closers {
			t.Run(method+"/"+closed, func(t *testing.T) {
				withStore(t, 1, samsa.TopicConfig{}, func(s *store) {
					recs := s.storeWithUnknownOutcome(send)
					canceled, cancel := context.WithCancel(s.ctx)
					cancel()
					require.ErrorIs(s, send(canceled, s, recs), samsa.ErrOutcomeUnknown)

					require.NoError(s, closeIt(s))
					for range 2 {
						err := send(s.ctx, s, recs)
						require.ErrorIs(s, err, samsa.ErrOutcomeUnknown)
						require.ErrorIs(s, err, samsa.ErrClosed)
					}
					err := send(s.ctx, s, recordsOf("ann", "another"))
					require.ErrorIs(s, err, samsa.ErrClosed)
					require.NotErrorIs(s, err, samsa.ErrOutcomeUnknown)
				})
			})
		}
		t.Run(method+"/deleted topic", func(t *testing.T) {
			withStore(t, 1, samsa.TopicConfig{}, func(s *store) {
				recs := s.storeWithUnknownOutcome(send)
				require.NoError(s, s.client.DeleteTopic(s.ctx, events))
				err := send(s.ctx, s, recs)
				require.ErrorIs(s, err, samsa.ErrUnknownTopic)
				require.NotErrorIs(s, err, samsa.ErrOutcomeUnknown)
			})
		})
	}
}

func TestRepeatInAFailedHandlerKeepsTheUnknownOutcome(t *testing.T) {
	withStore(t, 1, samsa.TopicConfig{Partitions: 3}, func(s *store) {
		recs := s.storeWithUnknownOutcome(sendIfUnchanged)
		ctx := context.WithValue(s.ctx, cluster.BufferedOutputKey{}, failingOutput{})
		err := sendIfUnchanged(ctx, s, recs)
		require.ErrorIs(s, err, context.Canceled)
		require.ErrorIs(s, err, samsa.ErrOutcomeUnknown)
		require.NoError(s, sendIfUnchanged(s.ctx, s, recs))
	})
}
