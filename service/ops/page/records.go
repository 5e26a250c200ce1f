package page

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/gaps"
)

type query = url.Values

// Limits of a record search.
const (
	searchTimeout       = 2 * time.Second
	keyIndexTimeout     = searchTimeout / 4 // for one response, after which the search scans instead
	maxSearchResults    = 50                // records per page
	maxSearchPartitions = 200               // partitions searched unless the visitor selects one
)

// recordsPageData is the data of the "records" template: the search parameters and the results.
type recordsPageData struct {
	Topic         string
	Partition     string // a partition number, "all", or empty to choose automatically
	StartPosition string
	Key, Text     string
	Partitions    []samsa.PartitionInfo
	keyHash       samsa.KeyHash

	IsSingle         bool // the view shows one record instead of a search
	Rows             []recordRow
	InputError       string // describes invalid search parameters, if any
	ResultNote       string
	SearchedOffsets  samsa.Offset
	RemainingOffsets samsa.Offset
	NextPageURL      template.URL // link that continues the search; empty if it is complete
}

func (p *server) recordsView(ctx context.Context, q query) (view, error) {
	r := recordsPageData{Topic: q.Get("topic"), Partition: q.Get("partition"), StartPosition: strings.TrimSpace(q.Get("from")), Key: q.Get("key"), Text: q.Get("text")}
	info, err := p.describeTopic(ctx, r.Topic)
	if err != nil {
		return view{}, err
	}
	r.Partitions, r.keyHash = info.Partitions, info.Config.KeyHash
	if q.Has("only") {
		return p.singleRecordView(ctx, &r, q.Get("only"))
	}
	s := recordSearch{
		topic: p.Client.Topic(r.Topic), key: []byte(r.Key), valueSubstring: []byte(r.Text),
		oldestFirst: r.StartPosition != "", limit: maxSearchResults, initialChunkOffsets: defaultSearchChunkOffsets,
	}
	if n, err := strconv.Atoi(q.Get("step")); err == nil && n > 0 {
		s.initialChunkOffsets = min(samsa.Offset(n), defaultSearchChunkOffsets)
	}
	parts, err := r.selectPartitions()
	if err != nil {
		return r.errorView(err)
	}
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	if s.ranges, err = r.initialSearchRanges(ctx, s.topic, parts, q.Get("at")); err != nil {
		return r.errorView(err)
	}
	if r.Key != "" {
		s.keyIndex = gaps.OpenKeyIndex(ctx, p.Client, r.Topic, s.key, keyIndexTimeout)
	}
	before := s.remainingOffsets()
	found, err := s.run(ctx)
	if err != nil {
		return view{}, err
	}
	for _, rec := range found {
		r.Rows = append(r.Rows, p.decodedRecordRow(rec))
	}
	if r.RemainingOffsets = s.remainingOffsets(); r.RemainingOffsets > 0 {
		r.NextPageURL = r.continueURL(s)
	}
	r.SearchedOffsets = before - r.RemainingOffsets
	return r.view(), nil
}

