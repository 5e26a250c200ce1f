package sqlservice

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/handover"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/ledger"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlitecheck"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

// Schema has the statements with which [Handle] creates its tables if they are missing. Add them to your migrations
// if the service may not create tables. Do not strip the /*! comments, which MySQL and MariaDB execute.
const Schema = ledger.Schema

var errInterrupted = errors.New("an earlier attempt was interrupted")

var errSend = fmt.Errorf("sqlservice: %w: a SQL handler cannot send, because a crash after its commit would lose the record; "+
	"use sqlservice.Add, which sends through an outbox", samsa.ErrUnsupported)

// Handle is [service.Handle] for a function that writes to db. Each call gets a transaction, which commits if fn returns
// nil. The statements of a record take effect exactly once, but fn may run again after a rollback. It must not end
// the transaction itself. If it does, as with CREATE TABLE on MySQL, a call that then fails becomes
// a dead letter at once.
//
// The Timeout begins when fn is called. A deadlock, a serialization failure, a locked SQLite
// database, a lack of connections and a read-only server use up no attempt. Any other error of the
// database is an ordinary failed attempt; see [service.MaxOutage]. If the topic has KeyHistory,
// Attempts defaults to no limit, so a failing event holds up its key.
//
// To send records, call [Add]. With the context of fn, [service.Topic.Send] and [handle.Send] fail with
// [samsa.ErrUnsupported].
//
// The transaction commits inside any middleware, so an error that middleware returns afterwards does not undo it. After a
// failover, the handler replaces the pool's read-only connections. It leaves the pool's settings alone.
func Handle[T any](app *service.App, group string, topic service.Topic[T], db *sql.DB, fn func(context.Context, *sql.Tx, T) error, options ...service.HandlerOption) {
	h := &handler{client: app.Client(), db: db, shared: databaseOf(app, db), turn: make(chan struct{}, 1)}
	h.lostEvents = make(map[samsa.StoredPartition]bool)
	var call func(context.Context, T) error // service.Handle reports it if it stays nil
	if fn != nil {
		call = func(ctx context.Context, value T) error {
			withValue := func(ctx context.Context, tx *sql.Tx) error { return fn(ctx, tx, value) }
			return postponeIfTransient(ctx, excludeQueueTime(ctx, withValue, h.handle))
		}
	}
	if db == nil {
		app.Go(group+" in SQL", func(context.Context) error { return errors.New("the database is nil") })
		return
	}
	if topic.HandledBy != nil {
		app.Logger().Warn("a restored database cannot replay the records of this topic, which are deleted once they are handled",
			"group", group, "topic", topic.Codec.Name, "remedy", "replace KeepUntilHandled with a Retention that outlasts the database's backups")
	}
	configure := func(cfg *handle.Config) {
		cfg.Projection = true
		h.cfg = *cfg
	}
	service.Handle(app, group, topic, call, append(slices.Clip(options), configure)...)
	app.Go(group+" in SQL", func(ctx context.Context) error {
		var watching sync.WaitGroup
		defer watching.Wait()
		watching.Go(func() { h.shared.watchOutboxes(ctx, app) })
		return h.maintain(ctx)
	})
}

// A handler applies the records of one group.
type handler struct {
	client   *samsa.Client
	db       *sql.DB
	shared   *database
	cfg      handle.Config
	settings sqlitecheck.Checker

	turn   chan struct{}                 // held while the ledger is opened
	ledger atomic.Pointer[ledger.Ledger] // nil until it is open, and after a failure, whose cause may be a missing table

	loop    handover.Cache[*handover.Offsets]
	hasLoop atomic.Bool // the latest value of loop is not nil

	running  atomic.Int64 // calls
	inserted atomic.Bool  // there are rows to merge
	skipped  atomic.Int64 // repeats that have not been logged

	lostEvents map[samsa.StoredPartition]bool // has been logged; only maintain accesses it
}

func (h *handler) takeTurn(ctx context.Context) (release func(), err error) {
	select {
	case h.turn <- struct{}{}:
		return func() { <-h.turn }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for the other calls: %w", ctx.Err())
	}
}

func (h *handler) openLedger(ctx context.Context) (*ledger.Ledger, error) {
	if l := h.ledger.Load(); l != nil {
		return l, nil
	}
	release, err := h.takeTurn(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	l := h.ledger.Load()
	if l == nil {
		h.settings.Check(ctx, h.db, h.cfg.Logger)
		l, err = ledger.Open(ctx, h.db, h.cfg.Group, h.cfg.FormerGroup)
		h.ledger.Store(l)
	}
	return l, err
}

func wrapError(err error) error { return fmt.Errorf("sqlservice: %w", err) }
