package partition

import (
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
)

// Fetch session messages (KIP-227). The broker remembers the partitions that a consumer has
// requested, and returns each of them once, as soon as it has records. An incremental request
// therefore lists only the partitions that were returned since the previous request.
//
//	session ID, epoch   meaning
//	0, NoSession        full fetch without a session, handled like a ReadRequest
//	0, 0                full fetch that opens a session; the next epoch is 1
//	id, n               incremental fetch that lists only the changes
//	id, 0               closes the session; full fetch that opens a new one
//	id, NoSession       closes the session; full fetch without a session
type (
	// SessionRequest fetches committed records from partitions that have the same leader. The
	// broker delays the response until a partition of the session has records or an error, the
	// session's next request arrives, or MaxWaitMs has passed.
	SessionRequest struct {
		Session    int64
		Epoch      int32 // session epoch, which counts the requests of the session
		MaxWaitMs  int32
		MaxBytes   int32
		Partitions []ReadPartition // added to the session, replacing entries with the same ID
		Forgotten  []ID            // removed from the session before Partitions are added

		// Uncommitted is as in [ReadRequest]. It applies to the Partitions of this request.
		Uncommitted bool

		// Fill and Remote are as in [ReadRequest]. They apply to the response to this request.
		Fill, Remote bool

		// ReportEnds requests [SessionResponse.Ends]. Releases up to 0.8.0 ignore it.
		ReportEnds bool
	}

	// SessionResponse lists the partitions that have records or an error, and which thereby leave
	// the session. Data[i] of the frame holds the batches of Partitions[i].
	SessionResponse struct {
		Session    int64 // 0 if there is no session after this response
		Lost       bool  // the session is unknown or a request was missed; Partitions is empty
		Partitions []SessionAnswer

		// Ends has the offsets, taken after the last read, of the partitions with records that the
		// response omits: those that it postpones, which stay in the session, and those in Partitions
		// that have grown meanwhile. It does not repeat unchanged offsets. Only ID, HighWatermark,
		// Undecided and Start are set.
		Ends []SessionAnswer
	}
	// SessionAnswer is the result for one partition of a fetch session.
	SessionAnswer struct {
		ID ID
		ReadAnswer
	}
)

// NoSession is the session epoch of a request that does not open a session.
const NoSession = -1

const (
	minEncodedSessionResultSize = minEncodedIDSize + minEncodedReadResultSize
	minEncodedSessionEndSize    = minEncodedIDSize + 3*8
)

// Encode appends m to a message.
func (m *SessionRequest) Encode(w *wire.Writer) {
	w.Grow(8 + 4 + 4 + 4 + 2*5 + len(m.Partitions)*minEncodedReadPartitionSize + len(m.Forgotten)*minEncodedIDSize)
	w.Int64(m.Session)
	w.Int32(m.Epoch)
	w.Int32(m.MaxWaitMs)
	w.Int32(m.MaxBytes)
	encodeList(w, m.Partitions, ReadPartition.encode)
	EncodeIDs(w, m.Forgotten)
	encodeFlagField(w, 1, m.Uncommitted)
	encodeFlagField(w, 2, m.Fill)
	encodeFlagField(w, 3, m.ReportEnds)
}

// DecodeSessionRequest is the inverse of Encode.
func DecodeSessionRequest(b []byte) (SessionRequest, error) {
	d := newDecoder(b)
	m := SessionRequest{Session: d.Int64(), Epoch: d.Int32(), MaxWaitMs: d.Int32(), MaxBytes: d.Int32()}
	m.Partitions = decodeList(d, maxListLength, minEncodedReadPartitionSize, func(*wire.Reader) ReadPartition { return d.readPartitionRequest() })
	m.Forgotten = DecodeIDs(&d.Reader, maxListLength)
	if m.Epoch < NoSession {
		d.failMalformedf("session epoch %d", m.Epoch)
	}
	err := d.readFlagFields(&m.Uncommitted, &m.Fill, &m.ReportEnds)
	return m, err
}

