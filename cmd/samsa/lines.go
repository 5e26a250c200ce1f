package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
)

// maxLineBytes bounds the memory for one line. The largest record, 64 MiB, fits in base64.
const maxLineBytes = 128 << 20

// readLines iterates over the lines of r, without their line endings. It stops when ctx is done,
// even if a read is blocked.
func readLines(ctx context.Context, r io.Reader) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		in := scanLines(r, maxLineBytes)
		read := make(chan []byte)
		go func() {
			defer close(read)
			for in.Scan() {
				select {
				case read <- bytes.Clone(in.Bytes()):
				case <-ctx.Done():
					return
				}
			}
		}()
		for {
			select {
			case text, ok := <-read:
				if !ok && in.Err() != nil {
					yield(nil, in.Err())
				}
				if !ok || !yield(text, nil) {
					return
				}
			case <-ctx.Done():
				return
			}
		}
	}
}

// scanLines splits r at LF and CRLF. A lone CR ends lines only if the first limit bytes have no
// LF; otherwise it is part of a value, as in the output of consume -raw.
func scanLines(r io.Reader, limit int) *bufio.Scanner {
	in := bufio.NewScanner(r)
	in.Buffer(make([]byte, min(64<<10, limit)), limit)
	ending, first, searched := byte('\n'), true, 0
	in.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		at := bytes.IndexByte(data[searched:], ending)
		if at < 0 && first && (atEOF || len(data) >= limit) {
			ending, searched = '\r', 0
			at = bytes.IndexByte(data, ending)
		}
		switch {
		case at >= 0:
			at += searched
		case len(data) >= limit:
			return 0, nil, fmt.Errorf("the line is longer than %d bytes; put each record on its own line", limit)
		case atEOF && len(data) > 0 && in.Err() == nil: // A read error leaves a partial line.
			at = len(data)
		default:
			searched = len(data)
			return 0, nil, nil
		}
		first, searched = false, 0
		return min(at+1, len(data)), bytes.TrimSuffix(data[:at], []byte("\r")), nil
	})
	return in
}

// splitJSONLines also splits at each lone CR between objects: a JSON string cannot contain one.
func splitJSONLines(all iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for text, err := range all {
			if bytes.IndexByte(text, '\r') < 0 || json.Valid(text) {
				if !yield(text, err) {
					return
				}
				continue
			}
			for part := range bytes.SplitSeq(text, []byte("\r")) {
				if !yield(part, nil) {
					return
				}
			}
		}
	}
}

// trimBOM removes a byte-order mark from the start of a line. Text in UTF-16 is an error.
func trimBOM(line []byte) ([]byte, error) {
	for _, mark := range []string{"\xff\xfe", "\xfe\xff"} {
		if bytes.HasPrefix(line, []byte(mark)) {
			return nil, errors.New("the input is in UTF-16; save it as UTF-8")
		}
	}
	return bytes.TrimPrefix(line, []byte("\ufeff")), nil
}
