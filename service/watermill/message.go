package watermill

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/samsalog/samsa"
)

// UUIDHeader is the record header that holds a message's UUID. Watermill's Kafka adapter uses the
// same name. It cannot be used as a metadata key.
const UUIDHeader = "_watermill_message_uuid"

type recordContextKey struct{}

// Record returns the record behind a received message, including its partition, offset, timestamp
// and key. If ctx is not the message's context or derived from it, ok is false.
func Record(ctx context.Context) (rec samsa.Record, ok bool) {
	rec, ok = ctx.Value(recordContextKey{}).(samsa.Record)
	return rec, ok
}

// toRecord converts a message to a record without a key. The metadata headers are sorted by name.
func toRecord(topic string, msg *message.Message) (samsa.Record, error) {
	if _, taken := msg.Metadata[UUIDHeader]; taken {
		return samsa.Record{}, fmt.Errorf("watermill: message %q: metadata must not have the key %q", msg.UUID, UUIDHeader)
	}
	rec := samsa.Record{Topic: topic, Value: msg.Payload}
	rec.Headers = append(rec.Headers, samsa.Header{Key: UUIDHeader, Value: []byte(msg.UUID)})
	for _, key := range slices.Sorted(maps.Keys(msg.Metadata)) {
		rec.Headers = append(rec.Headers, samsa.Header{Key: key, Value: []byte(msg.Metadata[key])})
	}
	return rec, nil
}

// toMessage converts a record to a message that the application may modify. If a header is
// repeated, the last value wins.
func toMessage(rec samsa.Record) *message.Message {
	msg := message.NewMessage("", slices.Clone(rec.Value))
	for _, h := range rec.Headers {
		if h.Key == UUIDHeader {
			msg.UUID = string(h.Value)
		} else {
			msg.Metadata.Set(h.Key, string(h.Value))
		}
	}
	return msg
}
