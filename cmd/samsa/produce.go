package main

import (
	"bytes"
	"context"
	"fmt"
	"sync"

	"github.com/samsalog/samsa"
)

func produce(f *flags) func(*call) error {
	var key content
	keyFlag(f, &key, "`key` of all records (default none)")
	f.Lookup("json").Usage = "read one JSON object a line, with the fields Key, Value, Time and Headers"
	return func(c *call) error {
		topic, err := c.topic(c.args[0])
		if err != nil {
			return err
		}
		producer, err := c.client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: c.limit})
		if err != nil {
			return err
		}
		var t tally
		ctx := context.WithoutCancel(c.life) // an interrupt ends the input, and not what was read of it
		read := 0
		input := lines(c.life, c.in)
		if c.json {
			input = jsonLines(input)
		}
		objects := jsonInput{report: func(warning string) { c.warn("line %d: %s", read, warning) }}
		for text, err := range input {
			read++
			line := read                             // of this record; its result comes later
			if err == nil && (line == 1 || c.json) { // Concatenated files have several marks.
				text, err = trimBOM(text)
			}
			rec := record{Key: key, Value: text}
			if err == nil && c.json {
				if len(bytes.TrimSpace(text)) == 0 {
					continue
				}
				err = objects.decode(text, &rec)
			}
			if err != nil {
				t.add(line, err)
			}
			if t.failed() {
				break
			}
			c.show("lines read: %d", line)
			producer.SendAsync(ctx, rec.toSamsa(topic.Name()), func(_ samsa.Record, err error) { t.add(line, err) })
		}
		if err := producer.Flush(ctx); err != nil && !t.failed() {
			return err
		}
		c.say("records sent to %s: %d", topic.Name(), t.sent)
		if t.err != nil && c.json {
			return fmt.Errorf("%w (records sent to %s: %d)", t.err, topic.Name(), t.sent)
		}
		return t.err
	}
}

// A tally counts the records that were acknowledged.
type tally struct {
	mu   sync.Mutex // guards all below
	sent int
	err  error // the first one
}

func (t *tally) add(line int, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case err == nil:
		t.sent++
	case t.err == nil:
		t.err = fmt.Errorf("line %d: %w", line, err)
	}
}

func (t *tally) failed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err != nil
}
