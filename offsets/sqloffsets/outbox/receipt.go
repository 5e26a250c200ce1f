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

func (o *Outbox) receiptTopic() string { return o.cfg.Name + ".outbox-receipts" }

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

// ensureReceiptTopic creates the receipt topic, and refuses one that could lose a receipt.
func (o *Outbox) ensureReceiptTopic(ctx context.Context) error {
	if err := o.cfg.Client.EnsureTopic(ctx, samsa.TopicConfig{Name: o.receiptTopic(), Compact: true}); err != nil {
		return err
	}
	info, err := o.cfg.Client.Topic(o.receiptTopic()).Info(ctx)
	if err != nil {
		return err
	}
	known := info.Config.MaxBatchBytes != 0 // Kafka may hide the settings
	if len(info.Partitions) != 1 || known && (!info.Config.Compact || info.Config.CompactAndDelete) {
		return fmt.Errorf("topic %q must have one partition, and Compact without CompactAndDelete", o.receiptTopic())
	}
	return nil
}

// latestReceipt returns the rows of the last committed transaction, if there has been one. The caller
// must have fenced the previous relay. It waits for the transactions that others have open in the topic.
func (o *Outbox) latestReceipt(ctx context.Context, instance string) ([]rowID, error) {
	// A deposed leader could report an end before the receipt, but cannot acknowledge a write.
	barrier, err := o.producer.Send(ctx, samsa.Record{Topic: o.receiptTopic(), Key: []byte("barrier"), Value: []byte{}})
	if err != nil {
		return nil, err
	}
	part := o.cfg.Client.Topic(o.receiptTopic()).Partition(0)
	start, _, err := part.Bounds(ctx)
	if err != nil {
		return nil, err
	}
	for to, span := barrier.Offset, samsa.Offset(16); to > start; to, span = to-span, 4*span {
		var latest *samsa.Record
		for rec, err := range part.Range(ctx, max(to-span, start), to) {
			if err != nil {
				return nil, err
			}
			if string(rec.Key) == instance {
				latest = &rec
			}
		}
		if latest != nil {
			return decodeReceipt(latest.Value)
		}
	}
	return nil, nil
}
