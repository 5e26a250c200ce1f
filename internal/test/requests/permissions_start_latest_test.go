package requests

import (
	"testing"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

func TestStartLatestBeginsAtNewConsumerInATopicThatWasHidden(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		f.seed("rides", "old")
		consumer := f.consumer(f.alice, samsa.ConsumerConfig{Topics: []string{"r*"}, Start: samsa.StartLatest})
		f.seed("rides", "new")
		f.grant(onTopic(samsa.ACLRead, "rides"))
		require.Equal(t, "new", string(f.next(consumer).Value))
	})
}
