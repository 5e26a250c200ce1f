package cli

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf16"
	"unicode/utf8"
)

// A Console holds the program's standard streams and their terminal capabilities.
type Console struct {
	In               io.Reader
	Out, Err         io.Writer
	Interactive      bool          // In is a terminal, so the user can confirm changes
	CanClearScreen   bool          // Out is a terminal, which -watch clears before each refresh
	ProgressInterval time.Duration // time between updates of the progress line; 0 disables it
	FallbackAddr     string        // the broker to try without -addr; empty in tests, which must not reach a real one
	JSON             bool          // the flag -json is set

	progress        *progressLine // nil if standard error is not a terminal
	nextProgressLog time.Time     // when ReportProgress may next write a line; zero before its first call
}

// StandardConsole returns the console of the process.
func StandardConsole() Console {
	c := Console{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Interactive: isTerminal(os.Stdin), CanClearScreen: isTerminal(os.Stdout), FallbackAddr: DefaultAddr}
	if isTerminal(os.Stderr) {
		c.ProgressInterval = 200 * time.Millisecond
	}
	return c
}

// isTerminal reports whether f is a character device other than the null device, and so probably a
// terminal.
func isTerminal(f *os.File) bool {
	info, err := f.Stat()
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return false
	}
	null, err := os.Stat(os.DevNull)
	return err != nil || !os.SameFile(info, null)
}

// BufferOutput collects the output until flush is called, unless it goes to a terminal. It is for commands that
// never wait for new records, because a reader of the output would wait too.
func (c *Console) BufferOutput() (flush func() error) {
	if c.CanClearScreen {
		return func() error { return nil }
	}
	direct := c.Out
	buffered := bufio.NewWriterSize(direct, 64<<10)
	c.Out = buffered
	return func() error {
		c.Out = direct
		return buffered.Flush()
	}
}

// EscapeText makes text safe to print on a terminal. Control characters, including those that
// change the text direction, are escaped as in Go.
func EscapeText(text string) string {
	if isPrintableASCII(text) {
		return text
	}
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		if r != utf8.RuneError && strconv.IsPrint(r) {
			b.WriteRune(r)
		} else {
			quoted := strconv.Quote(text[:size])
			b.WriteString(quoted[1 : len(quoted)-1])
		}
		text = text[size:]
	}
	return b.String()
}

func isPrintableASCII[T string | []byte](text T) bool {
	for i := range len(text) {
		if text[i] < ' ' || text[i] > '~' {
			return false
		}
	}
	return true
}

// PrintJSONOrTable writes v as a line of JSON if -json is set. Otherwise it calls table to produce
// the rows of a table.
func (c *Console) PrintJSONOrTable(v any, table func(row func(cells ...any))) error {
	if c.JSON {
		b, err := EncodeJSON(v)
		if err == nil {
			_, err = c.Out.Write(append(EscapeJSON(b), '\n'))
		}
		return err
	}
	t := tabwriter.NewWriter(c.Out, 0, 0, 2, ' ', 0)
	table(func(cells ...any) {
		texts := make([]string, len(cells))
		for i, cell := range cells {
			texts[i] = EscapeText(fmt.Sprint(cell))
		}
		fmt.Fprintln(t, strings.Join(texts, "\t"))
	})
	return t.Flush()
}

// PrintList writes one line of JSON per item if -json is set, and otherwise a table with one row per item.
func PrintList[T any](c *Console, items []T, header []any, cells func(T) []any) error {
	if c.JSON {
		for _, item := range items {
			if err := c.PrintJSONOrTable(item, nil); err != nil {
				return err
			}
		}
		return nil
	}
	return c.PrintJSONOrTable(nil, func(row func(...any)) {
		row(header...)
		for _, item := range items {
			row(cells(item)...)
		}
	})
}

// PrintResult writes v as a line of JSON if -json is set, and otherwise a message.
func (c *Console) PrintResult(v any, format string, args ...any) error {
	return c.PrintJSONOrTable(v, func(row func(...any)) { row(fmt.Sprintf(format, args...)) })
}

// EncodeJSON returns v as JSON, without escaping HTML characters.
func EncodeJSON(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}

// EscapeJSON makes JSON safe to print on a terminal, by escaping the non-printable characters that
// encoding/json leaves alone.
func EscapeJSON(b []byte) []byte {
	if isPrintableASCII(b) {
		return b
	}
	var out []byte
	for _, r := range string(b) {
		if r < 0x7f || strconv.IsPrint(r) {
			out = utf8.AppendRune(out, r)
			continue
		}
		for _, unit := range utf16.Encode([]rune{r}) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	return out
}

// PrintInfo prints a status message, unless -json is set.
func (c *Console) PrintInfo(format string, args ...any) {
	if !c.JSON {
		fmt.Fprintln(c.Out, EscapeText(fmt.Sprintf(format, args...)))
	}
}

// Warn prints a warning to standard error, so that it does not change the output that scripts read.
func (c *Console) Warn(format string, args ...any) {
	c.progress.hide()
	fmt.Fprintln(c.Err, "samsa: warning:", EscapeText(fmt.Sprintf(format, args...)))
}

// UnknownCell stands for a value that a broker did not report. It must never read as 0.
const UnknownCell = "?"

// Ask puts a question to the user, and returns an error unless the answer is yes.
func (c *Console) Ask(ctx context.Context, question string) error {
	c.HideProgress()
	fmt.Fprintf(c.Err, "%s? [y/N] ", EscapeText(question))
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(c.In).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case text := <-answer:
		if text == "y" || text == "yes" {
			return nil
		}
	case <-ctx.Done():
	}
	return errors.New("nothing was changed")
}
