package broker

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
)

func authorizeBrokerStatus(_ context.Context, a *authorizer, _ protocol.BrokerStatusRequest) authorizationDecision[protocol.BrokerStatusResponse] {
	a.aclsStale = false // see authorizeMetadata
	code, _ := a.checkPermission(opDescribe, "", "")
	return allowOrReject(code, protocol.BrokerStatusResponse{Code: code})
}

// filterBrokerStatus removes the replicas of the topics that the client may not describe.
func filterBrokerStatus(a *authorizer, _ protocol.BrokerStatusRequest, resp protocol.BrokerStatusResponse, _ [][]byte) (protocol.BrokerStatusResponse, [][]byte) {
	a.aclsStale = false
	codes := make(map[partition.UUID]partition.Code)
	resp.Replicas = slices.DeleteFunc(resp.Replicas, func(r protocol.ReplicaStatus) bool {
		code, ok := codes[r.ID.Topic]
		if !ok {
			code, _ = a.checkPermissionByTopicID(opDescribe, r.ID.Topic)
			codes[r.ID.Topic] = code
		}
		if code == partition.Denied {
			resp.Hidden++
		}
		return code != partition.OK
	})
	return resp, nil
}

func (s *Server) handleBrokerStatus(ctx context.Context, _ protocol.BrokerStatusRequest) protocol.BrokerStatusResponse {
	storage, member := s.cfg.Node.StorageStatus(ctx), s.cfg.Quorum.Status()
	resp := protocol.BrokerStatusResponse{
		Voting:        isVoting(member.Role),
		QuorumProblem: member.Problem, MetadataDamage: cmp.Or(member.Damage, storage.FileDamage), Epoch: s.cfg.Node.Epoch(),
		InMemory: storage.InMemory, FreeBytes: storage.FreeBytes, TotalBytes: storage.TotalBytes, DiskWaitMs: storage.DiskWait.Milliseconds(),
		Replicas: make([]protocol.ReplicaStatus, len(storage.Replicas)),
		UptimeMs: time.Since(s.createdAt).Milliseconds(), Backups: s.cfg.Backups.Statuses(), Limits: s.Limits(),
	}
	resp.Unreachable, resp.Stalled = s.cfg.Node.UnreachableBrokers()
	if problem := s.listedVoterProblem.Load(); problem != nil {
		resp.QuorumProblem = *problem
	}
	for _, learner := range member.Learners {
		resp.Learners = append(resp.Learners, learner.ID)
	}
	if notBefore, notAfter := s.cfg.Network.certificateValidity(); !notAfter.IsZero() {
		resp.NotBefore, resp.NotAfter = notBefore.Unix(), notAfter.Unix()
	}
	for i, r := range storage.Replicas {
		resp.Replicas[i] = protocol.ReplicaStatus(r)
	}
	return resp
}

func authorizeReportBackup(_ context.Context, a *authorizer, _ protocol.BackupReport) authorizationDecision[protocol.BackupResponse] {
	code, _ := a.checkPermission(opManageCluster, "", "")
	return allowOrReject(code, protocol.BackupResponse{Code: code})
}

func (s *Server) handleReportBackup(ctx context.Context, report protocol.BackupReport) protocol.BackupResponse {
	s.cfg.Backups.Report(report)
	if parking := idle.Park(ctx, s.cfg.Node.WhileIdle); parking != nil { // see cluster.BackupWatch
		defer s.cfg.Backups.Hold(report)()
		parking.Wait(ctx, nil)
	}
	return protocol.BackupResponse{Damaged: s.cfg.Node.ReplicasAwaitingPatch()}
}
