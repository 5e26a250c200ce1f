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

func produceRecords(f *flagSet) func(*invocation) error {
	var key jsonBytes
	defineKeyFlag(f, &key, "`key` of all records (default none)")
	f.Lookup("json").Usage = "read one JSON object a line, with the fields Key, Value, Time and Headers"
	var headers []jsonHeader
	f.Func("header", "add this `name=value` header to all records; may be repeated", func(text string) error {
		h, err := parseHeader(text)
		headers = append(headers, h)
		return err
	})
	f.Func("not-before", "handlers start the records only after this `time`, or a delay such as 10m", func(text string) error {
		due, err := parseDueTime(text)
		h := samsa.NotBefore(due)
		headers = append(headers, jsonHeader{Key: h.Key, Value: h.Value})
		return err
	})
	var fields textLineDecoder
	fields.defineFlags(f)
	partition := f.Int("partition", -1, "send all records to this `partition`; -1 lets the key select it")
	var cfg samsa.ProducerConfig
	defineEnumFlag(f, &cfg.Compression, "compression", "`codec` of the batches", samsa.NoCompression, samsa.Gzip, samsa.Snappy, samsa.LZ4, samsa.Zstd)
	return func(c *invocation) error {
		switch {
		case c.JSON && fields.splitsLines():
			return cli.UsageError("-json takes keys and headers from the fields Key and Headers; leave out the separators")
		case key != nil && fields.keySeparator != nil:
			return cli.UsageError("-key sets the key of all records, and -key-separator reads it from each line; give only one of them")
		}
		target, err := c.findSelection(c.args[0], *partition)
		if err != nil {
			return err
		}
		topic := target.topic
		if cfg.DeliveryTimeout = c.timeout; !target.wholeTopic {
			cfg.Partitioner = samsa.Manual
		}
		producer, err := c.client.NewProducer(cfg)
		if err != nil {
			return err
		}
		var results sendResults
		ctx := context.WithoutCancel(c.interruptCtx) // after an interrupt, still deliver the lines already read
		read := 0
		input := readLines(c.interruptCtx, c.In)
		if c.JSON {
			input = splitJSONLines(input)
		}
		fields.onWarning = func(warning string) { c.Warn("line %d: %s", read, warning) }
		decode := fields.decode
		if c.JSON {
			decode = (&jsonLineDecoder{onWarning: fields.onWarning}).decode
		}
		structured := c.JSON || fields.splitsLines()
		for text, err := range input {
			read++
			line := read                                 // captured by the asynchronous callback
			if err == nil && (line == 1 || structured) { // Concatenated files have several byte-order marks.
				text, err = trimBOM(text)
			}
			rec := jsonRecord{Key: key, Value: text}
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
			if c.ShowProgress("lines read: %d", line); !rec.isData() {
				continue
			}
			rec.Headers = slices.Concat(headers, rec.Headers)
			out := rec.toSamsaRecord(topic.Name())
			out.Partition = target.partitions[0].ID() // only samsa.Manual uses it
			producer.SendAsync(ctx, out, func(_ samsa.Record, err error) { results.add(line, err) })
		}
		if err := producer.Flush(ctx); err != nil && !results.failed() {
			return err
		}
		err = results.err()
		// The end of the input does not show that it was complete: the interrupt may have stopped the writer of a pipe.
		if err == nil && c.interruptCtx.Err() != nil && !c.Interactive {
			err = fmt.Errorf("interrupted after line %d; any later lines were not sent", read)
		}
		c.PrintInfo("records sent to %s: %d", topic.Name(), results.ackedCount)
		if err != nil && c.JSON {
			return fmt.Errorf("%w (records sent to %s: %d)", err, topic.Name(), results.ackedCount)
		}
		return err
	}
}

// sendResults counts the acknowledged records, and keeps the error of the earliest line. The results of
// different partitions arrive in any order.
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
