package quorum

import (
	"errors"

	"github.com/cespare/xxhash/v2"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// A leader announces a snapshot with a MsgSnap that holds only its metadata. The receiver downloads
// the snapshot in chunks, and only then passes the message to raft.

// A snapshotChunkRequest asks for the chunk of a snapshot's payload that starts at Offset.
type snapshotChunkRequest struct {
	Cluster     partition.UUID
	Index, Term uint64
	From        uint64 // the requester's raft ID
	Offset      int64
}

// A snapshotChunkResponse holds one chunk of a snapshot's payload.
type snapshotChunkResponse struct {
	totalSize int64  // size of the whole payload, or 0 if the snapshot is not available
	checksum  uint64 // xxhash of the whole payload
	data      []byte
}

func layOutChunkResponse(m *snapshotChunkResponse, c *wire.Codec) {
	c.Int64(&m.totalSize)
	c.Check(m.totalSize >= 0 && m.totalSize <= maxSnapshotBytes+1<<16, "snapshot size")
	c.Int64(&m.checksum)
	c.Blob(&m.data, maxChunkBytes)
}

func encodeChunkResponse(m snapshotChunkResponse) []byte {
	return encodeMessage(kindSnapshotChunkResponse, m, layOutChunkResponse)
}

func decodeChunkResponse(body []byte) (snapshotChunkResponse, error) {
	return decodeMessage(body, layOutChunkResponse)
}

// A snapshotDownloadFailure notifies the leader that an announced snapshot could not be downloaded.
type snapshotDownloadFailure struct {
	Cluster  partition.UUID
	To, From uint64
}

// failSnapshotTransfer notifies raft that the snapshot transfer to a member has failed, if one is
// in progress.
func (e *Engine) failSnapshotTransfer(to uint64) {
	if _, inProgress := e.snapshotTransferIdleTicks[to]; inProgress && e.raftRunning() {
		delete(e.snapshotTransferIdleTicks, to)
		// Success is never reported, because raft infers it from the receiver's next append
		// response.
		e.callRaft(func(n *raft.RawNode) { n.ReportSnapshot(to, raft.SnapshotFailure) })
	}
}

// tickSnapshotTransfers fails the transfers that have made no progress for two election timeouts,
// because the receiver has died or its response was lost.
func (e *Engine) tickSnapshotTransfers() {
	for to, ticks := range e.snapshotTransferIdleTicks {
		if ticks >= 2*e.cfg.ElectionTicks {
			e.failSnapshotTransfer(to)
		} else {
			e.snapshotTransferIdleTicks[to]++
		}
	}
}

// handleSnapshotChunkRequest returns the requested chunk of a snapshot.
func (e *Engine) handleSnapshotChunkRequest(body []byte) ([]byte, error) {
	c, err := decodeFixedSizeMessage[snapshotChunkRequest](body)
	if err != nil {
		return nil, err
	}
	if e.err != nil || c.Cluster != e.status.Cluster || !e.status.hasCluster() {
		return encodeChunkResponse(snapshotChunkResponse{}), e.err
	}
	snap := e.storage.encodedSnap
	total := int64(len(snap.payload))
	if e.storage.snap.entryID != (entryID{c.Index, c.Term}) || c.Offset < 0 || c.Offset > total {
		return encodeChunkResponse(snapshotChunkResponse{}), nil
	}
	if _, inProgress := e.snapshotTransferIdleTicks[c.From]; inProgress {
		e.snapshotTransferIdleTicks[c.From] = 0
	}
	end := min(total, c.Offset+maxChunkBytes)
	return encodeChunkResponse(snapshotChunkResponse{total, snap.checksum, snap.payload[c.Offset:end]}), nil
}

// handleSnapshotFailure processes a member's report that it could not download a snapshot.
func (e *Engine) handleSnapshotFailure(body []byte) ([]byte, error) {
	f, err := decodeFixedSizeMessage[snapshotDownloadFailure](body)
	if err != nil {
		return nil, err
	}
	if f.Cluster != e.status.Cluster || f.To != e.selfRaftID {
		return encodeAck(ackRejected), nil
	}
	e.failSnapshotTransfer(f.From)
	return encodeAck(ackAccepted), e.err
}

// A snapshotDownload is a snapshot that this broker is downloading.
type snapshotDownload struct {
	entryID
	from                Member      // the member that serves the snapshot
	raftSnapshotMessage *pb.Message // the MsgSnap to pass to raft on completion; nil for an observer's download
	data                []byte
}

// startSnapshotDownload starts downloading a snapshot, replacing any other download. If the same
// snapshot is already being downloaded from the same member, that download continues.
func (e *Engine) startSnapshotDownload(d snapshotDownload) {
	if current := e.snapshotDownload; current != nil && current.entryID == d.entryID && current.from == d.from {
		current.raftSnapshotMessage = d.raftSnapshotMessage // keep the latest announcement
		return
	}
	if d.raftSnapshotMessage != nil && e.ticks < e.nextSnapshotRetryTick {
		return // backing off after a failed snapshot; the leader announces it again after a timeout
	}
	e.snapshotDownload = &d
	e.requestNextSnapshotChunk()
}

func (e *Engine) requestNextSnapshotChunk() {
	d := e.snapshotDownload
	c := snapshotChunkRequest{Cluster: e.status.Cluster, Index: d.index, Term: d.term, From: e.selfRaftID, Offset: int64(len(d.data))}
	sent := e.host.Send(Message{
		To: d.from.ID, Addr: d.from.Addr, kind: kindSnapshotChunkRequest,
		snapshotID: d.entryID, snapshotChunkOffset: c.Offset, body: encodeFixedSizeMessage(kindSnapshotChunkRequest, c),
	})
	if !sent {
		e.abortSnapshotDownload()
	}
}

// abortSnapshotDownload abandons the download and notifies the leader that announced the snapshot.
// An observer tries its next source instead.
func (e *Engine) abortSnapshotDownload() {
	d := e.snapshotDownload
	e.snapshotDownload = nil
	if d.raftSnapshotMessage != nil {
		f := snapshotDownloadFailure{Cluster: e.status.Cluster, To: d.raftSnapshotMessage.GetFrom(), From: e.selfRaftID}
		e.host.Send(Message{To: d.from.ID, Addr: d.from.Addr, kind: kindSnapshotFailure, body: encodeFixedSizeMessage(kindSnapshotFailure, f)})
		return
	}
	e.tryNextFetchSource()
}

// handleSnapshotChunkResponse adds a chunk to the download, and then requests the next chunk or
// completes the download.
func (e *Engine) handleSnapshotChunkResponse(m Message, response []byte, err error) {
	d := e.snapshotDownload
	if d == nil || d.entryID != m.snapshotID || d.from.ID != m.To || int64(len(d.data)) != m.snapshotChunkOffset {
		return // the response belongs to an earlier download
	}
	chunk, err := decodeResponse(kindSnapshotChunkResponse, response, err, decodeChunkResponse)
	if err != nil || chunk.totalSize <= int64(len(d.data)) || len(chunk.data) == 0 {
		e.abortSnapshotDownload()
		return
	}
	d.data = append(d.data, chunk.data...)
	if int64(len(d.data)) < chunk.totalSize {
		e.requestNextSnapshotChunk()
		return
	}
	snap, err := decodeSnapshot(d.data)
	if xxhash.Sum64(d.data) != chunk.checksum || err != nil || snap.entryID != d.entryID || snap.cluster != e.status.Cluster {
		e.cfg.Logger.Warn("metadata snapshot arrived incomplete, fetched again", "from", d.from.ID, "index", d.index, "error", err)
		e.abortSnapshotDownload()
		return
	}
	if d.raftSnapshotMessage == nil {
		e.snapshotDownload = nil
		e.restoreStateMachine(snap, e.host.Restore)
		e.status.Applied = log.Offset(e.stateMachineIndex)
		if e.observer != nil {
			e.sendFetch()
		}
		return
	}
	if err := e.storage.stageSnapshot(snap); err != nil {
		if e.storage.err != nil {
			e.recordFatalError(e.storage.err)
			return
		}
		e.nextSnapshotRetryTick = e.ticks + snapshotRetryTicks
		e.cfg.Logger.Warn("metadata snapshot refused by the disk, fetched again", "from", d.from.ID, "index", d.index, "error", err)
		e.abortSnapshotDownload()
		return
	}
	e.snapshotDownload = nil
	d.raftSnapshotMessage.Snapshot = snap.metadata() // use the membership stored in the snapshot itself
	e.downloadedSnapshot = snap
	e.stepRaft(d.raftSnapshotMessage)
}

// errSnapshotNotDownloaded means that raft wants to restore a snapshot that the engine did not give
// it.
var errSnapshotNotDownloaded = errors.New("the metadata snapshot has not arrived")

// takeDownloadedSnapshot returns the downloaded snapshot if raft has decided to restore it. If raft
// restores none, it discards any downloaded snapshot and returns nil.
func (e *Engine) takeDownloadedSnapshot(announced *pb.Snapshot) (*snapshot, error) {
	snap, meta := e.downloadedSnapshot, announced.GetMetadata()
	e.downloadedSnapshot = snapshot{}
	if meta.GetIndex() == 0 {
		_ = e.storage.removeStagedSnapshot() // a leftover file is removed at the next start
		return nil, e.storage.err
	}
	if snap.entryID != (entryID{meta.GetIndex(), meta.GetTerm()}) {
		return nil, errSnapshotNotDownloaded
	}
	return &snap, nil
}
