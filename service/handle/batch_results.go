package handle

import (
	"errors"
	"fmt"
	"slices"
)

// Results holds the result of each record of a batch, in the same order. A nil entry means that the
// record is handled.
//
// Results may be wrapped. An error that is joined with them, as in errors.Join(results, tx.Commit()),
// applies to every record.
type Results []error

func (r Results) Error() string {
	failed := r.Unwrap()
	if len(failed) == 0 {
		return fmt.Sprintf("none of %d records failed", len(r))
	}
	return fmt.Sprintf("%d of %d records failed: %v", len(failed), len(r), failed[0])
}

// Unwrap returns the non-nil results.
func (r Results) Unwrap() []error {
	return slices.DeleteFunc(slices.Clone(r), func(err error) bool { return err == nil })
}

// splitResults converts the error of a BatchFunc to the results of its n records. shared reports
// whether they include an error of the whole batch, which any one of the records may have caused.
func splitResults(err error, n int) (results Results, shared bool) {
	if _, ok := errors.AsType[Results](err); !ok {
		if n > 1 && joinsPermanent(err) { // probably that of one record, which smaller batches will isolate
			err = errors.New(err.Error())
		}
		return slices.Repeat(Results{err}, n), err != nil
	}
	switch e := err.(type) {
	case Results:
		switch {
		case e == nil:
			return make(Results, n), false
		case len(e) != n:
			return splitResults(fmt.Errorf("the handler returned %d results for %d records", len(e), n), n)
		}
		return e, false
	case interface{ Unwrap() []error }:
		return splitJoinedResults(e.Unwrap(), n)
	case interface{ As(any) bool }:
		// Some packages join errors in a chain, whose links expose their own error only through As.
		var own Results
		if e.As(&own) {
			return splitJoinedResults([]error{own, errors.Unwrap(err)}, n)
		}
		return splitJoinedResults([]error{errors.New(err.Error()), errors.Unwrap(err)}, n)
	}
	return splitResults(errors.Unwrap(err), n)
}

// joinsPermanent reports whether err contains a permanent error only as one of its joined errors.
func joinsPermanent(err error) bool {
	for e := err; e != nil; e = errors.Unwrap(e) {
		if _, direct := e.(*permanentError); direct {
			return false
		}
	}
	_, ok := errors.AsType[*permanentError](err)
	return ok
}

func splitJoinedResults(errs []error, n int) (results Results, shared bool) {
	results = make(Results, n)
	for _, err := range errs {
		part, partIsShared := splitResults(err, n)
		shared = shared || partIsShared
		for i := range results {
			results[i] = errors.Join(results[i], part[i])
		}
	}
	return results, shared
}
