package outbox

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
)

// renewalsPerLease is how often the holder renews its lease, and the others check it, within
// Config.Lease.
const renewalsPerLease = 5

var errLeaseLost = errors.New("another relay has taken over")

// A lease is one relay's claim to the outbox's row in samsa_outbox_relay. It compares no clocks: it
// has expired when a relay has seen no renewal for Config.Lease.
type lease struct {
	*Outbox
	holder string

	seen      leaseRow // the row at the last check
	seenSince time.Time
}

type leaseRow struct {
	instance, holder string
	renewals         int64
}

func newLease(o *Outbox) *lease {
	host, _ := os.Hostname()
	return &lease{Outbox: o, holder: fmt.Sprintf("%.200s pid %d %.8s", host, os.Getpid(), rand.Text())}
}

// acquire waits until it has the lease, and returns the outbox's instance.
func (l *lease) acquire(ctx context.Context) (instance string, err error) {
	for {
		row, err := l.read(ctx)
		if err != nil {
			return "", err
		}
		if row != l.seen {
			l.seen, l.seenSince = row, time.Now()
		}
		if row.holder == "" || row.holder == l.holder || time.Since(l.seenSince) >= l.cfg.Lease {
			n, err := l.exec(ctx, `UPDATE samsa_outbox_relay SET holder = ?, renewals = renewals + 1 WHERE outbox = ? AND renewals = ?`,
				l.holder, l.cfg.Name, row.renewals)
			if err != nil || n == 1 {
				return row.instance, err
			}
		}
		if !sleep.For(ctx, l.cfg.Lease/renewalsPerLease) {
			return "", ctx.Err()
		}
	}
}

// read returns the outbox's row, and inserts it if there is none.
func (l *lease) read(ctx context.Context) (row leaseRow, err error) {
	query := func() error {
		return l.queryRow(ctx, primary, `SELECT instance, holder, renewals FROM samsa_outbox_relay WHERE outbox = ?`, []any{l.cfg.Name}, &row.instance, &row.holder, &row.renewals)
	}
	if err := query(); !errors.Is(err, sql.ErrNoRows) {
		return row, err
	}
	_, insertErr := l.exec(ctx, `INSERT INTO samsa_outbox_relay (outbox, instance, holder, renewals) VALUES (?, ?, '', 0)`, l.cfg.Name, rand.Text()[:16])
	if err := query(); err != nil { // otherwise the row is there, if only because of another relay
		return row, errors.Join(insertErr, err)
	}
	return row, nil
}

// check returns errLeaseLost if the relay does not have the lease.
func (l *lease) check(ctx context.Context) error {
	row, err := l.read(ctx)
	if err == nil && row.holder != l.holder {
		return errLeaseLost
	}
	return err
}

// keep renews the lease until it is lost or ctx ends. It ignores errors, because the relay notices them
// too.
func (l *lease) keep(ctx context.Context) error {
	for sleep.For(ctx, l.cfg.Lease/renewalsPerLease) {
		n, err := l.exec(ctx, `UPDATE samsa_outbox_relay SET renewals = renewals + 1 WHERE outbox = ? AND holder = ?`, l.cfg.Name, l.holder)
		if err == nil && n == 0 {
			return errLeaseLost
		}
	}
	return ctx.Err()
}

// release lets another relay take over at once, even after ctx has ended. If it fails, the lease expires.
func (l *lease) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), l.cfg.Lease)
	defer cancel()
	_, _ = l.exec(ctx, `UPDATE samsa_outbox_relay SET holder = '', renewals = renewals + 1 WHERE outbox = ? AND holder = ?`, l.cfg.Name, l.holder)
}