// Encode appends m to a message.
func (m *SessionResponse) Encode(w *wire.Writer) {
	w.Grow(8 + 1 + 5 + len(m.Partitions)*minEncodedSessionResultSize)
	w.Int64(m.Session)
	w.Bool(m.Lost)
	encodeList(w, m.Partitions, func(p SessionAnswer, w *wire.Writer) {
		p.ID.Encode(w)
		p.encode(w)
	})
	encodeUndecidedField(w, 1, m.Partitions)
	if len(m.Ends) > 0 {
		w.Field(2, func(w *wire.Writer) { encodeList(w, m.Ends, SessionAnswer.encodeEnd) })
	}
}

func (p SessionAnswer) encodeEnd(w *wire.Writer) {
	p.ID.Encode(w)
	w.Int64(int64(p.HighWatermark))
	w.Int64(int64(p.Undecided))
	w.Int64(int64(p.Start))
}

func decodeSessionEnds(r *wire.Reader) []SessionAnswer {
	return wire.List(r, maxListLength, minEncodedSessionEndSize, func() (end SessionAnswer) {
		end.ID = DecodeID(r)
		end.HighWatermark = log.Offset(r.Int64())
		end.Undecided = log.Offset(r.Int64())
		end.Start = log.Offset(r.Int64())
		return end
	})
}

// DecodeSessionResponse is the inverse of Encode.
func DecodeSessionResponse(b []byte) (SessionResponse, error) {
	d := newDecoder(b)
	m := SessionResponse{Session: d.Int64(), Lost: d.Bool()}
	m.Partitions = decodeList(d, maxListLength, minEncodedSessionResultSize, func(r *wire.Reader) SessionAnswer {
		return SessionAnswer{ID: DecodeID(r), ReadAnswer: d.readPartitionResult()}
	})
	err := d.readOptionalFields(func(field int, r *wire.Reader) {
		for i := 0; field == 1 && i < len(m.Partitions); i++ {
			m.Partitions[i].Undecided = log.Offset(r.Int64())
		}
		if field == 2 {
			m.Ends = decodeSessionEnds(r)
		}
	})
	return m, err
}

// readFlagFields reads the optional fields of a message in which they are all flags, numbered from 1.
func (d *decoder) readFlagFields(flags ...*bool) error {
	return d.readOptionalFields(func(field int, r *wire.Reader) {
		if field >= 1 && field <= len(flags) {
			*flags[field-1] = r.Bool()
		}
	})
}

// encodeUndecidedField appends an optional field with Undecided of each result, unless all are 0.
func encodeUndecidedField[T interface{ undecided() log.Offset }](w *wire.Writer, number int, results []T) {
	if !slices.ContainsFunc(results, func(p T) bool { return p.undecided() != 0 }) {
		return
	}
	w.Count(number)
	w.Count(8 * len(results))
	for _, p := range results {
		w.Int64(int64(p.undecided()))
	}
}

func (p ReadAnswer) undecided() log.Offset { return p.Undecided }

func (p ReadPartition) encode(w *wire.Writer) {
	p.ID.Encode(w)
	w.Int32(int32(p.Epoch))
	w.Int64(int64(p.From))
	w.Int32(p.MaxBytes)
}

func (d *decoder) readPartitionRequest() ReadPartition {
	return ReadPartition{ID: DecodeID(&d.Reader), Epoch: d.readLeaderEpoch(), From: d.readOffset(), MaxBytes: d.Int32()}
}

func (p ReadAnswer) encode(w *wire.Writer) {
	w.Int16(int16(p.Code))
	w.Int64(int64(p.HighWatermark))
	w.Int64(int64(p.Start))
	w.Int32(int32(p.Epoch))
	w.Int32(int32(p.Leader))
}

func (d *decoder) readPartitionResult() ReadAnswer {
	return ReadAnswer{Code: d.readErrorCode(), HighWatermark: d.readOffset(), Start: d.readOffset(), Epoch: d.readLeaderEpoch(), Leader: d.readBrokerID()}
}
