package diskadmission

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/internal/local"
)

// Package node tests each limit on a single broker. These tests are about full followers.

const (
	keptFree     = 16 << 10
	handlerSpace = 64 << 10
)

// A fakeBroker has a given free space, and a full follower.
type fakeBroker struct{ free int64 }

func (b *fakeBroker) Claim(n int, leave int64) error {
	return b.Require(keptFree + handlerSpace + leave + int64(n))
}

func (b *fakeBroker) Require(free int64) error {
	if b.free < free {
		return log.ErrFull
	}
	return nil
}

func (b *fakeBroker) Surplus() int64                       { return b.free - keptFree }
func (b *fakeBroker) Usable() (int64, error)               { return b.free - keptFree - handlerSpace, nil }
func (*fakeBroker) NeedsFullFollower() bool                { return true }
func (*fakeBroker) IsCompacted() bool                      { return false }
func (*fakeBroker) UndeletedBytes(func(string) bool) int64 { return handlerSpace }

func TestLeaderAppliesTheLimitsOfAFullFollower(t *testing.T) {
	const freeWhenFilled = 1 << 20
	var builder log.Builder
	builder.Append(0, nil, []byte("value"), nil)
	batch := builder.Build()

	broker := new(fakeBroker)
	gate := Gate{Space: broker, KeptFree: keptFree, HandlerSpace: handlerSpace}
	claim := func(topic string, free int64) error {
		broker.free = free
		_, err := gate.Claim(&Request{Topic: topic, Batch: batch}, broker)
		return err
	}
	require.ErrorIs(t, claim("jobs", freeWhenFilled), local.ErrFollowerFull)

	wait := topics.WaitTopic("mail", "jobs")
	limit := int64(freeWhenFilled - handlerSpace/8 + len(batch))
	require.NoError(t, claim(wait, freeWhenFilled))
	require.NoError(t, claim(wait, limit))
	require.ErrorIs(t, claim(wait, limit-1), local.ErrFollowerFull)

	require.NoError(t, claim(topics.JobTableTopic("jobs"), limit-1), "a scheduler must go on to free space")
}
