package partition

import (
	"maps"
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
)

const minEncodedHistorySize = 16 + 2*4 + 1

func (r Resize) encode(w *wire.Writer) {
	w.Int64(r.Version)
	w.Uint8(uint8(r.Phase))
	encodeBrokerIDs(w, r.Brokers)
	encodeBrokerIDs(w, r.Drained)
	encodeBrokerIDs(w, r.FormerVoters)
	w.Int64(r.BytesPerSecond)
	w.Int32(int32(r.FormerReplicas))
	w.Bool(r.RaiseReplicas)
}

func decodeResize(r *wire.Reader) Resize {
	return Resize{
		Version: r.Int64(), Phase: ResizePhase(r.Uint8()),
		Brokers: decodeBrokerIDs(r), Drained: decodeBrokerIDs(r), FormerVoters: decodeBrokerIDs(r),
		BytesPerSecond: r.Int64(), FormerReplicas: int(r.Int32()), RaiseReplicas: r.Bool(),
	}
}

func (r Replication) encode(w *wire.Writer) {
	w.Int32(int32(r.Replicas))
	w.Int32(int32(r.MinISR))
}

func decodeReplication(r *wire.Reader) Replication {
	return Replication{Replicas: int(r.Int32()), MinISR: int(r.Int32())}
}

// encodeResizeState writes a resize and the histories of the topics, for a snapshot or an image.
func encodeResizeState(w *wire.Writer, resize Resize, histories map[UUID]ReplicationHistory) {
	resize.encode(w)
	w.Count(len(histories))
	for _, id := range slices.SortedFunc(maps.Keys(histories), compareUUID) {
		w.ID(id)
		histories[id].Wanted.encode(w)
		encodeList(w, histories[id].Former, Replication.encode)
	}
}

// decodeResizeState is the inverse of encodeResizeState.
func (m *Image) decodeResizeState(r *wire.Reader) {
	m.Resize = decodeResize(r)
	for range r.Count(maxListLength, minEncodedHistorySize) {
		if m.Replication == nil {
			m.Replication = make(map[UUID]ReplicationHistory)
		}
		id, h := UUID(r.ID()), ReplicationHistory{Wanted: decodeReplication(r)}
		for range r.Count(MaxReplicas*MaxReplicas, 2*4) {
			h.Former = append(h.Former, decodeReplication(r))
		}
		m.Replication[id] = h
	}
}

// Encode appends m to a message.
func (m *ResizeRequest) Encode(w *wire.Writer) {
	w.Int64(int64(m.Seen))
	encodeBrokerIDs(w, m.Brokers)
	w.Int32(int32(m.Drain))
	w.Bool(m.Cancel)
	w.Int64(m.BytesPerSecond)
	w.Bool(m.RaiseReplicas)
	w.Bool(m.ValidateOnly)
}

// DecodeResizeRequest is the inverse of Encode.
func DecodeResizeRequest(b []byte) (ResizeRequest, error) {
	d := newDecoder(b)
	m := ResizeRequest{
		Seen: d.readOffset(), Brokers: decodeBrokerIDs(&d.Reader), Drain: d.readBrokerID(), Cancel: d.Bool(),
		BytesPerSecond: d.Int64(), RaiseReplicas: d.Bool(), ValidateOnly: d.Bool(),
	}
	return m, d.skipOptionalFields()
}
