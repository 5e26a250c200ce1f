package outbox

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/base/warnlog"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlitecheck"
	"github.com/samsalog/samsa/partition"
)

// Config configures an [Outbox]. Only Name is required.
type Config struct {
	// Name identifies the outbox in its database. It has at most 200 characters from a-z A-Z 0-9 . _ -
	// Outboxes with different names share the tables, but have separate relays.
	Name string

	// Client is the cluster to publish to. Relay requires it. Without it, Add cannot check records
	// against their topics. The health checks and metrics of the client include the backlog.
	Client *samsa.Client

	// Producer configures how records are sent, as in [samsa.TransactorConfig]. The default of its
	// DeliveryTimeout is 10 s.
	Producer samsa.ProducerConfig

	// PollInterval is the longest time between two queries for new rows. The relay polls much sooner
	// after it has found rows, or after a call of Add on the same Outbox.
	//
	// The default is 200 ms.
	PollInterval time.Duration

	// Lease is how long the active relay must be silent before another one takes over. It should be the
	// same for all relays of an outbox.
	//
	// The default is 5 s.
	Lease time.Duration

	// Logger receives the relay's failures, and the rows that it cannot publish.
	//
	// The default is the logger of Client, or [slog.Default] if that has none.
	Logger *slog.Logger

	// KeepPublished is how long a row stays in the database after its publication. If the cluster is
	// restored from a backup, the relay publishes the missing rows again. So it should exceed the age
	// that the newest backup can have when the cluster is lost. If it is negative, rows are deleted at
	// once and never published again, and records do not get the header "samsa-outbox-id".
	//
	// A kept row has "<Name>/<hash>/<batch>" in its column outbox, and the row "<Name>/plan/0" describes
	// the latest batch. No row expires while the cluster is unreachable. If the database user lacks INSERT
	// or UPDATE on samsa_outbox, the relay logs a warning, and deletes published rows at once.
	//
	// The default is 24 hours.
	KeepPublished time.Duration
}

const (
	maxNameBytes           = 200
	defaultDeliveryTimeout = 10 * time.Second
	defaultPollInterval    = 200 * time.Millisecond
	defaultLease           = 5 * time.Second
	defaultKeepPublished   = 24 * time.Hour

	// validationTimeout limits the wait for metadata, so that Add works while the cluster is down.
	validationTimeout = time.Second
)

// An Outbox is a queue of records in a SQL database. It is safe for concurrent use.
type Outbox struct {
	db       *sql.DB
	cfg      Config
	dialect  atomic.Pointer[dialect] // nil until it has been detected
	table    atomic.Pointer[string]  // the qualified name of samsa_outbox; nil until it is known
	producer *samsa.Producer         // only validates records; nil without a client
	added    chan struct{}           // capacity 1; tells the relay that a commit is near
	settings sqlitecheck.Checker

	readOnly atomic.Pointer[error] // nil unless the latest statement of a running relay has found no primary
}

// New returns an outbox. It accesses neither the database nor the cluster. Create it once: it holds
// some memory until cfg.Client is closed.
func New(db *sql.DB, cfg Config) (*Outbox, error) {
	switch {
	case db == nil:
		return nil, errors.New("outbox: the database is nil")
	case partition.CheckName(cfg.Name) != nil || len(cfg.Name) > maxNameBytes:
		return nil, fmt.Errorf("outbox: Config.Name is %.300q; it needs 1 to %d characters from a-z A-Z 0-9 . _ -", cfg.Name, maxNameBytes)
	case cfg.PollInterval < 0 || cfg.Lease < 0 || cfg.Lease > 0 && cfg.Lease < time.Millisecond:
		return nil, errors.New("outbox: Config.PollInterval may not be negative, and Config.Lease must be at least 1ms")
	case cfg.Producer.Acks != samsa.AcksAll || cfg.Producer.AllowDuplicates:
		return nil, errors.New("outbox: Config.Producer must have AcksAll, and no AllowDuplicates")
	}
	cfg.Producer.DeliveryTimeout = cmp.Or(cfg.Producer.DeliveryTimeout, defaultDeliveryTimeout)
	cfg.PollInterval, cfg.Lease = cmp.Or(cfg.PollInterval, defaultPollInterval), cmp.Or(cfg.Lease, defaultLease)
	cfg.KeepPublished = cmp.Or(cfg.KeepPublished, defaultKeepPublished)
	cfg.Logger = cmp.Or(cfg.Logger, defaultLogger(cfg.Client)).With("outbox", cfg.Name)
	o := &Outbox{db: db, cfg: cfg, added: make(chan struct{}, 1)}
	if cfg.Client != nil {
		var err error
		if o.producer, err = cfg.Client.NewProducer(cfg.Producer); err != nil {
			return nil, fmt.Errorf("outbox: %w", err)
		}
		o.monitor()
	}
	return o, nil
}

