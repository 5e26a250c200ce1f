package retrytest

import (
	"sync"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A view is the metadata of a cluster without a controller, in which broker 1 leads every partition.
type view struct {
	cluster.View // nil: routing to a coordinator needs only the methods below

	mu      sync.Mutex
	changed chan struct{}
}

func (*view) Topic(string) (partition.Topic, bool) {
	return partition.Topic{Partitions: []*partition.State{{Leader: 1}}}, true
}

func (*view) State(partition.ID) (partition.State, bool) { return partition.State{Leader: 1}, true }

func (*view) Broker(id partition.BrokerID) (partition.Broker, bool) {
	return partition.Broker{ID: id}, true
}

func (*view) Controller() partition.BrokerID { return partition.NoBroker }

func (v *view) Changed() (log.Offset, <-chan struct{}) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return 0, v.changed
}

func (v *view) change() {
	v.mu.Lock()
	defer v.mu.Unlock()
	close(v.changed)
	v.changed = make(chan struct{})
}
