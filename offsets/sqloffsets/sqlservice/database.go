package sqlservice

import (
	"context"
	"database/sql"
	"sync"
	"sync/atomic"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/queues"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlitecheck"
	"github.com/samsalog/samsa/service"
)

// A database is the state that the handlers of one App and one *sql.DB share.
type database struct {
	db *sql.DB

	// writer is held during each call on SQLite, whose writers would otherwise poll for its lock,
	// and starve each other.
	writer chan struct{}
	pacer  sqlitecheck.Pacer

	watched atomic.Bool // a handler runs watchOutboxes
}

type databaseKey struct {
	app *service.App
	db  *sql.DB
}

type databases struct{ sync.Map } // of *database by databaseKey

func databaseOf(app *service.App, db *sql.DB) *database {
	all := routerOf(app.Client()).Value[databases]()
	d, _ := all.LoadOrStore(databaseKey{app, db}, &database{db: db, writer: make(chan struct{}, 1)})
	return d.(*database)
}

func routerOf(client *samsa.Client) *cluster.Router { return unexported.Router(client) }

// watchOutboxes reports the rows of outboxes that a deploy has removed, until ctx ends. All calls
// but the first return at once.
func (d *database) watchOutboxes(ctx context.Context, app *service.App) {
	if !d.watched.Swap(true) {
		queues.Monitor(routerOf(app.Client()), d.db)
		queues.Watch(ctx, d.db, app.Logger())
	}
}

// becomeWriter waits for the turn to write to SQLite. Like a transaction, the turn ends with ctx,
// even if the call ignores that.
func (d *database) becomeWriter(ctx context.Context) (release func(), err error) {
	select {
	case d.writer <- struct{}{}:
	case <-ctx.Done():
		return nil, errNoTurn
	}
	d.pacer.Wait(ctx, d.db)
	end := func() {
		d.pacer.Done()
		<-d.writer
	}
	stop := context.AfterFunc(ctx, end)
	return func() {
		if stop() {
			end()
		}
	}, nil
}
