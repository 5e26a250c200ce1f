package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/transport"
)

func TestRequestKindConstantsMatchProtocolPackage(t *testing.T) {
	for kind, method := range map[transport.Kind]protocol.Descriptor{
		KindMetadata:       protocol.Metadata.Descriptor,
		KindCreateTopic:    protocol.CreateTopic.Descriptor,
		KindProduce:        protocol.Produce.Descriptor,
		KindRead:           protocol.Read.Descriptor,
		KindInfo:           protocol.PartitionInfo.Descriptor,
		KindGroupHeartbeat: protocol.GroupHeartbeat.Descriptor,
		KindCommit:         protocol.Commit.Descriptor,
		KindFetchOffsets:   protocol.FetchOffsets.Descriptor,
		KindDescribeGroup:  protocol.DescribeGroup.Descriptor,
		KindFindTime:       protocol.FindTime.Descriptor,
		KindDeleteBefore:   protocol.DeleteBefore.Descriptor,
		KindDeleteTopic:    protocol.DeleteTopic.Descriptor,
		KindAddPartitions:  protocol.AddPartitions.Descriptor,
		KindAlterTopic:     protocol.AlterTopic.Descriptor,
		KindReassign:       protocol.Reassign.Descriptor,
		KindTransfer:       protocol.TransferLeader.Descriptor,
		KindElect:          protocol.ElectUnclean.Descriptor,
		KindVoter:          protocol.ChangeVoters.Descriptor,
		KindListGroups:     protocol.ListGroups.Descriptor,
		KindSync:           protocol.SyncMetadata.Descriptor,
		KindPing:           protocol.Ping.Descriptor,
		KindReadSession:    protocol.ReadSession.Descriptor,
		KindCreateHashed:   protocol.CreateTopicWithKeyHash.Descriptor,
		KindRemoveBroker:   protocol.RemoveBroker.Descriptor,
		KindCreateExtended: protocol.CreateTopicExtended.Descriptor,
		KindAlterExtended:  protocol.AlterTopicExtended.Descriptor,
	} {
		require.Equal(t, kind, method.Kind, method.Name)
	}
}
