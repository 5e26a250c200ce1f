package protocol

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func FuzzBrokerStatusResponse(f *testing.F) {
	full := BrokerStatusResponse{
		Code: partition.Denied, Epoch: 20, Learners: []partition.BrokerID{21}, Voting: true, QuorumProblem: "no vote", InMemory: true, FreeBytes: -1, TotalBytes: 2, DiskWaitMs: 3, NotBefore: 4, NotAfter: 5,
		Replicas: []ReplicaStatus{{}, {ID: partition.ID{Topic: partition.UUID{6}, Partition: 7}, Leads: true, Bytes: 8, Start: 9, HighWatermark: 10, End: 11, Damage: "torn", Transactional: true, Undecided: 1}},
		Hidden:   12, UptimeMs: 13, MetadataDamage: "checksum", Unreachable: []partition.BrokerID{22, 23},
		Backups: []BackupStatus{{}, {BackupReport{Archive: "a", Age: 14, Complete: true, MaxAge: 15, Point: 16, Error: "denied", Forget: true}, 17}},
	}
	head := BrokerStatus.ResponseFrame(full, nil).Head
	got, err := BrokerStatus.DecodeResponse(head)
	require.NoError(f, err)
	require.Equal(f, full, got)

	f.Add(head)
	f.Add(head[:len(head)/2])
	f.Fuzz(func(t *testing.T, head []byte) {
		decoded, err := BrokerStatus.DecodeResponse(head)
		if err != nil {
			return
		}
		again, err := BrokerStatus.DecodeResponse(BrokerStatus.ResponseFrame(decoded, nil).Head)
		require.NoError(t, err)
		require.Equal(t, decoded, again)
	})
}
