package linearizability

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/transport"
)

// The registers of a state that is written in transactions, some of whose owners are killed.
const (
	registerGetAfterKills  = "GetAfterKills"
	registerSyncAfterKills = "SyncAfterKills"
)

// killedTimeout is how long the transaction of a killed writer stays open.
const killedTimeout = 3 * time.Second

var balances = service.JSONState[int]("balances")

var errKilled = errors.New("killed")

func balance(value int) samsa.Record {
	return samsa.Record{Topic: "balances", Key: []byte("ann"), Value: fmt.Append(nil, value)}
}

// A killableTransport sends nothing once it is killed.
type killableTransport struct {
	transport.Transport
	killed *atomic.Bool
}

func (k killableTransport) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	inner, err := k.Transport.Join(addr, handler)
	return killableNode{inner, k.killed}, err
}

type killableNode struct {
	transport.Node
	killed *atomic.Bool
}

func (n killableNode) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	if n.killed.Load() {
		return transport.Frame{}, transport.ErrBroken
	}
	return n.Node.Call(ctx, to, req)
}

// killInTransaction writes a value that no read may return, and kills its client after lifetime. It returns once
// the value is stored, or that has failed.
func (w *workload) killInTransaction(lifetime time.Duration) {
	stored, markStored := context.WithTimeout(w.ctx, readTimeout)
	w.running.Go(func() {
		defer markStored()
		ctx, cancel := context.WithTimeout(w.ctx, killedTimeout)
		defer cancel()
		link := killableTransport{zoneTransport{site: w.site}, new(atomic.Bool)}
		client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{string(addrOf(1))}, Transport: link, Logger: quiet})
		if err != nil {
			return
		}
		defer func() { _ = client.Close() }()
		transactor, err := client.NewTransactor(samsa.TransactorConfig{Timeout: killedTimeout})
		if err != nil {
			return
		}
		_ = transactor.Do(ctx, func(tx *samsa.Tx) error {
			if errors.Join(tx.Send(balance(-1)), tx.Flush()) == nil {
				markStored()
				time.Sleep(lifetime)
			}
			link.killed.Store(true)
			return errKilled
		})
	})
	<-stored.Done()
}

// writeBalances commits each value in a transaction. Some follow that of a killed writer, and so lie behind it,
// and the markers of others are late, if the brokers use their transport.
func (w *workload) writeBalances(seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 2))
	state, _ := unexported.Router(w.writer).View.Topic("balances")
	var markersAreLate atomic.Bool
	w.intercept(protocol.MarkTransaction.Kind, func(ctx context.Context, _ transport.Addr, f transport.Frame) error {
		req, err := protocol.MarkTransaction.DecodeRequest(f.Head)
		if req.Participant.Partition.Topic == state.ID && markersAreLate.Load() {
			sleep.For(ctx, 2*txn.MaxWait) // the commit is reported after half of that
		}
		return err
	})
	w.keepWriting(func(value int) error {
		markersAreLate.Store(rng.IntN(3) == 0)
		if rng.IntN(2) == 0 {
			w.killInTransaction(time.Duration(rng.IntN(2)) * 2 * txn.JoinDelay) // before or after its Join
			time.Sleep(time.Duration(rng.Int64N(int64(killedTimeout))))
		}
		transactor, err := w.writer.NewTransactor(samsa.TransactorConfig{Timeout: killedTimeout})
		if err != nil {
			return err
		}
		defer transactor.Close()
		return transactor.Do(w.ctx, func(tx *samsa.Tx) error { return tx.Send(balance(value)) })
	}, registerGetAfterKills, registerSyncAfterKills)
}

func (w *workload) readBalances(client *samsa.Client) {
	reads := w.readsOf(w.openApp(client), balances)
	w.keepReading(registerGetAfterKills, reads[registerGet])
	w.keepReading(registerSyncAfterKills, reads[registerSync])
}
