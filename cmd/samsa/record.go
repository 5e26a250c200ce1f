package main

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/service/jobs"
)

// jsonRecord is the JSON form of a record, which "consume" and "dump" print and "produce" reads.
type jsonRecord struct {
	Topic     string
	Partition samsa.PartitionID
	Offset    samsa.Offset
	Time      time.Time
	Key       jsonBytes
	Value     jsonBytes
	Headers   []jsonHeader `json:",omitempty"`

	Transaction *jsonTransaction `json:",omitempty"` // only from "dump"
}

type jsonHeader struct {
	Key   string
	Value jsonBytes
}

// jsonBytes is a key or value in JSON: a string if it is valid UTF-8, {"Base64":"..."} if it is
// not, and null if it is nil.
type jsonBytes []byte

type base64Object struct{ Base64 []byte }

// MarshalJSON implements [json.Marshaler].
func (c jsonBytes) MarshalJSON() ([]byte, error) {
	switch {
	case c == nil:
		return []byte("null"), nil
	case utf8.Valid(c):
		return cli.EncodeJSON(string(c))
	}
	return cli.EncodeJSON(base64Object{c})
}

// UnmarshalJSON implements [json.Unmarshaler]. It reverses MarshalJSON, and stores any other JSON
// value as its source text. Only null gives nil.
func (c *jsonBytes) UnmarshalJSON(b []byte) error {
	switch {
	case string(b) == "null":
		*c = nil
	case bytes.HasPrefix(b, []byte(`"`)):
		text, err := unquote(b)
		if err != nil {
			return err
		}
		*c = text
	case isBase64Object(b):
		var e base64Object
		if json.Unmarshal(b, &e) != nil || e.Base64 == nil {
			return fmt.Errorf("%.40s does not hold a string in standard, padded base64", b)
		}
		*c = e.Base64
	default:
		*c = bytes.Clone(b)
	}
	return nil
}

// unquote decodes a string from valid JSON. Unlike encoding/json, it does not replace a lone surrogate.
func unquote(quoted []byte) ([]byte, error) {
	text, err := jsontext.AppendUnquote(make([]byte, 0, len(quoted)), quoted)
	if err != nil {
		return nil, fmt.Errorf(`%.40s has half of a surrogate pair, which is not text; complete the pair, or write binary data as {"Base64":"..."}`, quoted)
	}
	return text, nil
}

// isBase64Object reports whether a JSON value is an object with Base64 as its only field.
func isBase64Object(value []byte) (found bool) {
	for name := range jsonObjectFields(value) {
		if found || !strings.EqualFold(name, "Base64") {
			return false
		}
		found = true
	}
	return found
}

func toJSONRecord(r samsa.Record) jsonRecord {
	out := jsonRecord{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Time: r.Time, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, jsonHeader{h.Key, h.Value})
	}
	return out
}

// toSamsaRecord returns the record to send to a topic. The producer chooses the partition from the
// key.
func (r *jsonRecord) toSamsaRecord(topic string) samsa.Record {
	out := samsa.Record{Topic: topic, Time: r.Time, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, samsa.Header{Key: h.Key, Value: h.Value})
	}
	return out
}

// A recordPrinter filters, limits and formats the records of "consume" and "dump".
type recordPrinter struct {
	keyFilter    jsonBytes // nil matches any key
	maxRecords   int       // 0 or less means no limit
	rawOutput    bool
	printedCount int
	line         []byte // reused for raw output
}

func (p *recordPrinter) defineFlags(f *flagSet) {
	defineKeyFlag(f, &p.keyFilter, "print only records with this `key`")
	f.IntVar(&p.maxRecords, "n", 0, "stop after this `number` of records (default no limit)")
	f.BoolVar(&p.rawOutput, "raw", false, "print only the values, each as it is, and a line feed")
}

// defineKeyFlag defines the flag -key. An empty key is distinct from no key.
func defineKeyFlag(f *flagSet, key *jsonBytes, usage string) {
	f.Func("key", usage, func(text string) error {
		*key = jsonBytes(text)
		return nil
	})
}

func (p *recordPrinter) matchesKey(key []byte) bool {
	return p.keyFilter == nil || key != nil && bytes.Equal(p.keyFilter, key)
}

// print prints a record if it matches the key filter. It returns false once the limit is reached.
func (p *recordPrinter) print(c *invocation, r jsonRecord) (more bool, err error) {
	if !p.matchesKey(r.Key) {
		return true, nil
	}
	switch {
	case p.rawOutput && !r.isData():
		return true, nil
	case p.rawOutput:
		p.line = append(append(p.line[:0], r.Value...), '\n')
		_, err = c.Out.Write(p.line)
	case c.JSON:
		err = c.PrintJSONOrTable(r, nil)
	default:
		_, err = fmt.Fprintf(c.Out, "%s/%d@%d  %s  %s\n", cli.EscapeText(r.Topic), r.Partition, r.Offset, localTime(r.Time), c.formatContent(r))
	}
	p.printedCount++
	return p.maxRecords <= 0 || p.printedCount < p.maxRecords, err
}

// isData reports whether r is neither a marker nor an aborted record.
func (r *jsonRecord) isData() bool {
	return r.Transaction == nil || !r.Transaction.Marker && r.Transaction.Outcome != outcomeAborted
}

// formatContent decodes the binary records of wait topics and schedulers for a person.
func (c *invocation) formatContent(r jsonRecord) string {
	if !c.printsForPerson() || r.Transaction != nil {
		return r.formatContent()
	}
	rec := samsa.Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		rec.Headers = append(rec.Headers, samsa.Header{Key: h.Key, Value: h.Value})
	}
	event, job := jobs.Explain(c.client, rec)
	if event == "" {
		return r.formatContent()
	}
	return fmt.Sprintf("%s  %s  (%s)", formatBytes(job.Key, "-"), formatBytes(job.Value, "-"), cli.EscapeText(event))
}

// formatContent returns the columns after a record's time.
func (r *jsonRecord) formatContent() string {
	text := formatBytes(r.Key, "-") + "  " + formatBytes(r.Value, "(deleted)")
	switch t := r.Transaction; {
	case t == nil:
		return text
	case t.Marker:
		return t.String()
	default:
		return text + "  " + t.String()
	}
}

// formatBytes returns c as text that is safe for a terminal, or ifNil if c is nil.
func formatBytes(c jsonBytes, ifNil string) string {
	if c == nil {
		return ifNil
	}
	return cli.EscapeText(string(c))
}
