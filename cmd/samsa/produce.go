package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
)

// produceOptions holds the flags of "samsa produce".
type produceOptions struct {
	key       jsonBytes
	headers   []jsonHeader
	fields    textLineDecoder
	partition int
	config    samsa.ProducerConfig
}

func produceRecords(f *flagSet) func(*invocation) error {
	var o produceOptions
	defineKeyFlag(f, &o.key, "`key` of all records (default none)")
	f.Lookup("json").Usage = "read one JSON object a line, with the fields Key, Value, Time and Headers"
	f.Func("header", "add this `name=value` header to all records; may be repeated", func(text string) error {
		h, err := parseHeader(text)
		o.headers = append(o.headers, h)
		return err
	})
	f.Func("not-before", "handlers start the records only after this `time`, or a delay such as 10m", func(text string) error {
		due, err := parseDueTime(text)
		h := samsa.NotBefore(due)
		o.headers = append(o.headers, jsonHeader{Key: h.Key, Value: h.Value})
		return err
	})
	o.fields.defineFlags(f)
	f.IntVar(&o.partition, "partition", -1, "send all records to this `partition`; -1 lets the key select it")
	defineEnumFlag(f, &o.config.Compression, "compression", "`codec` of the batches", samsa.NoCompression, samsa.Gzip, samsa.Snappy, samsa.LZ4, samsa.Zstd)
	return o.run
}

func (o *produceOptions) run(c *invocation) error {
	switch {
	case c.JSON && o.fields.splitsLines():
		return cli.UsageError("-json takes keys and headers from the fields Key and Headers; leave out the separators")
	case o.key != nil && o.fields.keySeparator != nil:
		return cli.UsageError("-key sets the key of all records, and -key-separator reads it from each line; give only one of them")
	}
	target, err := c.findSelection(c.args[0], o.partition)
	if err != nil {
		return err
	}
	o.config.DeliveryTimeout = c.timeout
	if !target.wholeTopic {
		o.config.Partitioner = samsa.Manual
	}
	producer, err := c.client.NewProducer(o.config)
	if err != nil {
		return err
	}

	var results sendResults
	topic := target.topic.Name()
	ctx := context.WithoutCancel(c.interruptCtx) // after an interrupt, still deliver the lines already read
	linesRead := o.readRecords(c, &results, func(line int, rec jsonRecord) {
		out := rec.toSamsaRecord(topic)
		out.Partition = target.partitions[0].ID() // only samsa.Manual uses it
		producer.SendAsync(ctx, out, func(_ samsa.Record, err error) { results.add(line, err) })
	})
	if err := producer.Flush(ctx); err != nil && !results.failed() {
		return err
	}

	err = results.err()
	// The end of the input does not show that it was complete: the interrupt may have stopped the writer of a pipe.
	if err == nil && c.interruptCtx.Err() != nil && !c.Interactive {
		err = fmt.Errorf("interrupted after line %d; any later lines were not sent", linesRead)
	}
	c.PrintInfo("records sent to %s: %d", topic, results.ackedCount)
	if err != nil && c.JSON {
		return fmt.Errorf("%w (records sent to %s: %d)", err, topic, results.ackedCount)
	}
	return err
}

// readRecords calls send for each record of standard input, until an interrupt or until results has a
// failure. It adds an invalid line to results, and returns the number of the last line that it has read.
func (o *produceOptions) readRecords(c *invocation, results *sendResults, send func(line int, rec jsonRecord)) (line int) {
	o.fields.onWarning = func(warning string) { c.Warn("line %d: %s", line, warning) }
	input, decode := readLines(c.interruptCtx, c.In), o.fields.decode
	if c.JSON {
		input = splitJSONLines(input)
		decode = (&jsonLineDecoder{onWarning: o.fields.onWarning}).decode
	}
	structured := c.JSON || o.fields.splitsLines()
	for text, err := range input {
		line++
		if err == nil && (line == 1 || structured) { // Concatenated files have several byte-order marks.
			text, err = trimBOM(text)
		}
		rec := jsonRecord{Key: o.key, Value: text}
		if err == nil && structured {
			if len(bytes.TrimSpace(text)) == 0 {
				continue
			}
			err = decode(text, &rec)
		}
		if err != nil {
			results.add(line, err)
		}
		if results.failed() {
			break
		}
		c.ShowProgress("lines read: %d", line)
		if rec.isData() {
			rec.Headers = slices.Concat(o.headers, rec.Headers)
			send(line, rec)
		}
	}
	return line
}

// sendResults counts the acknowledged records, and keeps the error of the earliest failed line. The
// results of different partitions arrive in any order.
type sendResults struct {
	mu           sync.Mutex // guards the fields below
	ackedCount   int
	lastSentLine int // the last line that was stored, or has an unknown outcome
	failedLine   int
	failure      error // of failedLine
}

func (t *sendResults) add(line int, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil || errors.Is(err, samsa.ErrOutcomeUnknown) {
		t.lastSentLine = max(t.lastSentLine, line)
	}
	switch {
	case err == nil:
		t.ackedCount++
	case t.failure == nil || line < t.failedLine:
		t.failedLine, t.failure = line, err
	}
}

// err returns the error of the earliest line that has failed, or nil.
func (t *sendResults) err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.failure == nil:
		return nil
	case t.lastSentLine > t.failedLine:
		return fmt.Errorf("line %d: %w; later lines up to %d may have been stored", t.failedLine, t.failure, t.lastSentLine)
	}
	return fmt.Errorf("line %d: %w", t.failedLine, t.failure)
}

func (t *sendResults) failed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.failure != nil
}
