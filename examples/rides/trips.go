package main

import (
	"encoding/binary"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
)

// readTrips reads a CSV file as editors and spreadsheets save it. An error names the
// file, the line, the column and the cause.
func readTrips(file string) ([]Ride, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	trips, err := parseTrips(decodeText(data))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return trips, nil
}

// decodeText returns UTF-8 text with plain line ends. A byte-order mark tells UTF-16
// from UTF-8.
func decodeText(data []byte) string {
	text := string(data)
	for mark, order := range map[string]binary.ByteOrder{"\xff\xfe": binary.LittleEndian, "\xfe\xff": binary.BigEndian} {
		if strings.HasPrefix(text, mark) {
			units := make([]uint16, len(data)/2)
			_, _ = binary.Decode(data, order, units)
			text = string(utf16.Decode(units))
			break
		}
	}
	return strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n").Replace(text)
}

var columns = []string{"pickup", "pickup_zone", "dropoff_zone", "passengers", "total"}

func parseTrips(text string) ([]Ride, error) {
	r := findTable(text)
	if r.err != nil {
		return nil, r.err
	}
	var dates dateOrder
	for scan := findTable(text); scan.next(); {
		dates.observe(strings.TrimSpace(scan.row[scan.place["pickup"]]))
	}
	var trips []Ride
	for r.next() {
		trips = append(trips, Ride{
			Pickup:     value(r, "pickup", dates.parse),
			Zone:       value(r, "pickup_zone", parseZone),
			To:         value(r, "dropoff_zone", parseZone),
			Passengers: value(r, "passengers", parseCount),
			Cents:      value(r, "total", r.parseCents),
		})
	}
	if r.err == nil && len(trips) == 0 {
		r.err = fmt.Errorf("line %d: there are no trips", r.header+1)
	}
	return trips, r.err
}

// A tripReader reads a file row by row, until the first error.
type tripReader struct {
	csv    *csv.Reader
	place  map[string]int // of each column that a Ride needs
	header int            // line number
	row    []string
	err    error
}

// findTable returns a reader at the first row after the header. The header is the line, among
// the first 100, that names the most columns; titles and Excel's "sep=" line come before it.
func findTable(text string) (best *tripReader) {
	separators := ",;\t|"
	if rest, ok := strings.CutPrefix(strings.TrimPrefix(text, `"`), "sep="); ok && rest != "" {
		separators += rest[:1]
	}
	for skipped := range 100 {
		for _, separator := range separators {
			// Blank lines replace the skipped ones, so that errors have the file's line numbers.
			in := io.MultiReader(strings.NewReader(strings.Repeat("\n", skipped)), strings.NewReader(text))
			r := &tripReader{csv: csv.NewReader(in), place: make(map[string]int), header: 1}
			r.csv.Comma, r.csv.TrimLeadingSpace = separator, separator > ' '
			if r.err = r.readHeader(); r.err == nil {
				return r
			}
			if best == nil || len(r.place) > len(best.place) {
				best = r
			}
		}
		if _, text, _ = strings.Cut(text, "\n"); text == "" {
			break
		}
	}
	return best
}

func (r *tripReader) readHeader() (problem error) {
	names, err := r.csv.Read()
	if err == nil {
		r.header, _ = r.csv.FieldPos(0)
	} else if !errors.Is(err, io.EOF) {
		return err
	}
	for i, name := range names {
		names[i] = strings.Join(strings.Fields(strings.ToLower(name)), "_")
	}
	for _, name := range slices.Backward(columns) { // The first column's problem is reported.
		at := slices.Index(names, name)
		if at < 0 {
			problem = fmt.Errorf("line %d: the header has no column %q", r.header, name)
			continue
		}
		if slices.Contains(names[at+1:], name) {
			problem = fmt.Errorf("line %d: the header has the column %q twice", r.header, name)
		}
		r.place[name] = at
	}
	return problem
}

// next reads the next row that is not empty. It returns false at the end of the file
// and after an error.
func (r *tripReader) next() bool {
	for r.err == nil {
		r.row, r.err = r.csv.Read()
		empty := strings.TrimSpace(strings.Join(r.row, "")) == ""
		switch {
		case errors.Is(r.err, io.EOF):
			r.err = nil
			return false
		case empty && errors.Is(r.err, csv.ErrFieldCount):
			r.err = nil
		case r.err == nil && !empty:
			return true
		}
	}
	return false
}

// value parses one field of the current row.
func value[T any](r *tripReader, column string, parse func(string) (T, error)) T {
	at := r.place[column]
	text := strings.TrimSpace(r.row[at])
	v, err := parse(text)
	if err != nil && r.err == nil {
		line, _ := r.csv.FieldPos(at)
		r.err = fmt.Errorf("line %d, column %q: %.40q %w", line, column, text, err)
	}
	return v
}

// parseZone treats all kinds of space alike, because the zone is the key of a record.
func parseZone(text string) (string, error) {
	if strings.ContainsRune(text, '\uFFFD') { // It also finds bytes that are not UTF-8.
		return "", errors.New("is not UTF-8 text; save the file as UTF-8")
	}
	return strings.Join(strings.Fields(text), " "), nil
}

// parseCount also takes 1.0, because spreadsheets write whole numbers like that.
func parseCount(text string) (int, error) {
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || n != math.Trunc(n) || n < 0 || n > 1000 {
		return 0, errors.New("is not a number of passengers")
	}
	return int(n), nil
}

// grouped matches an amount with thousands separators. The decimals make it unambiguous.
var grouped = regexp.MustCompile(`^-?\d{1,3}(([,\pZ]\d{3})+\.|([.\pZ]\d{3})+,)\d\d?$`)

// parseCents also takes 12,95 if semicolons separate the columns, because spreadsheets use both together.
func (r *tripReader) parseCents(text string) (int, error) {
	text = strings.Replace(text, "\u2212", "-", 1)
	if grouped.MatchString(text) {
		point := strings.LastIndexAny(text, ".,")
		text = strings.Join(strings.FieldsFunc(text[:point], func(r rune) bool { return r != '-' && (r < '0' || r > '9') }), "") + "." + text[point+1:]
	} else if r.csv.Comma == ';' {
		text = strings.Replace(text, ",", ".", 1)
	}
	dollars, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(dollars) || math.Abs(dollars) > 1e9 {
		return 0, errors.New("is not an amount such as 12.95")
	}
	return int(math.Round(dollars * 100)), nil
}
