package broker

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/transport"
)

// This file has the handlers that do more than call the node or a coordinator. In particular, they
// enforce the limits that hold whatever a client sends.

// maxReadBytes limits the records in one fetch response, not counting its last batch. This limit
// plus the largest batch is the default message limit of package tcp.
const maxReadBytes = 16 << 20

// handleMetadataSync returns the offset of the latest metadata if this broker is the controller.
func (s *Server) handleMetadataSync(ctx context.Context, _ protocol.SyncRequest) partition.ChangeResponse {
	if !s.cfg.Removals.Wait(ctx) || !s.metadataView.confirmMetadataIsCurrent(ctx) {
		return partition.ChangeResponse{Code: partition.NotController}
	}
	offset, _ := s.metadataView.Changed()
	return partition.ChangeResponse{Offset: offset, Cluster: s.metadataView.Cluster()}
}

func (s *Server) handlePing(_ context.Context, req protocol.PingRequest) protocol.PingResponse {
	s.cfg.Node.ProbeBroker(req.Suspect)
	return protocol.PingResponse{Listening: s.router.HasOpenListener()}
}

func (s *Server) handleProduce(ctx context.Context, req partition.ProduceRequest, batches [][]byte) (partition.ProduceResponse, [][]byte) {
	if len(batches) != 1 {
		return partition.ProduceResponse{Code: partition.Malformed}, nil
	}
	return s.cfg.Node.Produce(ctx, req, batches[0]), nil
}

func (s *Server) handleProduceIf(ctx context.Context, req partition.ProduceIfRequest, batches [][]byte) (partition.ProduceIfResponse, [][]byte) {
	if len(batches) != 1 {
		return partition.ProduceIfResponse{Code: partition.Malformed}, nil
	}
	return s.cfg.Node.ProduceIf(ctx, req, batches[0]), nil
}

func (s *Server) handleFetch(ctx context.Context, req partition.ReadRequest, _ [][]byte) (partition.ReadResponse, [][]byte) {
	req.MaxBytes = min(req.MaxBytes, maxReadBytes)
	_, req.Remote = transport.PeerOf(ctx)
	return s.cfg.Node.HandleRead(ctx, req)
}

func (s *Server) handleSessionFetch(ctx context.Context, req partition.SessionRequest, _ [][]byte) (partition.SessionResponse, [][]byte) {
	req.MaxBytes = min(req.MaxBytes, maxReadBytes)
	_, req.Remote = transport.PeerOf(ctx)
	return s.cfg.Node.HandleReadSession(ctx, req)
}

// HoldTopicCreation makes clients retry the creation of their topics until release is called. A topic
// would make an empty cluster look as if it needed no recovery from its backup.
func (s *Server) HoldTopicCreation() (release func()) {
	s.topicCreationHolds.Add(1)
	return func() { s.topicCreationHolds.Add(-1) }
}

// handleCreateTopic passes a request to the controller. Any client may request an internal topic,
// but the configuration that it sends for one is ignored.
func (s *Server) handleCreateTopic(ctx context.Context, req partition.CreateTopicRequest) partition.CreateTopicResponse {
	name := req.Config.Name
	if topics.IsInternal(name) {
		req = partition.CreateTopicRequest{Config: partition.TopicConfig{Name: name}}
	} else if s.topicCreationHolds.Load() > 0 {
		return partition.CreateTopicResponse{Code: partition.NotAttempted, Text: "the cluster is being recovered from its backup"}
	} else if internal, collides := topics.InternalFold(name); collides {
		// Topic names must differ by more than case, so this one would block the internal topic.
		if _, exists := s.metadataView.Topic(name); !exists {
			text := fmt.Sprintf("name %q differs from topic %q by case alone", name, internal)
			return partition.CreateTopicResponse{Code: partition.InvalidTopic, Text: text}
		}
	}
	defer s.cfg.Removals.BeginCreation(name)()
	if !s.cfg.Removals.Wait(ctx) {
		return partition.CreateTopicResponse{Code: partition.NotAttempted}
	}
	return s.cfg.Node.HandleCreateTopic(ctx, req, cluster.NewUUID())
}
