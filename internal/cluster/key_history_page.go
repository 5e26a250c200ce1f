package cluster

import (
	"context"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/keyhistory"
)

// ReadHistoryPage returns the first committed records of a key with offsets in [from, until), in a
// topic with KeyHistory. Unlike [Scanner.History], it never waits for a transaction at or after until.
func (kc KeyClient) ReadHistoryPage(ctx context.Context, topic string, key []byte, from, until log.Offset) (keyhistory.Response, error) {
	id, err := kc.partitionOfKey(ctx, topic, key)
	if err != nil {
		return keyhistory.Response{}, err
	}
	return kc.readHistoryPage(ctx, topic, keyhistory.Request{ID: id, Key: key, From: from, Until: until})
}
