package cluster

import (
	"sync"

	"github.com/samsalog/samsa/partition"
)

// rejectingBrokers holds the brokers that do not know some kind of request, as those of Apache Kafka, with the
// broker epoch in which they rejected it. A broker with a later epoch is tried again. It is safe for concurrent use.
type rejectingBrokers struct {
	mu     sync.Mutex
	epochs map[partition.BrokerID]partition.BrokerEpoch
}

func (r *rejectingBrokers) add(id partition.BrokerID, epoch partition.BrokerEpoch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.epochs == nil {
		r.epochs = make(map[partition.BrokerID]partition.BrokerEpoch)
	}
	r.epochs[id] = epoch
}

func (r *rejectingBrokers) contains(id partition.BrokerID, epoch partition.BrokerEpoch) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	rejectedIn, found := r.epochs[id]
	return found && rejectedIn == epoch
}
