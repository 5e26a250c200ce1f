package archive

import (
	"math"

	"github.com/samsalog/samsa/internal/base/wire"
)

func writeList[T any](w *wire.Writer, list []T, write func(T, *wire.Writer)) {
	w.Count(len(list))
	for _, v := range list {
		write(v, w)
	}
}

func readList[T any](d *decoder, read func() T) []T {
	return wire.List(d.Reader, math.MaxInt32, 1, read)
}

// writeEdits writes the edits that turn old into current, and reports whether they skip an element.
// Both lists are sorted by compare.
func writeEdits[T comparable](w *wire.Writer, old, current []T, compare func(a, b T) int, write func(T, *wire.Writer)) (skipped bool) {
	type edit struct {
		keep, skip int32
		insert     []T
	}
	var edits []edit
	aligned := func() bool { return len(old) > 0 && len(current) > 0 && old[0] == current[0] }
	for {
		var e edit
		for ; aligned(); e.keep++ {
			old, current = old[1:], current[1:]
		}
		if len(old) == 0 && len(current) == 0 {
			break
		}
		inserted := current
		for !aligned() && len(old)+len(current) > 0 {
			if len(current) == 0 || len(old) > 0 && compare(old[0], current[0]) <= 0 {
				old, e.skip, skipped = old[1:], e.skip+1, true
			} else {
				current = current[1:]
			}
		}
		e.insert = inserted[:len(inserted)-len(current)]
		edits = append(edits, e)
	}
	writeList(w, edits, func(e edit, w *wire.Writer) {
		w.Int32(e.keep)
		w.Int32(e.skip)
		writeList(w, e.insert, write)
	})
	return skipped
}

// readEdits applies edits to old, whose elements it leaves unchanged. The usual edits, which drop a
// prefix and append, take no time for the elements that they keep.
func readEdits[T any](d *decoder, old []T, read func() T) []T {
	var list []T
	keep := func(n int) {
		if len(list) == 0 && n == len(old) {
			list = old
		} else {
			list = append(list, old[:n]...)
		}
	}
	for range d.Count(math.MaxInt32, 1) {
		kept, skipped := int(d.Int32()), int(d.Int32())
		if !d.require(kept >= 0 && skipped >= 0 && kept <= len(old) && skipped <= len(old)-kept, "edit") {
			return nil
		}
		keep(kept)
		old = old[kept+skipped:]
		list = append(list, readList(d, read)...)
	}
	keep(len(old))
	return list
}
