package table

import (
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// A narrowStream has a leader whose responses have space for one offset.
type narrowStream struct {
	order    fetchOrder
	requests []request
	ends     map[*cursor]log.Offset
}

func newNarrowStream(partitions int) *narrowStream {
	s := &narrowStream{ends: make(map[*cursor]log.Offset)}
	for range partitions {
		s.requests = append(s.requests, request{cursor: new(cursor)})
	}
	return s
}

func (s *narrowStream) produce(p int, records log.Offset) { s.ends[s.requests[p].cursor] += records }

func (s *narrowStream) position(p int) log.Offset { return s.requests[p].cursor.Next }

func (s *narrowStream) fetch() {
	done := &fetch{requests: s.order.arrange(s.requests, false)}
	full := false
	for _, r := range done.requests {
		var data []byte
		if !full && r.cursor.Next < s.ends[r.cursor] {
			data = []byte("batch")
			r.cursor.Next++
			full = true
		}
		done.data = append(done.data, data)
		done.answers = append(done.answers, partition.ReadAnswer{HighWatermark: s.ends[r.cursor]})
	}
	s.order.noteResponse(done)
}

func TestFetchOrderServesLivePartitionDuringBurst(t *testing.T) {
	const live = 60
	for delay := range 5 { // responses between the burst and the live record
		s := newNarrowStream(live + 1)
		for p := range live {
			s.produce(p, 15)
		}
		for range delay {
			s.fetch()
		}
		s.produce(live, 1)
		s.fetch()
		s.fetch()
		require.EqualValues(t, 1, s.position(live), "delay %d", delay)
	}
}

func TestFetchOrderStarvesNoBacklog(t *testing.T) {
	const backlogs, partitions = 4, 8
	s := newNarrowStream(partitions)
	for p := range backlogs {
		s.produce(p, log.Offset(1000*(p+1)))
	}
	for range 3 {
		var before [backlogs]log.Offset
		for p := range before {
			before[p] = s.position(p)
		}
		for range 4 * partitions {
			for p := backlogs; p < partitions; p++ {
				s.ends[s.requests[p].cursor] = s.position(p) + 1
			}
			s.fetch()
		}
		for p := range before {
			require.Greater(t, s.position(p), before[p], "partition %d", p)
		}
	}
}
