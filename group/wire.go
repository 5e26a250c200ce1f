package group

import "github.com/samsalog/samsa/transport/wire"

func encodeStrings(w *wire.Writer, all []string) {
	w.Count(len(all))
	for _, s := range all {
		w.String(s)
	}
}

func decodeStrings(r *wire.Reader, limit int) []string {
	return wire.List(r, limit, 1, func() string { return r.String(maxName) })
}

// optional returns nil for an absent list and a non-nil slice for a present one, even if it is
// empty.
func optional[T any](present bool, list []T) []T {
	if !present {
		return nil
	}
	if list == nil {
		return []T{}
	}
	return list
}
