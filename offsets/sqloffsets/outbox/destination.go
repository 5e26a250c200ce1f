package outbox

import (
	"context"
	"database/sql"
	"errors"
	"strings"
)

// A destination identifies the receipt topic that has the outbox's position. The database stores the
// latest one, which tells why a cluster has no position. It is the column holder of the row
// "<Name>/destination" in samsa_outbox_relay, as both IDs with a space between them.
type destination struct{ cluster, topic string }

// lostPosition reports whether d has no position because it has gone back to a time before the first one.
// Otherwise the outbox is new, has moved to another cluster, or has had its receipt topic deleted, and
// publishing the kept rows would repeat them. restored is whether the cluster has restored a backup.
func (d destination) lostPosition(previous destination, restored bool) bool {
	return previous != destination{} && (d.topic == previous.topic || d.cluster != previous.cluster && restored)
}

// currentDestination uses the client's cached metadata, and returns zero if that has no receipt topic.
func (o *Outbox) currentDestination() destination {
	view := o.router().View
	t, ok := view.Topic(o.receiptTopic())
	if !ok {
		return destination{}
	}
	return destination{view.Cluster().String(), t.ID.String()}
}

func (o *Outbox) destinationRow() string { return o.cfg.Name + "/destination" }

// loadDestination returns zero if the outbox's instance has never stored a position.
func (r *relay) loadDestination(ctx context.Context) (d destination, err error) {
	var ids string
	err = r.queryRow(ctx, primary, `SELECT holder FROM samsa_outbox_relay WHERE outbox = ? AND instance = ?`, []any{r.destinationRow(), r.instance}, &ids)
	if errors.Is(err, sql.ErrNoRows) {
		return d, nil
	}
	d.cluster, d.topic, _ = strings.Cut(ids, " ")
	return d, err
}

func (r *relay) storeDestination(ctx context.Context) error {
	args := []any{r.instance, r.destination.cluster + " " + r.destination.topic, r.destinationRow()}
	n, err := r.exec(ctx, `UPDATE samsa_outbox_relay SET instance = ?, holder = ?, renewals = renewals + 1 WHERE outbox = ?`, args...)
	if err == nil && n == 0 {
		_, err = r.exec(ctx, `INSERT INTO samsa_outbox_relay (instance, holder, outbox, renewals) VALUES (?, ?, ?, 0)`, args...)
	}
	return err
}