// defaultLogger never discards, because Relay reports its failures only in the log.
func defaultLogger(client *samsa.Client) *slog.Logger {
	if client == nil {
		return slog.Default()
	}
	logger := unexported.Router(client).Logger
	if warnlog.Is(logger) || logger.Handler() == slog.DiscardHandler {
		return slog.Default()
	}
	return logger
}

func (o *Outbox) router() *cluster.Router { return unexported.Router(o.cfg.Client) }

// Add inserts records into the outbox as part of tx, which must belong to the outbox's database. They
// are published after tx has committed. A record with a zero Time gets the time of its publication.
//
// Add inserts nothing if a record could not be published, for example with [samsa.ErrUnknownTopic],
// [samsa.ErrTooLarge] or [samsa.ErrMissingKey]. It checks that with the client's cached metadata, so
// it also works while the cluster is down. After any other error, roll tx back.
func (o *Outbox) Add(ctx context.Context, tx *sql.Tx, recs ...samsa.Record) error {
	if tx == nil {
		return errors.New("outbox: Add needs a transaction")
	}
	checking, cancel := context.WithTimeout(ctx, validationTimeout)
	defer cancel()
	rows := make([]row, len(recs))
	for i := range recs {
		if err := o.validate(checking, &recs[i]); err != nil {
			return fmt.Errorf("outbox: record %d: %w", i, err)
		}
		rows[i] = newRow(&recs[i])
	}
	if err := o.insertRows(ctx, tx, rows); err != nil {
		return fmt.Errorf("outbox: insert into table samsa_outbox, which CreateTables creates: %w", err)
	}
	select {
	case o.added <- struct{}{}:
	default:
	}
	return nil
}

// The errors that a retry cannot overcome, by their cause.
var (
	recordErrors = []error{
		samsa.ErrTooLarge, samsa.ErrMissingKey, partition.WrongPartition, samsa.ErrInvalidTimestamp, samsa.ErrUnknownPartition, samsa.ErrCorrupt,
	}
	topicErrors = []error{samsa.ErrUnknownTopic, samsa.ErrInvalidTopic, samsa.ErrDenied}
)

func matchesAny(err error, targets []error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// isRecordError also counts a panic of the partitioner, whose input is the record's key.
func isRecordError(err error) bool {
	_, panicked := errors.AsType[*callback.PanicError](err)
	return panicked || matchesAny(err, recordErrors)
}

// validate returns an error if the cluster is known to refuse a record.
func (o *Outbox) validate(ctx context.Context, rec *samsa.Record) error {
	if err := cmp.Or(partition.CheckName(rec.Topic), cluster.CheckNotInternal(rec.Topic), checkEncodable(rec)); err != nil {
		return err
	}
	if rec.Topic == o.receiptTopic() {
		return fmt.Errorf("%w: %q is the outbox's own", samsa.ErrInvalidTopic, rec.Topic)
	}
	if o.producer == nil {
		return nil
	}
	_, err := o.router().Find(ctx, rec.Topic) // a producer would wait for the topic
	if err == nil {
		err = unexported.ValidateRecord(ctx, o.producer, rec)
	}
	if isRecordError(err) || matchesAny(err, topicErrors) {
		return err
	}
	return nil
}
