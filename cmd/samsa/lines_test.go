package main

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

func TestScanLinesAcceptsAnyLineEnding(t *testing.T) {
	scan := func(r io.Reader) (all []string, err error) {
		in := scanLines(r, 8)
		for in.Scan() {
			all = append(all, in.Text())
		}
		return all, in.Err()
	}
	for text, want := range map[string][]string{
		"":                   nil,
		"a\n\nb\r\nc":        {"a", "", "b", "c"},
		"a\r\rb\r":           {"a", "", "b"},
		"aaa\rbbb\rccc\rddd": {"aaa", "bbb", "ccc", "ddd"},
		"a\rb\nc\rd":         {"a\rb", "c\rd"},
	} {
		for _, r := range []io.Reader{strings.NewReader(text), iotest.OneByteReader(strings.NewReader(text))} {
			got, err := scan(r)
			require.NoError(t, err)
			require.Equal(t, want, got, "%q", text)
		}
	}
	_, err := scan(strings.NewReader("123456789\n"))
	require.ErrorContains(t, err, "longer than 8 bytes")
	broken := errors.New("broken")
	got, err := scan(io.MultiReader(strings.NewReader("a\nhalf"), iotest.ErrReader(broken)))
	require.ErrorIs(t, err, broken)
	require.Equal(t, []string{"a"}, got)
}

// Windows editors write CRLF line endings and a byte-order mark, which are not part of the records.
func TestProduceStripsCRLFAndByteOrderMark(t *testing.T) {
	_, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("topic create orders")
	s.stdin = "\ufeffone\r\n\ufefftwo\r\n\r\n"
	s.mustRun("produce orders")
	require.Equal(t, "one\n\ufefftwo\n\n", s.mustRun("consume orders -from start -until now -raw"))
	s.stdin = "\ufeff" + `{"Value":"<b>"}` + "\r\n"
	s.mustRun("produce orders -json")
	require.Contains(t, s.mustRun("consume orders -from start -until now -json"), `"Value":"<b>"}`)
	s.stdin = "\xff\xfeo\x00n\x00e\x00\n\x00"
	s.requireExit(1, "line 1: the input is in UTF-16; save it as UTF-8", "produce orders")
}
