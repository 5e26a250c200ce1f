package partition

import (
	"github.com/samsalog/samsa/internal/base/wire"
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

// Layout implements [wire.Message].
func (m *SessionRequest) Layout(c *wire.Codec) {
	c.Grow(8 + 4 + 4 + 4 + 2*5 + len(m.Partitions)*minEncodedReadPartitionSize + len(m.Forgotten)*minEncodedIDSize)
	c.Int64(&m.Session)
	c.Int32(&m.Epoch)
	c.Check(m.Epoch >= NoSession, "session epoch")
	c.Int32(&m.MaxWaitMs)
	c.Int32(&m.MaxBytes)
	layOutReadPartitions(&m.Partitions, c)
	LayOutIDs(&m.Forgotten, c)
	c.Flag(1, &m.Uncommitted)
	c.Flag(2, &m.Fill)
	c.Flag(3, &m.ReportEnds)
}

// Layout implements [wire.Message].
func (m *SessionResponse) Layout(c *wire.Codec) {
	c.Int64(&m.Session)
	c.Bool(&m.Lost)
	for p := range c.List(&m.Partitions, maxListLength, minEncodedSessionResultSize) {
		p.ID.Layout(c)
		p.layout(c)
	}
	for p := range c.Column(1, m.Partitions, func(p *SessionAnswer) bool { return p.Undecided != 0 }) {
		c.Int64(&p.Undecided)
	}
	c.FieldIf(2, len(m.Ends) > 0, func() {
		for p := range c.List(&m.Ends, maxListLength, minEncodedSessionEndSize) {
			p.ID.Layout(c)
			c.Int64(&p.HighWatermark)
			c.Int64(&p.Undecided)
			c.Int64(&p.Start)
		}
	})
}
