package outbox

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/samsalog/samsa"
)

// A receipt lists the rows of one transaction. It is a record in the outbox's receipt topic, whose key
// is the outbox's instance. Its value is receiptVersion, and then for each row the difference from the
// previous ID as a varint, and the nonce in 8 bytes.
const receiptVersion = 1

var errBadReceipt = errors.New("the latest receipt is malformed, or from a later release")

func encodeReceipt(rows []rowID) []byte {
	b, previous := []byte{receiptVersion}, int64(0)
	for _, r := range rows {
		b, previous = binary.BigEndian.AppendUint64(binary.AppendVarint(b, r.id-previous), uint64(r.nonce)), r.id
	}
	return b
}

func decodeReceipt(b []byte) (rows []rowID, err error) {
	if len(b) == 0 || b[0] != receiptVersion {
		return nil, errBadReceipt
	}
	var id int64
	for b = b[1:]; len(b) > 0; {
		delta, n := binary.Varint(b)
		if n <= 0 || len(b) < n+8 {
			return nil, errBadReceipt
		}
		id += delta
		rows, b = append(rows, rowID{id, int64(binary.BigEndian.Uint64(b[n:]))}), b[n+8:]
	}
	return rows, nil
}

// writeBarrier returns an offset after all committed records of the receipt topic. A deposed leader could
// report an earlier end, but cannot acknowledge a write.
func (o *Outbox) writeBarrier(ctx context.Context) (samsa.Offset, error) {
	// The cluster may have been restored since the last barrier, so no producer ID or cached topic is reused.
	producer, err := o.cfg.Client.NewProducer(samsa.ProducerConfig{AllowDuplicates: true, DeliveryTimeout: o.cfg.Producer.DeliveryTimeout})
	if err != nil {
		return 0, err
	}
	barrier, err := producer.Send(ctx, samsa.Record{Topic: o.receiptTopic(), Key: []byte("barrier"), Value: []byte{}})
	if err != nil {
		go func() { _ = producer.Close() }() // if ctx has ended, this waits for the delivery timeout
		return 0, err
	}
	return barrier.Offset, producer.Close()
}

// latestReceipt returns the rows of the last receipt before end, if there is one.
func (o *Outbox) latestReceipt(ctx context.Context, instance string, end samsa.Offset) ([]rowID, error) {
	rec, err := o.latestRecord(ctx, instance, end)
	if rec == nil {
		return nil, err
	}
	return decodeReceipt(rec.Value)
}

func (o *Outbox) latestPosition(ctx context.Context, instance string, end samsa.Offset) (p position, found bool, err error) {
	rec, err := o.latestRecord(ctx, positionKey(instance), end)
	if rec != nil {
		p, err = decodePosition(rec.Value)
	}
	return p, rec != nil, err
}

// latestRecord returns the receipt topic's last record with a key before end, or nil. The caller must
// have fenced the previous relay. It waits for the transactions that others have open in the topic.
func (o *Outbox) latestRecord(ctx context.Context, key string, end samsa.Offset) (latest *samsa.Record, err error) {
	part := o.cfg.Client.Topic(o.receiptTopic()).Partition(0)
	start, _, err := part.Bounds(ctx)
	if err != nil {
		return nil, fmt.Errorf("read topic %q: %w", o.receiptTopic(), err)
	}
	for to, span := end, samsa.Offset(16); to > start && latest == nil; to, span = to-span, 4*span {
		for rec, err := range part.Range(ctx, max(to-span, start), to) {
			if err != nil {
				return nil, fmt.Errorf("read topic %q: %w", o.receiptTopic(), err)
			}
			if string(rec.Key) == key {
				latest = &rec
			}
		}
	}
	return latest, nil
}
