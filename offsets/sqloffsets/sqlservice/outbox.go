package sqlservice

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/offsets/sqloffsets/outbox"
	"github.com/samsalog/samsa/service"
)

const (
	createTablesTimeout       = 10 * time.Second
	createTablesRetryInterval = time.Second
)

// An Outbox is an [outbox.Outbox] that belongs to an App. It is safe for concurrent use.
type Outbox struct {
	app    *service.App
	name   string
	topics []service.DeclaredTopic
	inner  *outbox.Outbox
	err    error // why inner is nil
}

// NewOutbox attaches an outbox for the given topics to an App, which creates them, runs the relay, and includes the
// grants in [service.App.Grants]. Only cfg.Name is required, cfg.Client is ignored, and the logger defaults to the App's.
//
// NewOutbox creates the tables if they are missing. If the database is unavailable for 10 s, the App does so later.
// If an argument is invalid, or [service.App.Run] has been called already, Run fails.
func NewOutbox(app *service.App, db *sql.DB, cfg outbox.Config, topics ...service.DeclaredTopic) *Outbox {
	o := &Outbox{app: app, name: cfg.Name, topics: slices.Clone(topics)}
	part := fmt.Sprintf("outbox %.200s", cfg.Name)
	cfg.Client, cfg.Logger = app.Client(), cmp.Or(cfg.Logger, app.Logger())
	if o.inner, o.err = outbox.New(db, cfg); o.err == nil && len(topics) == 0 {
		o.err = errors.New("sqlservice: the outbox has no topics; pass them to NewOutbox")
	}
	if o.err != nil {
		app.Go(part, func(context.Context) error { return o.err })
		return o
	}
	app.Sends(topics...)
	app.Needs(samsa.Grant{May: samsa.MayRelayOutbox, Name: cfg.Name})
	// Add cannot create them: that would wait for its caller's transaction on SQLite, or commit it on MySQL.
	err := o.createTables(context.Background(), db)
	app.Go(part, func(ctx context.Context) error {
		for try := 0; err != nil; try++ {
			if try%60 == 1 {
				cfg.Logger.Warn("outbox tables not created; retrying", "outbox", cfg.Name, "error", err)
			}
			if !sleep.For(ctx, createTablesRetryInterval) {
				return ctx.Err()
			}
			err = o.createTables(ctx, db)
		}
		return o.inner.Relay(ctx)
	})
	return o
}

// createTables needs no permission to create tables if they exist.
func (o *Outbox) createTables(ctx context.Context, db *sql.DB) error {
	ctx, cancel := context.WithTimeout(ctx, createTablesTimeout)
	defer cancel()
	err := o.inner.CreateTables(ctx)
	const readBoth = "SELECT COUNT(*) FROM samsa_outbox, samsa_outbox_relay WHERE 1 = 0"
	if err != nil && db.QueryRowContext(ctx, readBoth).Scan(new(int)) == nil {
		return nil
	}
	return err
}

// Backlog is [outbox.Outbox.Backlog].
func (o *Outbox) Backlog(ctx context.Context) (rows int64, age time.Duration, err error) {
	if o.err != nil {
		return 0, 0, o.err
	}
	return o.inner.Backlog(ctx)
}

// Add inserts a value into an outbox as part of tx, which may be that of a [Handle] function. It is published exactly
// once if tx commits. The App's send middleware applies, and [service.Header] is the only option. Add works while the
// cluster is down.
//
// If the topic was not passed to [NewOutbox], the error matches [samsa.ErrInvalidTopic]. For other errors, see
// [outbox.Outbox.Add].
func Add[T any](ctx context.Context, tx *sql.Tx, o *Outbox, topic service.Topic[T], value T, options ...service.SendOption) error {
	switch {
	case o == nil:
		return errors.New("sqlservice: Add needs an outbox from NewOutbox")
	case o.err != nil:
		return o.err
	case !slices.ContainsFunc(o.topics, func(listed service.DeclaredTopic) bool { return isTopic(listed, topic) }):
		return fmt.Errorf("sqlservice: %w: outbox %q does not have topic %.300q of this type; pass it to NewOutbox", samsa.ErrInvalidTopic, o.name, topic.Codec.Name)
	}
	return topic.SendVia(ctx, o.app, value, func(ctx context.Context, rec samsa.Record) error {
		err := o.inner.Add(ctx, tx, rec)
		if errors.Is(err, samsa.ErrUnknownTopic) { // the App serves requests before it has created its topics
			if err = topic.Create(ctx, o.app); err == nil {
				err = o.inner.Add(ctx, tx, rec)
			}
		}
		return err
	}, options...)
}

func isTopic[T any](listed service.DeclaredTopic, topic service.Topic[T]) bool {
	switch t := listed.(type) {
	case service.Topic[T]:
		return t.Codec.Name == topic.Codec.Name
	case *service.Topic[T]:
		return t.Codec.Name == topic.Codec.Name
	}
	return false
}
