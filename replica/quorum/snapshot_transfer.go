package quorum

import (
	"errors"

	"github.com/cespare/xxhash/v2"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport/wire"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// A leader announces a snapshot by index and term, in raft's own message. The
// receiver fetches the state piece by piece, and only then hands raft the message.

// A chunk asks for a piece of a snapshot.
type chunk struct {
	Cluster     partition.UUID
	Index, Term uint64
	From        uint64 // the caller, as raft names it
	At          int64
}

// A piece is a part of a snapshot's payload.
type piece struct {
	total int64  // 0: there is no such snapshot any more
	sum   uint64 // of the whole payload
	data  []byte
}

func encodePiece(p piece) []byte {
	w := envelope(kindPiece)
	w.Int64(p.total)
	w.Int64(int64(p.sum))
	w.Blob(p.data)
	return w.Bytes()
}

func decodePiece(body []byte) (piece, error) {
	r := wire.NewReader(body)
	p := piece{total: r.Int64(), sum: uint64(r.Int64()), data: r.Blob(pieceSize)}
	if err := r.Rest(nil); err != nil || p.total < 0 || p.total > maxSnapshot+1<<16 {
		return piece{}, malformed(err)
	}
	return p, nil
}

// A failure says that an announced snapshot cannot be had.
type failure struct {
	Cluster  partition.UUID
	To, From uint64
}

// lose tells raft, which waits for a snapshot to arrive, that it came to nothing.
func (e *Engine) lose(to uint64) {
	if _, ships := e.shipments[to]; ships && e.works() {
		delete(e.shipments, to)
		// Whether one has arrived is known by the entries that its receiver takes next.
		e.fenced(func(n *raft.RawNode) { n.ReportSnapshot(to, raft.SnapshotFailure) })
	}
}

// watchShipments gives up those of which nothing was heard for as long as an
// election may take: the receiver died, or its answer was lost.
func (e *Engine) watchShipments() {
	for to, ticks := range e.shipments {
		if ticks >= 2*e.cfg.ElectionTicks {
			e.lose(to)
		} else {
			e.shipments[to]++
		}
	}
	if e.unserved++; e.unserved > 4*e.cfg.ElectionTicks {
		e.disk.served = served{}
	}
}

// serveChunk answers a chunk.
func (e *Engine) serveChunk(body []byte) ([]byte, error) {
	c, err := decodeFixed[chunk](body)
	if err != nil {
		return nil, err
	}
	if e.err != nil || c.Cluster != e.status.Cluster || !e.status.formed() {
		return encodePiece(piece{}), e.err
	}
	snap, err := e.disk.serve(mark{c.Index, c.Term})
	if e.fail(err) {
		return nil, err
	}
	total := int64(len(snap.payload))
	if c.At < 0 || c.At > total {
		return encodePiece(piece{}), nil
	}
	e.unserved = 0
	if _, ships := e.shipments[c.From]; ships {
		e.shipments[c.From] = 0
	}
	end := min(total, c.At+pieceSize)
	return encodePiece(piece{total, snap.sum, snap.payload[c.At:end]}), nil
}

// serveFailure takes the word that a snapshot did not arrive.
func (e *Engine) serveFailure(body []byte) ([]byte, error) {
	f, err := decodeFixed[failure](body)
	if err != nil {
		return nil, err
	}
	if f.Cluster != e.status.Cluster || f.To != e.me {
		return encodeReceipt(refused), nil
	}
	e.lose(f.From)
	return encodeReceipt(taken), e.err
}

// A pull is a snapshot on its way to this member.
type pull struct {
	mark
	from Member      // the voter that has it
	msg  *pb.Message // to be handed to raft then; nil: an observer wants it
	data []byte
}

// pull begins to fetch a snapshot, in place of another. One under way goes on.
func (e *Engine) pullSnapshot(p pull) {
	if now := e.pulling; now != nil && now.mark == p.mark && now.from == p.from {
		now.msg = p.msg // the newest of its kind
		return
	}
	if p.msg != nil && e.tickNo < e.notBefore {
		return // there was no room; the leader announces it again when it has heard nothing
	}
	e.pulling = &p
	e.askPiece()
}

func (e *Engine) askPiece() {
	p := e.pulling
	c := chunk{Cluster: e.status.Cluster, Index: p.index, Term: p.term, From: e.me, At: int64(len(p.data))}
	sent := e.host.Send(Message{To: p.from.ID, Addr: p.from.Addr, kind: kindChunk, mark: p.mark, at: c.At, body: encodeFixed(kindChunk, c)})
	if !sent {
		e.dropPull()
	}
}

// dropPull gives a snapshot up, and tells the member that announced it. An observer asks its
// next source instead.
func (e *Engine) dropPull() {
	p := e.pulling
	e.pulling = nil
	if p.msg != nil {
		f := failure{Cluster: e.status.Cluster, To: p.msg.GetFrom(), From: e.me}
		e.host.Send(Message{To: p.from.ID, Addr: p.from.Addr, kind: kindFailure, body: encodeFixed(kindFailure, f)})
		return
	}
	e.nextSource()
}

// gotPiece takes the answer to a chunk.
func (e *Engine) gotPiece(m Message, answer []byte, err error) {
	p := e.pulling
	if p == nil || p.mark != m.mark || p.from.ID != m.To || int64(len(p.data)) != m.at {
		return // of an earlier pull
	}
	got, err := readAnswer(kindPiece, answer, err, decodePiece)
	if err != nil || got.total <= int64(len(p.data)) || len(got.data) == 0 {
		e.dropPull()
		return
	}
	p.data = append(p.data, got.data...)
	if int64(len(p.data)) < got.total {
		e.askPiece()
		return
	}
	snap, err := decodeSnapshot(p.data)
	if xxhash.Sum64(p.data) != got.sum || err != nil || snap.mark != p.mark || snap.cluster != e.status.Cluster {
		e.cfg.Logger.Warn("metadata snapshot arrived incomplete, fetched again", "from", p.from.ID, "index", p.index, "error", err)
		e.dropPull()
		return
	}
	if p.msg == nil {
		e.pulling = nil
		e.reset(snap)
		e.status.Applied = log.Offset(e.shown)
		if e.follow != nil {
			e.fetchNews()
		}
		return
	}
	if err := e.disk.stage(snap); err != nil {
		if e.disk.err != nil {
			e.fail(e.disk.err)
			return
		}
		e.notBefore = e.tickNo + retryTicks
		e.cfg.Logger.Warn("metadata snapshot refused by the disk, fetched again", "from", p.from.ID, "index", p.index, "error", err)
		e.dropPull()
		return
	}
	e.pulling = nil
	p.msg.Snapshot = snap.metadata() // the voters as the snapshot itself has them
	e.arrived = snap
	e.step(p.msg)
}

// errNotArrived: raft goes on from a snapshot that the engine did not give to it.
var errNotArrived = errors.New("the metadata snapshot has not arrived")

// takeArrived returns the snapshot that raft goes on from; nil: it does not, and has no
// use for one that has arrived.
func (e *Engine) takeArrived(announced *pb.Snapshot) (*snapshot, error) {
	snap, meta := e.arrived, announced.GetMetadata()
	e.arrived = snapshot{}
	if meta.GetIndex() == 0 {
		_ = e.disk.unstage() // the next start would
		return nil, e.disk.err
	}
	if snap.mark != (mark{meta.GetIndex(), meta.GetTerm()}) {
		return nil, errNotArrived
	}
	return &snap, nil
}

// malformed is the error for a message that does not parse, or says what cannot be.
func malformed(err error) error {
	if err == nil {
		return errMalformed
	}
	return errors.Join(errMalformed, err)
}

// readAnswer decodes an answer of that kind.
func readAnswer[T any](kind uint8, answer []byte, err error, decode func([]byte) (T, error)) (T, error) {
	var none T
	if err != nil {
		return none, err
	}
	is, body, err := openEnvelope(answer)
	if err != nil {
		return none, err
	}
	if is != kind {
		return none, errMalformed
	}
	return decode(body)
}
