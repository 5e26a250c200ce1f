package trips

import (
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
)

// Read reads trips from a CSV file in UTF-8, accepting the variants that editors and spreadsheets
// write. An error for an invalid value names the file, line, column and cause.
func Read(file string) ([]Trip, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	trips, err := parseTrips(string(data))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return trips, nil
}

var requiredColumns = []string{"pickup", "pickup_zone", "dropoff_zone", "passengers", "total"}

// parseTrips parses CSV text in two passes. The first infers the order of day and month in the
// dates, and the second parses the rows.
func parseTrips(text string) ([]Trip, error) {
	text = strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n").Replace(text)
	if i := strings.IndexAny(text, "\x00\uFFFD"); i >= 0 { // The latter also matches invalid UTF-8.
		return nil, fmt.Errorf("line %d is not UTF-8 text; save the file as UTF-8", 1+strings.Count(text[:i], "\n"))
	}
	r := findCSVHeader(text)
	if r.err != nil {
		return nil, r.err
	}
	var dates dateParser
	for scan := findCSVHeader(text); scan.nextRow(); {
		dates.observe(strings.TrimSpace(scan.row[scan.columnIndex["pickup"]]))
	}
	var trips []Trip
	for r.nextRow() {
		trips = append(trips, Trip{
			Pickup:     parseField(r, "pickup", dates.parse),
			Zone:       parseField(r, "pickup_zone", parseZone),
			To:         parseField(r, "dropoff_zone", parseZone),
			Passengers: parseField(r, "passengers", parseCount),
			Cents:      parseField(r, "total", r.parseCents),
		})
	}
	if r.err == nil && len(trips) == 0 {
		r.err = fmt.Errorf("line %d: there are no trips", r.headerLine+1)
	}
	return trips, r.err
}

// A tripReader reads CSV rows and stops at the first error.
type tripReader struct {
	csv         *csv.Reader
	columnIndex map[string]int // index of each required column
	headerLine  int            // line number of the header
	row         []string
	err         error
}

// findCSVHeader returns a reader positioned after the header, which is the first line that names
// all required columns. It searches the first 100 lines, because titles or Excel's "sep=" line may
// precede the header. If no line qualifies, the reader holds the error for the line that names the
// most columns.
func findCSVHeader(text string) (best *tripReader) {
	separators := ",;\t|"
	if rest, ok := strings.CutPrefix(strings.TrimPrefix(text, `"`), "sep="); ok && rest != "" {
		separators += rest[:1]
	}
	for skipped := range 100 {
		for _, separator := range separators {
			// Replace the skipped lines with blank ones, so that errors report the original line
			// numbers.
			in := io.MultiReader(strings.NewReader(strings.Repeat("\n", skipped)), strings.NewReader(text))
			r := &tripReader{csv: csv.NewReader(in), columnIndex: make(map[string]int), headerLine: 1}
			r.csv.Comma, r.csv.TrimLeadingSpace = separator, separator > ' '
			if r.err = r.readHeader(); r.err == nil {
				return r
			}
			if best == nil || len(r.columnIndex) > len(best.columnIndex) {
				best = r
			}
		}
		if _, text, _ = strings.Cut(text, "\n"); text == "" {
			break
		}
	}
	return best
}

// readHeader reads the header row and locates the required columns. It ignores case and treats
// spaces as underscores.
func (r *tripReader) readHeader() (problem error) {
	names, err := r.csv.Read()
	if err == nil {
		r.headerLine, _ = r.csv.FieldPos(0)
	} else if !errors.Is(err, io.EOF) {
		return err
	}
	for i, name := range names {
		names[i] = strings.Join(strings.Fields(strings.ToLower(name)), "_")
	}
	for _, name := range slices.Backward(requiredColumns) { // Iterate backward, so that the first column's error wins.
		index := slices.Index(names, name)
		if index < 0 {
			problem = fmt.Errorf("line %d: the header has no column %q", r.headerLine, name)
			continue
		}
		if slices.Contains(names[index+1:], name) {
			problem = fmt.Errorf("line %d: the header has the column %q twice", r.headerLine, name)
		}
		r.columnIndex[name] = index
	}
	return problem
}

// nextRow advances to the next non-empty row. It returns false at the end of the file or after an
// error.
func (r *tripReader) nextRow() bool {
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

// parseField parses the named column of the current row. It stores the first error in r.err.
func parseField[T any](r *tripReader, column string, parse func(string) (T, error)) T {
	index := r.columnIndex[column]
	text := strings.TrimSpace(r.row[index])
	v, err := parse(text)
	if err != nil && r.err == nil {
		line, _ := r.csv.FieldPos(index)
		r.err = fmt.Errorf("line %d, column %q: %.40q %w", line, column, text, err)
	}
	return v
}

// parseZone normalizes white space, because the zone is used as a record key.
func parseZone(text string) (string, error) {
	return strings.Join(strings.Fields(text), " "), nil
}

// parseCount parses a number of passengers. It accepts 1.0, because spreadsheets write integers
// that way.
func parseCount(text string) (int, error) {
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || n != math.Trunc(n) || n < 0 || n > 1000 {
		return 0, errors.New("is not a number of passengers")
	}
	return int(n), nil
}

// thousandsSeparatedAmount matches an amount with thousands separators. It requires decimals,
// without which the separator would be ambiguous.
var thousandsSeparatedAmount = regexp.MustCompile(`^-?\d{1,3}(([,\pZ]\d{3})+\.|([.\pZ]\d{3})+,)\d\d?$`)

// parseCents parses an amount and returns it in cents. In a semicolon-separated file it also
// accepts a decimal comma, as in 12,95, because spreadsheets use the two conventions together.
func (r *tripReader) parseCents(text string) (int, error) {
	text = strings.Replace(text, "\u2212", "-", 1)
	if thousandsSeparatedAmount.MatchString(text) {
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
