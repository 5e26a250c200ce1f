package rename

import (
	"context"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

const (
	markPrefix = "samsa-rename:"

	// MarkInterval is how often waiting handlers renew their pending mark.
	MarkInterval = time.Minute
	// MarkLifetime is the age at which the cause in a mark is outdated, because its handlers have stopped.
	MarkLifetime = 3 * MarkInterval
)

func pendingMark(group string, pause diagnostics.Report) samsa.Position {
	return samsa.Position{Topic: topics.RequeueTopic(group), Epoch: -1, Metadata: markPrefix + pause.Encode()}
}

// MarkPending stores why the handlers of a group wait for a move. It fails if the group has members.
func MarkPending(ctx context.Context, client *samsa.Client, group string, pause diagnostics.Report) error {
	return client.Group(group).Commit(ctx, pendingMark(group, pause))
}

// ParseMark returns the pause in the metadata of a commit. ok is false unless that is a pending mark.
func ParseMark(metadata string) (pause diagnostics.Report, ok bool) {
	text, ok := strings.CutPrefix(metadata, markPrefix)
	if !ok {
		return pause, false
	}
	return diagnostics.Parse(text), true
}
