package keyindex

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/samsalog/samsa/log"
)

var errUnusableFiles = errors.New("its files are incomplete, damaged, or from another history of the log")

// load finds the runs of an earlier process that can be used, and removes all other files.
func (x *Index) load() error {
	if x.loaded {
		return nil
	}
	names, err := x.cfg.FS.ReadDir(x.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	found, hasInvalid, err := x.readHeaders(names)
	if err != nil {
		return err
	}
	chain := chainRuns(found, x.cfg.Log)
	if n := len(chain); n > 0 {
		if confirmed, err := x.hasLastRecord(chain[n-1]); err != nil {
			return err
		} else if !confirmed {
			chain = nil
		}
	}
	for _, name := range names {
		if !hasName(chain, name) {
			_ = x.cfg.FS.Remove(filepath.Join(x.dir, name)) // see removeFiles
		}
	}
	x.continueAfter(chain)
	x.loaded = true
	if hasInvalid || slices.ContainsFunc(found, func(r *run) bool { return r.end > x.checkpoint.end }) {
		x.cfg.Discarded(x.checkpoint.end, errUnusableFiles)
	}
	return nil
}

// readHeaders returns the runs among the files of the index.
func (x *Index) readHeaders(names []string) (runs []*run, hasInvalid bool, _ error) {
	for _, name := range names {
		if !strings.HasSuffix(name, runSuffix) {
			continue
		}
		switch r, err := readHeader(x.cfg.FS, filepath.Join(x.dir, name)); {
		case log.Transient(err):
			return nil, false, err
		case err != nil, r.name() != name, r.history != x.cfg.History:
			hasInvalid = true
		default:
			runs = append(runs, r)
		}
	}
	return runs, hasInvalid, nil
}

// chainRuns selects adjacent runs from the start of l. A crash can leave both the inputs and the result of a merge,
// or bring back runs that were discarded.
func chainRuns(found []*run, l *log.Log) (chain []*run) {
	for end := l.FirstUndeletedOffset(); ; {
		var longest *run
		for _, r := range found {
			fits := r.base == end || r.history && r.base < end && end < r.end // its first records may have been deleted
			if len(chain) > 0 {
				fits = r.base == end && r.salt == chain[0].salt
			}
			if fits && r.sharesHistory(l) && (longest == nil || r.end > longest.end) {
				longest = r
			}
		}
		if longest == nil {
			return chain
		}
		chain, end = append(chain, longest), longest.end
	}
}

// hasLastRecord implements rule K7.
func (x *Index) hasLastRecord(r *run) (bool, error) {
	if r.last.location == nowhere || r.last.location.offset() < x.cfg.Log.FirstUndeletedOffset() {
		return true, nil
	}
	reader := recordReader{index: x}
	rec, err := reader.read(r.last.location.offset())
	switch {
	case log.Unreadable(err): // lookups of other keys can still be served
		return true, nil
	case errors.Is(err, ErrBehind): // it was committed when it was indexed
		return false, nil
	case err != nil:
		return false, err
	case rec == nil:
		return x.hasExpired(r.last.location), nil
	}
	return r.salt.hash(rec.Key) == r.last.hash && rec.Timestamp == r.lastTimestamp, nil
}
