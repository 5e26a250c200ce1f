package backupcmd

import (
	"context"
	"log/slog"
	"slices"
	"sync"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup"
)

// warnOfUnknownTopics only warns, because the topics may be created later. It keeps cfg.Logger from
// repeating the warnings.
func warnOfUnknownTopics(con *cli.Console, client *samsa.Client, cfg *backup.Config) {
	filter := &unknownTopicFilter{Handler: cfg.Logger.Handler()}
	for _, entry := range cfg.Topics {
		if !slices.ContainsFunc(unexported.KnownTopics(client), func(name string) bool { return topics.Match(entry, name) }) {
			con.Warn("-topics has %s, which matches no topic; samsa topic list shows the names", entry)
			filter.warned.Store(entry, true)
		}
	}
	cfg.Logger = slog.New(filter)
}

// An unknownTopicFilter drops the backup's first warning about each entry in warned. The daily reminders pass.
type unknownTopicFilter struct {
	slog.Handler
	warned sync.Map
}

func (f *unknownTopicFilter) Handle(ctx context.Context, record slog.Record) error {
	for attr := range record.Attrs {
		if attr.Key == "entry" && record.Message == "backup selection matches no topic" {
			_, warned := f.warned.LoadAndDelete(attr.Value.String())
			if warned {
				return nil
			}
		}
	}
	return f.Handler.Handle(ctx, record)
}
