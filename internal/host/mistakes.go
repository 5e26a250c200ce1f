package host

import (
	"log/slog"
	"strconv"

	"github.com/samsalog/samsa/internal/cli"
)

func (o *Options) setID(text string) error {
	n, err := cli.ParseInt(text, strconv.IntSize)
	o.ID = int(n)
	return err
}

// minUsefulCommitBytes holds the offsets of a few hundred partitions. A lower limit probably lacks its unit.
const minUsefulCommitBytes = 32 << 10

// warnOfMistakes logs the valid settings that were probably not intended.
func (o *Options) warnOfMistakes(logger *slog.Logger) {
	if n := o.Broker.MaxCommitBytes; n > 0 && n < minUsefulCommitBytes {
		logger.Warn("max-commit-bytes is so low that groups may be unable to commit; give a size such as 32MiB", "bytes", n)
	}
}
