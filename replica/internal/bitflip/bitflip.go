// Package bitflip corrects flipped bits in the files that a start needs. See [log.CorrectBitFlips].
package bitflip

import (
	"errors"
	"log/slog"
	"strings"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/topics"
)

// A Corrector corrects and logs flipped bits. The zero value corrects nothing.
type Corrector struct {
	fsys         log.FS
	logger       *slog.Logger
	skipSegments bool
}

// NewCorrector returns a Corrector for the files of fsys.
func NewCorrector(fsys log.FS, logger *slog.Logger) Corrector {
	return Corrector{fsys: fsys, logger: logger}
}

// NewSmallFileCorrector returns a Corrector that changes no segment.
func NewSmallFileCorrector(fsys log.FS, logger *slog.Logger) Corrector {
	return Corrector{fsys: fsys, logger: logger, skipSegments: true}
}

// ForTopic returns the Corrector for a replica of the topic. It leaves an application's records alone: their
// bytes are arbitrary, so nothing would expose a false correction.
func (c Corrector) ForTopic(name string) Corrector {
	c.skipSegments = c.skipSegments || !topics.IsInternal(name)
	return c
}

// maxRetries ends the attempts on a disk that does not keep a correction.
const maxRetries = 16

// Retry calls read again as long as it fails with [log.ErrCorrupt] and a bit in dirs can be corrected.
func (c Corrector) Retry(read func() error, dirs ...string) error {
	for retries := 0; ; retries++ {
		cause := read()
		if !errors.Is(cause, log.ErrCorrupt) || retries == maxRetries {
			return cause
		}
		if corrected, err := c.Correct(cause, dirs...); err != nil {
			return err
		} else if !corrected {
			return cause
		}
	}
}

// Correct reports whether it has corrected a bit in dirs. Only a failed sync is an error: after any other
// failure, the damage remains and the caller reports cause.
func (c Corrector) Correct(cause error, dirs ...string) (corrected bool, err error) {
	if c.fsys == nil {
		return false, nil
	}
	named := func(segment string) bool { return !c.skipSegments && strings.Contains(cause.Error(), segment) }
	for _, dir := range dirs {
		flips, err := log.CorrectBitFlips(c.fsys, dir, named)
		for _, f := range flips {
			corrected = true
			c.logger.Warn("flipped bit corrected", "file", f.Path, "byte", f.At, "bit", f.Bit)
		}
		if errors.Is(err, log.ErrFailed) {
			return corrected, err
		}
	}
	return corrected, nil
}
