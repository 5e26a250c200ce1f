package main

import (
	"bytes"
	"context"
	"fmt"
	"sync"

	"github.com/samsalog/samsa"
)

func produceRecords(f *flagSet) func(*invocation) error {
	var key jsonBytes
	defineKeyFlag(f, &key, "`key` of all records (default none)")
	f.Lookup("json").Usage = "read one JSON object a line, with the fields Key, Value, Time and Headers"
	return func(c *invocation) error {
		topic, err := c.findTopic(c.args[0])
		if err != nil {
			return err
		}
		producer, err := c.client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: c.timeout})
		if err != nil {
			return err
		}
		var results sendResults
		ctx := context.WithoutCancel(c.interruptCtx) // after an interrupt, still deliver the lines already read
		read := 0
		input := readLines(c.interruptCtx, c.in)
		if c.jsonOutput {
			input = splitJSONLines(input)
		}
		objects := jsonLineDecoder{onWarning: func(warning string) { c.warn("line %d: %s", read, warning) }}
		for text, err := range input {
			read++
			line := read                                   // captured by the asynchronous callback
			if err == nil && (line == 1 || c.jsonOutput) { // Concatenated files have several byte-order marks.
				text, err = trimBOM(text)
			}
			rec := jsonRecord{Key: key, Value: text}
			if err == nil && c.jsonOutput {
				if len(bytes.TrimSpace(text)) == 0 {
					continue
				}
				err = objects.decode(text, &rec)
			}
			if err != nil {
				results.add(line, err)
			}
			if results.failed() {
				break
			}
			c.showProgress("lines read: %d", line)
			producer.SendAsync(ctx, rec.toSamsaRecord(topic.Name()), func(_ samsa.Record, err error) { results.add(line, err) })
		}
		if err := producer.Flush(ctx); err != nil && !results.failed() {
			return err
		}
		c.printInfo("records sent to %s: %d", topic.Name(), results.ackedCount)
		if results.firstErr != nil && c.jsonOutput {
			return fmt.Errorf("%w (records sent to %s: %d)", results.firstErr, topic.Name(), results.ackedCount)
		}
		return results.firstErr
	}
}

// sendResults counts the acknowledged records and keeps the first error.
type sendResults struct {
	mu         sync.Mutex // guards the fields below
	ackedCount int
	firstErr   error
}

func (t *sendResults) add(line int, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case err == nil:
		t.ackedCount++
	case t.firstErr == nil:
		t.firstErr = fmt.Errorf("line %d: %w", line, err)
	}
}

func (t *sendResults) failed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.firstErr != nil
}
