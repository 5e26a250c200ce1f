package node

import (
	"sync"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/datadir"
)

// replicaEnv holds the components that all replicas of a broker share.
type replicaEnv struct {
	*core
	dir           *datadir.Dir
	fetchers      *fetcherSet
	tickList      tickList
	produceOpPool sync.Pool // of *produceOp
	roles         *roleTracker
	membership    *membership
}

// newProduceOp returns an op from the broker's own pool. A global pool would leak channels from one
// synctest bubble into another.
func (s *replicaEnv) newProduceOp(epoch log.Epoch, acks partition.Acks, b log.Batch) *produceOp {
	o, _ := s.produceOpPool.Get().(*produceOp)
	if o == nil {
		o = &produceOp{appended: make(chan struct{}, 1), done: make(chan partition.Code, 1)}
		o.Done = func(code partition.Code) { o.done <- code }
	}
	o.Acks = acks
	o.reset(epoch, b)
	return o
}

// releaseProduceOp returns o to the pool. The owner must have no more results to send on its
// channels, and any that it has sent must have been received.
func (s *replicaEnv) releaseProduceOp(o *produceOp) {
	o.Batch = nil
	s.produceOpPool.Put(o)
}
