package cluster

import (
	"sync"

	"github.com/samsalog/samsa/partition"
)

// olderBrokers holds the brokers that have rejected some kind of request, with the broker epoch in which
// they did. An upgraded broker has a higher epoch, and so is tried again. It is safe for concurrent use.
type olderBrokers struct {
	mu     sync.Mutex
	epochs map[partition.BrokerID]partition.BrokerEpoch
}

func (o *olderBrokers) add(id partition.BrokerID, epoch partition.BrokerEpoch) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.epochs == nil {
		o.epochs = make(map[partition.BrokerID]partition.BrokerEpoch)
	}
	o.epochs[id] = epoch
}

func (o *olderBrokers) contains(id partition.BrokerID, epoch partition.BrokerEpoch) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	rejectedIn, found := o.epochs[id]
	return found && rejectedIn == epoch
}
