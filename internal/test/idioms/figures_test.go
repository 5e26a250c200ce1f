package idioms

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A figure is one of the costs that the package comment describes. Lower is better.
type figure string

const (
	duration     figure = "duration"
	latency      figure = "latency"
	networkBytes figure = "bytes"
	requests     figure = "requests"
	heapBytes    figure = "heap"
	repeats      figure = "repeats"
)

var allFigures = []figure{duration, latency, networkBytes, requests, heapBytes, repeats}

// figures has the results of a run, in nanoseconds, bytes, requests or records.
type figures map[figure]int64

// maxRatio limits a figure, relative to that of the best release.
const maxRatio = 1.5

// scales has the unit in which each figure is written, and the floor up to which an increase is noise.
var scales = map[figure]struct {
	unit    string
	perUnit float64
	floor   int64
}{
	duration:     {"ms", 1e6, int64(100 * time.Millisecond)},
	latency:      {"ms", 1e6, int64(50 * time.Millisecond)},
	networkBytes: {"kB", 1e3, 50e3},
	requests:     {"", 1, 50},
	heapBytes:    {"kB", 1e3, 3e6},
	repeats:      {"", 1, 20},
}

func (f figure) isRegression(value, best int64) bool {
	return float64(value) > maxRatio*float64(best) && value-best > scales[f].floor
}

func (f figure) format(value int64) string {
	return fmt.Sprint(int64(math.Round(float64(value)/scales[f].perUnit)), scales[f].unit)
}

func (f figure) parse(text string) (int64, error) {
	number, hasUnit := strings.CutSuffix(text, scales[f].unit)
	n, err := strconv.ParseInt(number, 10, 64)
	if err != nil || !hasUnit {
		return 0, fmt.Errorf("%q is no %s such as %s", text, f, f.format(0))
	}
	return n * int64(scales[f].perUnit), nil
}

// medians returns the median of each figure. The number of runs is odd.
func medians(runs []figures) figures {
	result := make(figures)
	for f := range runs[0] {
		var values []int64
		for _, r := range runs {
			values = append(values, r[f])
		}
		slices.Sort(values)
		result[f] = values[len(values)/2]
	}
	return result
}

// regressions describes the figures of got that are too far above those of best.
func regressions(got, best figures) (all []string) {
	for _, f := range allFigures {
		value, isMeasured := got[f]
		limit, isRecorded := best[f]
		if isMeasured && isRecorded && f.isRegression(value, limit) {
			all = append(all, fmt.Sprintf("%s is %s, and the best release has %s", f, f.format(value), f.format(limit)))
		}
	}
	return all
}

// columns returns the text of each figure.
func (fs figures) columns() (texts []string) {
	for _, f := range allFigures {
		text := noFigure
		if value, ok := fs[f]; ok {
			text = f.format(value)
		}
		texts = append(texts, text)
	}
	return texts
}
