package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/samsalog/samsa"
)

// A console is what the program reads from and writes to.
type console struct {
	in       io.Reader
	out, err io.Writer
	answers  bool          // a person can answer questions
	clears   bool          // out is a terminal, and -watch begins at its top
	every    time.Duration // how often the terminal shows the progress of long work; 0: never
}

func usage(w io.Writer) {
	fmt.Fprint(w, "usage: samsa COMMAND [flags]\n\n")
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, cmd := range commands {
		fmt.Fprintf(t, "  %s\t%s\n", cmd.usage(), cmd.about)
	}
	_ = t.Flush()
	fmt.Fprint(w, "\nsamsa COMMAND -help lists the flags of a command.\n")
}

// fail prints an error, and returns its exit code.
func (con console) fail(err error) int {
	if err == nil {
		return 0
	}
	text := strings.TrimPrefix(err.Error(), "handle: ") // of package handle
	if text = strings.TrimSpace(strings.TrimPrefix(text, "samsa: ")); text != "" {
		for line := range strings.Lines(text) {
			fmt.Fprintln(con.err, "samsa:", plain(strings.TrimSpace(line)))
		}
	}
	var bad misuse
	var found problem
	switch {
	case errors.As(err, &bad):
		return 2
	case errors.As(err, &found):
		return 3
	case errors.Is(err, errChange), errors.Is(err, samsa.ErrOutcomeUnknown):
		return 4
	}
	return 1
}

// plain returns text that a terminal shows as it is. Control characters, and those that change the
// direction of the text, are escaped as in Go.
func plain(text string) string {
	clean := func(r rune) bool { return r != utf8.RuneError && strconv.IsPrint(r) }
	if strings.IndexFunc(text, func(r rune) bool { return !clean(r) }) < 0 {
		return text
	}
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		if clean(r) {
			b.WriteRune(r)
		} else {
			quoted := strconv.Quote(text[:size])
			b.WriteString(quoted[1 : len(quoted)-1])
		}
		text = text[size:]
	}
	return b.String()
}

// print writes v as a line of JSON, or has people write a table.
func (c *call) print(v any, people func(row func(cells ...any))) error {
	if c.json {
		b, err := encode(v)
		if err == nil {
			_, err = c.out.Write(append(escaped(b), '\n'))
		}
		return err
	}
	t := tabwriter.NewWriter(c.out, 0, 0, 2, ' ', 0)
	people(func(cells ...any) {
		texts := make([]string, len(cells))
		for i, cell := range cells {
			texts[i] = plain(fmt.Sprint(cell))
		}
		fmt.Fprintln(t, strings.Join(texts, "\t"))
	})
	return t.Flush()
}

// encode returns v as JSON. The characters of HTML stay as they are, because a terminal is no browser.
func encode(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}

// A named is a line of a list in JSON.
type named struct{ Name string }

// list prints names, one a line.
func (c *call) list(names []string) error {
	for _, name := range names {
		if err := c.print(named{name}, func(row func(...any)) { row(name) }); err != nil {
			return err
		}
	}
	return nil
}

// escaped returns JSON that a terminal shows as it is. JSON leaves some control characters as they are.
func escaped(b []byte) []byte {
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

// say tells a person what has been done.
func (c *call) say(format string, args ...any) {
	if !c.json {
		fmt.Fprintln(c.out, plain(fmt.Sprintf(format, args...)))
	}
}

// warn writes to standard error, so that scripts see the same output.
func (c *call) warn(format string, args ...any) {
	c.work.hide()
	fmt.Fprintln(c.err, "samsa: warning:", plain(fmt.Sprintf(format, args...)))
}

// confirm asks whether to make a change. It returns an error if the answer is no.
func (c *call) confirm(format string, args ...any) error {
	question := plain(fmt.Sprintf(format, args...))
	switch {
	case c.yes:
		return nil
	case !c.answers:
		return misuse(fmt.Sprintf("%s? Add -yes to do it", question))
	}
	c.work.hide()
	fmt.Fprintf(c.err, "%s? [y/N] ", question)
	for line, err := range lines(c.life, c.in) {
		if answer := strings.ToLower(strings.TrimSpace(string(line))); err == nil && (answer == "y" || answer == "yes") {
			c.restart() // the person's time does not count
			return nil
		}
		break
	}
	return errors.New("nothing was changed")
}

// changed returns the error of a change, marked if the change may have happened.
func (c *call) changed(err error) error {
	if err != nil && c.ctx.Err() != nil {
		return fmt.Errorf("%w\n%w", err, errChange)
	}
	return err
}
