package broker

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/transport"
)

// laggingMetadata learns of the topic "rides" only when it catches up, which needs isController.
type laggingMetadata struct{ isController, caughtUp bool }

func (m *laggingMetadata) TopicByID(partition.UUID) (partition.Topic, bool) {
	return partition.Topic{Config: partition.TopicConfig{Name: "rides"}}, m.caughtUp
}

func (*laggingMetadata) Topic(string) (partition.Topic, bool) { return partition.Topic{}, false }

func (*laggingMetadata) Controller() partition.BrokerID { return 2 }

func (*laggingMetadata) ACLs() (*acl.Policy, bool) { return nil, true }

func (m *laggingMetadata) confirmMetadataIsCurrent(context.Context) bool {
	m.caughtUp = m.isController
	return m.caughtUp
}

// A topic that is missing from stale metadata may still exist, and then needs protection.
func TestTopicChangeIsNotAllowedOnStaleMetadata(t *testing.T) {
	for isController, want := range map[bool]partition.ChangeResponse{
		false: {Code: partition.NotController, Controller: 2},
		true:  {Code: partition.Denied, Text: "no rights"},
	} {
		a := &authorizer{
			authorize: func(transport.Peer, string, string, string) error { return errors.New("no rights") },
			metadata:  &laggingMetadata{isController: isController},
		}
		require.Equal(t, adminRequestDecision{rejection: want}, a.authorizeTopicChange(t.Context(), opDelete, partition.UUID{1}))
	}
}
