package backup

import (
	"fmt"
	"maps"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// A mark identifies a restore. Its topics carry it until they are whole, so that another process can
// continue it. The text is stored in the cluster's metadata, and must stay readable.
type mark struct {
	point          uint64
	archive        string
	gap            log.Offset
	adopt, partial bool
	selection      uint64 // a hash of Topics and Rename; 0 if both are empty
}

const markFormat = "point %d of archive %s gap=%d adopt=%t partial=%t selection=%x"

func newMark(h archive.Header, cfg RestoreConfig) mark {
	m := mark{point: h.Number, archive: h.Archive.String(), gap: cfg.Gap, adopt: cfg.Adopt, partial: cfg.Partial}
	if m.gap == 0 {
		m.gap = DefaultGap
	}
	if len(cfg.Topics)+len(cfg.Rename) > 0 {
		text := fmt.Appendf(nil, "%q", slices.Sorted(slices.Values(cfg.Topics)))
		for _, name := range slices.Sorted(maps.Keys(cfg.Rename)) {
			text = fmt.Appendf(text, "%q%q", name, cfg.Rename[name])
		}
		m.selection = archive.Checksum(text) | 1
	}
	return m
}

func (m mark) String() string {
	return fmt.Sprintf(markFormat, m.point, m.archive, m.gap, m.adopt, m.partial, m.selection)
}

func parseMark(text string) (m mark, ok bool) {
	_, err := fmt.Sscanf(text, markFormat, &m.point, &m.archive, &m.gap, &m.adopt, &m.partial, &m.selection)
	return m, err == nil && m.String() == text
}
