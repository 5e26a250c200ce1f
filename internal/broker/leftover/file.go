package leftover

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
)

// A broker keeps its ledgers in these files, in the format of log.WriteFile:
//
//	idle-groups, leftover-topics   version 1: the number of entries as a uvarint, and for each, by
//	                               name: the name, as a uvarint length and bytes; the version and the
//	                               unused time in nanoseconds, each an int64
//
// A file that lags, is missing or is damaged only delays removals.
const (
	groupsFile  = "idle-groups"
	topicsFile  = "leftover-topics"
	fileMagic   = 0x534C4654 // "SLFT"
	fileVersion = 1

	minEntrySize = 1 + 2*8
)

func encodeEntries(entries map[string]entry) []byte {
	w := wire.NewWriter(nil)
	w.Count(len(entries))
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		w.String(name)
		w.Int64(int64(entries[name].version))
		w.Int64(int64(entries[name].unused))
	}
	return w.Bytes()
}

func decodeEntries(payload []byte) (map[string]entry, error) {
	r, entries := wire.NewReader(payload), make(map[string]entry)
	for range r.Count(math.MaxInt32, minEntrySize) {
		name := r.String(math.MaxUint16)
		entries[name] = entry{version: uint64(r.Int64()), unused: time.Duration(r.Int64())}
	}
	if err := r.Done(); err != nil {
		return nil, err
	}
	return entries, nil
}
