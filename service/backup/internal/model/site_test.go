package model

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/transport"
)

const dataDir = "samsa"

// A site is a set of brokers with their own network. Package samsatest cannot serve here, because the
// steps wrap the transport of single clients, and start brokers from copies of their disks.
type site struct {
	w       *world
	opened  time.Time
	network *transport.Network
	disks   []*logtest.Disk
	voters  []samsa.Voter

	mu      sync.Mutex
	brokers []*samsa.Broker // nil while one is down
}

func emptyDisks(n int) (disks []*logtest.Disk) {
	for range n {
		disks = append(disks, logtest.NewDisk(log.NewMemFS()))
	}
	return disks
}

func (w *world) openSite(disks []*logtest.Disk) *site {
	s := &site{w: w, opened: time.Now(), network: transport.NewNetwork(), disks: disks, brokers: make([]*samsa.Broker, len(disks))}
	w.sites = append(w.sites, s)
	for i := range disks {
		s.voters = append(s.voters, samsa.Voter{ID: samsa.BrokerID(i + 1), Addr: fmt.Sprint("broker-", i+1)})
	}
	for _, v := range s.voters {
		w.must(s.start(v.ID))
	}
	for _, v := range s.voters {
		w.must(s.broker(v.ID).Ready(w.ctx))
	}
	return s
}

func (s *site) addr(id samsa.BrokerID) transport.Addr { return transport.Addr(s.voters[id-1].Addr) }

func (s *site) broker(id samsa.BrokerID) *samsa.Broker {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.brokers[id-1]
}

func (s *site) swapBroker(id samsa.BrokerID, b *samsa.Broker) *samsa.Broker {
	s.mu.Lock()
	defer s.mu.Unlock()
	b, s.brokers[id-1] = s.brokers[id-1], b
	return b
}

func (s *site) start(id samsa.BrokerID) error {
	s.disks[id-1].Revive()
	s.w.indexFaults.Watch(s.disks[id-1])
	if s.w.indexNoise.IntN(2) == 0 {
		s.damageIndex(id)
	}
	b, err := samsa.Open(s.w.ctx, samsa.Config{
		ID: id, Dir: dataDir, FS: s.disks[id-1], Addr: string(s.addr(id)), Transport: s.network, Voters: s.voters, HeartbeatInterval: time.Second,
		Logger: s.w.indexFaults.Logger(slog.DiscardHandler),
	})
	s.swapBroker(id, b)
	return err
}

// kill crashes brokers at the same instant.
func (s *site) kill(ids ...samsa.BrokerID) {
	for _, id := range ids {
		s.network.Detach(s.addr(id))
		s.disks[id-1].Fail(errors.New("the broker was killed"))
	}
	for _, id := range ids {
		if b := s.swapBroker(id, nil); b != nil {
			_ = b.Close() // fails, because the disk does
		}
	}
}

// powerCycle crashes a broker, discards its unsynced data, and starts it again after a while.
func (s *site) powerCycle(id samsa.BrokerID, downtime time.Duration) error {
	s.kill(id)
	time.Sleep(downtime)
	return errors.Join(s.disks[id-1].PowerFail(nil), s.start(id))
}

// isolate cuts a broker off from the others until the network is healed. Clients still reach it.
func (s *site) isolate(id samsa.BrokerID) {
	for _, v := range s.voters {
		if v.ID != id {
			s.network.Cut(s.addr(id), s.addr(v.ID))
			s.network.Cut(s.addr(v.ID), s.addr(id))
		}
	}
}

func (s *site) ids() (ids []samsa.BrokerID) {
	for _, v := range s.voters {
		ids = append(ids, v.ID)
	}
	return ids
}

func (s *site) close() { s.kill(s.ids()...) }

func (s *site) copyDisks() (copies []*logtest.Disk) {
	for _, d := range s.disks {
		d.Revive()
		c, err := d.Clone(dataDir, log.NewMemFS())
		s.w.must(err)
		copies = append(copies, c)
	}
	return copies
}

func (s *site) dial(through transport.Transport) (*samsa.Client, error) {
	var addrs []string
	for _, v := range s.voters {
		addrs = append(addrs, v.Addr)
	}
	return samsa.Dial(s.w.ctx, samsa.DialConfig{Addrs: addrs, Transport: through})
}