// singleRecordView shows the record at a cursor, below a search that is not restricted to it.
func (p *server) singleRecordView(ctx context.Context, r *recordsPageData, cursor string) (view, error) {
	r.IsSingle = true
	offsets, err := parseCursor(cursor)
	if err != nil {
		return view{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	for id, offset := range offsets {
		for rec, err := range p.Client.Topic(r.Topic).Partition(id).Range(ctx, offset, offset+1) {
			if err == nil { // it may have been deleted, or be behind an open transaction
				r.Rows = append(r.Rows, p.decodedRecordRow(rec))
			}
		}
	}
	return r.view(), nil
}

func (r *recordsPageData) view() view {
	return view{TemplateName: "records", Title: "Records of " + r.Topic, Topic: r.Topic, Data: r}
}

// errorView returns the view for a failed search. For invalid input, that is the search form with a
// message, so that the visitor can correct it.
func (r *recordsPageData) errorView(err error) (view, error) {
	if invalid, ok := errors.AsType[inputError](err); ok {
		r.InputError = string(invalid)
		return r.view(), err
	}
	return view{}, err
}

// selectPartitions returns the partitions to search. A search by key covers only the partition that
// the key hashes to, unless the visitor has selected another partition or all of them.
func (r *recordsPageData) selectPartitions() ([]samsa.PartitionInfo, error) {
	all := r.Partitions
	switch n, err := strconv.Atoi(r.Partition); {
	case err == nil && n >= 0 && n < len(all):
		return all[n : n+1], nil
	case r.Partition != "" && r.Partition != "all":
		return nil, inputError(fmt.Sprintf("Topic %s has no partition %q. Its last one is %d.", r.Topic, r.Partition, len(all)-1))
	case r.Partition == "" && r.Key != "":
		own, _ := r.keyHash.Partition([]byte(r.Key), len(all))
		r.ResultNote = fmt.Sprintf("Searched only partition %d, where producers put this key by default.", own)
		return all[own : own+1], nil
	case len(all) > maxSearchPartitions:
		r.ResultNote = fmt.Sprintf("Searched only the first %d partitions. Choose one to see the others.", maxSearchPartitions)
		return all[:maxSearchPartitions], nil
	}
	return all, nil
}

// initialSearchRanges returns the offset ranges to search. They start at the position that the
// visitor entered or, if the cursor at is not empty, where the previous request stopped.
func (r *recordsPageData) initialSearchRanges(ctx context.Context, topic *samsa.Topic, parts []samsa.PartitionInfo, at string) ([]offsetRange, error) {
	stopped, err := parseCursor(at)
	if err != nil {
		return nil, err
	}
	from, err := cli.ParsePosition(cmp.Or(r.StartPosition, "start"))
	if err != nil {
		return nil, inputError(err.Error())
	}
	if from.IsOffset && len(parts) > 1 {
		return nil, inputError("An offset needs a partition, because each partition has its own offsets.")
	}
	var ranges []offsetRange
	for _, part := range parts {
		if part.HighWatermark < 0 {
			r.ResultNote += fmt.Sprintf(" Partition %d has no leader now, so its records are missing.", part.ID)
			continue
		}
		r.noteOpenTransaction(part)
		s := offsetRange{part.ID, part.Start, part.Stable}
		stop, ok := stopped[part.ID]
		switch {
		case ok && r.StartPosition == "":
			s.high = min(s.high, stop)
		case ok:
			s.low = max(s.low, stop)
		case at != "": // an earlier request finished this partition
			continue
		case from.IsOffset:
			s.low = max(s.low, from.Offset)
		case from.IsEnd:
			s.low = s.high
		}
		ranges = append(ranges, s)
	}
	if at == "" && !from.Time.IsZero() {
		return r.rangesFromTime(ctx, topic, ranges, from.Time)
	}
	return ranges, nil
}

// noteOpenTransaction says, once, that the newest records of a partition cannot be shown yet.
func (r *recordsPageData) noteOpenTransaction(part samsa.PartitionInfo) {
	const note = " An open transaction holds back the newest records."
	if part.Stable < part.HighWatermark && !strings.Contains(r.ResultNote, note) {
		r.ResultNote += note
	}
}

// rangesFromTime advances each range to its first record at or after t. Partitions that do not
// respond in time are omitted, with a note.
func (r *recordsPageData) rangesFromTime(ctx context.Context, topic *samsa.Topic, ranges []offsetRange, t time.Time) ([]offsetRange, error) {
	errs := make([]error, len(ranges))
	var wg sync.WaitGroup
	for i := range ranges {
		wg.Go(func() {
			low, err := topic.Partition(ranges[i].partition).OffsetAt(ctx, t)
			ranges[i].low, errs[i] = max(ranges[i].low, low), err
		})
	}
	wg.Wait()
	var responded []offsetRange
	for i, s := range ranges {
		switch {
		case errs[i] == nil:
			responded = append(responded, s)
		case ctx.Err() != nil:
			r.ResultNote += fmt.Sprintf(" Partition %d does not answer, so its records are missing.", s.partition)
		default:
			return nil, errs[i]
		}
	}
	return responded, nil
}

// continueURL returns the relative URL that continues a search.
func (r *recordsPageData) continueURL(s recordSearch) template.URL {
	var stops []string
	for _, rng := range s.ranges {
		stop := rng.high
		if s.oldestFirst {
			stop = rng.low
		}
		if rng.low < rng.high {
			stops = append(stops, fmt.Sprintf("%d.%d", rng.partition, stop))
		}
	}
	q := query{"records": {""}, "at": {strings.Join(stops, "_")}}
	if s.timedOutWithoutProgress {
		q.Set("step", fmt.Sprint(max(1, s.initialChunkOffsets/8)))
	}
	return r.searchURL(q)
}

// searchURL adds the search parameters to q, and returns it as a relative URL.
func (r *recordsPageData) searchURL(q query) template.URL {
	for name, value := range map[string]string{"topic": r.Topic, "partition": r.Partition, "from": r.StartPosition, "key": r.Key, "text": r.Text} {
		if value != "" {
			q.Set(name, value)
		}
	}
	return template.URL("?" + q.Encode())
}

// parseCursor parses the offsets at which a search stopped in each partition, as encoded by
// continueURL.
func parseCursor(text string) (map[samsa.PartitionID]samsa.Offset, error) {
	stops := make(map[samsa.PartitionID]samsa.Offset)
	if text == "" {
		return stops, nil
	}
	for stop := range strings.SplitSeq(text, "_") {
		part, off, _ := strings.Cut(stop, ".")
		n, err1 := strconv.ParseInt(part, 10, 32)
		at, err2 := strconv.ParseInt(off, 10, 64)
		if err1 != nil || err2 != nil {
			return nil, inputError("This link is damaged. Begin the search again.")
		}
		stops[samsa.PartitionID(n)] = samsa.Offset(at)
	}
	return stops, nil
}

// serveValue writes the complete value of one record or dead letter as an attachment, so that the browser saves it
// instead of rendering it.
func (p *server) serveValue(ctx context.Context, w http.ResponseWriter, r *http.Request) {
	var rec samsa.Record
	var err error
	if q := r.URL.Query(); q.Has("letters") {
		rec, err = p.findLetterRecord(ctx, q.Get("letters"), q.Get("name"))
	} else {
		rec, err = p.findRecord(ctx, q)
	}
	if err != nil {
		p.render(w, r, view{}, err)
		return
	}
	name := fmt.Sprintf("%s-%d-%d.bin", rec.Topic, rec.Partition, rec.Offset)
	h := w.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", name))
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	_, _ = w.Write(rec.Value) // the client may have disconnected
}

func (p *server) findRecord(ctx context.Context, q query) (samsa.Record, error) {
	n, err1 := strconv.ParseInt(q.Get("partition"), 10, 32)
	off, err2 := strconv.ParseInt(q.Get("offset"), 10, 64)
	if err1 != nil || err2 != nil || n < 0 || off < 0 {
		return samsa.Record{}, inputError("This link is damaged. Begin at the topic again.")
	}
	topic, at := q.Get("topic"), samsa.Offset(off)
	for rec, err := range p.Client.Topic(topic).Partition(samsa.PartitionID(n)).Range(ctx, at, at+1) {
		return rec, err
	}
	return samsa.Record{}, fmt.Errorf("record %s/%d@%d is not there: %w", topic, n, off, samsa.ErrOutOfRange)
}
