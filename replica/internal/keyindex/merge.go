package keyindex

import (
	"context"
	"slices"

	"github.com/samsalog/samsa/log"
)

const (
	// sizeRatio is the factor by which a run must exceed all later ones together. A million keys then take at most
	// four runs, and each entry is written about fifteen times.
	sizeRatio = 8
	// maxMergeInputs limits the open files of a merge.
	maxMergeInputs = 8
	// entriesPerCancellationCheck takes about a millisecond.
	entriesPerCancellationCheck = 16 << 10

	mergeTempName = "merge.tmp"
)

// A merge combines adjacent runs into one.
type merge struct {
	inputs []*run // oldest first; nil if there is nothing to merge

	// dropsTombstones is set if no earlier run can have a value that an expired tombstone still has to hide.
	dropsTombstones bool
}

// planMerge starts at the oldest run that is too small, among the merges that may fit on the disk.
func (x *Index) planMerge() (m merge) {
	var later int64
	for i := len(x.runs) - 2; i >= 0; i-- {
		later += x.runs[i+1].entries
		inputs := x.runs[i:min(i+maxMergeInputs, len(x.runs))]
		if x.runs[i].entries <= sizeRatio*later && !x.shortage.excludes(totalEntries(inputs)) {
			m = merge{inputs: inputs, dropsTombstones: i == 0}
		}
	}
	m.inputs = slices.Clone(m.inputs)
	return m
}

func totalEntries(runs []*run) (total int64) {
	for _, r := range runs {
		total += r.entries
	}
	return total
}

// merge holds the lock only to replace the inputs, so lookups continue meanwhile. The result is durable before they
// are removed. Otherwise a power failure could have the whole log read again.
func (x *Index) merge(ctx context.Context, m merge) error {
	first, last := m.inputs[0], m.inputs[len(m.inputs)-1]
	merged := &run{salt: last.salt, base: first.base, checkpoint: last.checkpoint, liveKeys: last.liveKeys}
	w, err := x.createRun(mergeTempName, merged, totalEntries(m.inputs))
	if err != nil {
		return err
	}
	defer w.release()
	if err := x.writeMerged(ctx, m, w); err != nil {
		return x.withLock(ctx, func() error { return err })
	}
	replaced := false
	err = x.withLock(ctx, func() error {
		end := slices.Index(x.runs, last) + 1
		if end == 0 { // discarded meanwhile
			return nil
		}
		if err := w.publish(); err != nil {
			return err
		}
		x.runs = slices.Replace(x.runs, end-len(m.inputs), end, merged)
		replaced = true
		return nil
	})
	if !replaced {
		return err
	}
	if err := log.SyncDir(x.cfg.FS, x.dir); err != nil {
		return err
	}
	return x.withLock(context.WithoutCancel(ctx), func() error {
		x.removeFiles(slices.DeleteFunc(m.inputs, func(r *run) bool { return hasName(x.runs, r.name()) })) // a rebuild may reuse a name
		return nil
	})
}

// writeMerged writes the newest entry of each hash or, for a history, all entries of undeleted records.
func (x *Index) writeMerged(ctx context.Context, m merge, w *runWriter) error {
	inputs := make([]mergeInput, len(m.inputs))
	for i, r := range m.inputs {
		reader, err := x.openRun(r, sequentialBlocks)
		if err != nil {
			return err
		}
		defer reader.file.Close()
		inputs[i].reader = reader
		if inputs[i].head, err = reader.next(); err != nil {
			return err
		}
	}
	takeNext := takeNewestOfLeastHash
	if x.cfg.History {
		takeNext = takeLeastEntry
	}
	for n := 0; ; n++ {
		if n%entriesPerCancellationCheck == 0 && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		e, err := takeNext(inputs)
		switch {
		case err != nil:
			return err
		case e.location == nowhere:
			return w.finish(true)
		case e.location.offset() < w.run.start:
			continue
		case m.dropsTombstones && x.hasExpired(e.location):
			continue
		}
		if err := w.add(e); err != nil {
			return err
		}
	}
}

// A mergeInput is a run with its next entry.
type mergeInput struct {
	reader *runReader
	head   entry
}

// takeNewestOfLeastHash advances all inputs past the least hash. The location is nowhere once they are exhausted.
func takeNewestOfLeastHash(inputs []mergeInput) (least entry, err error) {
	for _, in := range inputs {
		if in.head.location != nowhere && (least.location == nowhere || in.head.hash.compare(least.hash) <= 0) {
			least = in.head
		}
	}
	for i := range inputs {
		if in := &inputs[i]; in.head.hash == least.hash {
			if in.head, err = in.reader.next(); err != nil {
				return entry{}, err
			}
		}
	}
	return least, nil
}

// takeLeastEntry advances the input with the least entry. The location is nowhere once all are exhausted.
func takeLeastEntry(inputs []mergeInput) (least entry, err error) {
	var from *mergeInput
	for i := range inputs {
		if in := &inputs[i]; in.head.location != nowhere && (from == nil || compareEntries(in.head, from.head) < 0) {
			from = in
		}
	}
	if from != nil {
		least = from.head
		from.head, err = from.reader.next()
	}
	return least, err
}

// dropDeletedRuns removes the runs of a history whose records have all been deleted, except for the last run. The
// caller must hold updateLock, because a merge relies on its inputs.
func (x *Index) dropDeletedRuns() {
	for len(x.runs) > 1 && x.runs[0].end <= x.checkpoint.start {
		x.removeFiles(x.runs[:1])
		x.runs = x.runs[1:]
	}
}

// hasExpired reports whether l is a tombstone that compaction may have removed.
func (x *Index) hasExpired(l location) bool {
	return !x.cfg.History && l.isTombstone() && l.offset() < x.cfg.Log.RemovedBelow()
}
