package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/samsalog/samsa"
)

// A record is a record in JSON. "consume" and "dump" print it, and "produce" reads it.
type record struct {
	Topic     string
	Partition samsa.PartitionID
	Offset    samsa.Offset
	Time      time.Time
	Key       content
	Value     content
	Headers   []header `json:",omitempty"`
}

type header struct {
	Key   string
	Value content
}

// A content is a string in JSON. If it is not UTF-8, it is {"Base64":"..."}. Nil is null.
type content []byte

type encoded struct{ Base64 []byte }

// MarshalJSON implements [json.Marshaler].
func (c content) MarshalJSON() ([]byte, error) {
	switch {
	case c == nil:
		return []byte("null"), nil
	case utf8.Valid(c):
		return encode(string(c))
	}
	return encode(encoded{c})
}

// UnmarshalJSON implements [json.Unmarshaler]. It reverses MarshalJSON, and takes any other JSON
// value as its text. Only null gives nil.
func (c *content) UnmarshalJSON(b []byte) error {
	switch {
	case string(b) == "null":
		*c = nil
	case bytes.HasPrefix(b, []byte(`"`)):
		var text string
		err := json.Unmarshal(b, &text)
		*c = content(text)
		return err
	case isEncoded(b):
		var e encoded
		if json.Unmarshal(b, &e) != nil || e.Base64 == nil {
			return fmt.Errorf("%.40s does not hold a string in standard, padded base64", b)
		}
		*c = e.Base64
	default:
		*c = bytes.Clone(b)
	}
	return nil
}

// isEncoded reports whether a JSON value is an object with Base64 as its only field.
func isEncoded(value []byte) (found bool) {
	for name := range members(value) {
		if found || !strings.EqualFold(name, "Base64") {
			return false
		}
		found = true
	}
	return found
}

func fromSamsa(r samsa.Record) record {
	out := record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Time: r.Time, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, header{h.Key, h.Value})
	}
	return out
}

// toSamsa returns the record as it is sent to a topic. The partition follows from the key.
func (r *record) toSamsa(topic string) samsa.Record {
	out := samsa.Record{Topic: topic, Time: r.Time, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, samsa.Header{Key: h.Key, Value: h.Value})
	}
	return out
}

// A printer prints the records that a user wants to see.
type printer struct {
	key  content // nil: any
	most int     // 0 or less: no limit
	raw  bool
	seen int
}

func (p *printer) define(f *flags) {
	keyFlag(f, &p.key, "print only records with this `key`")
	f.IntVar(&p.most, "n", 0, "stop after this `number` of records (default no limit)")
	f.BoolVar(&p.raw, "raw", false, "print only the values, each as it is, and a line feed")
}

// keyFlag defines the flag -key. An empty key is a key.
func keyFlag(f *flags, key *content, usage string) {
	f.Func("key", usage, func(text string) error {
		*key = content(text)
		return nil
	})
}

// print prints a record if it is wanted. It returns false after the last one.
func (p *printer) print(c *call, r record) (more bool, err error) {
	if p.key != nil && (r.Key == nil || !bytes.Equal(p.key, r.Key)) {
		return true, nil
	}
	switch {
	case p.raw:
		_, err = c.out.Write(append(bytes.Clone(r.Value), '\n'))
	case c.json:
		err = c.print(r, nil)
	default:
		_, err = fmt.Fprintf(c.out, "%s/%d@%d  %s  %s  %s\n", plain(r.Topic), r.Partition, r.Offset,
			r.Time.Local().Format(time.DateTime), orElse(r.Key, "-"), orElse(r.Value, "(deleted)"))
	}
	p.seen++
	return p.most <= 0 || p.seen < p.most, err
}

// orElse returns a content for people; none is what nil looks like.
func orElse(c content, none string) string {
	if c == nil {
		return none
	}
	return plain(string(c))
}
