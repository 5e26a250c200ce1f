package main

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"iter"
	"regexp"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/samsalog/samsa/internal/cli"
)

// maxWarnings bounds the distinct warnings about one input.
const maxWarnings = 20

var jsonMistakes = []struct {
	syntax *regexp.Regexp
	cause  string
}{
	{regexp.MustCompile(`^\s*\[`), "this begins a JSON array, which jq -c '.[]' can convert"},
	{regexp.MustCompile("^\\s*```"), "remove the Markdown fence"},
	{regexp.MustCompile(`^\s*(//|/\*|#)`), "JSON has no comments"},
	{regexp.MustCompile(`,\s*[}\]][\s}\]]*$|},\s*$`), "remove the trailing comma"},
}

// describeJSONMistake returns a clause with the likely reason why line is no JSON object, or "".
func describeJSONMistake(line []byte) string {
	for _, m := range jsonMistakes {
		if m.syntax.Match(line) {
			return m.cause + "; "
		}
	}
	return ""
}

// A jsonLineDecoder decodes the lines of produce -json.
type jsonLineDecoder struct {
	onWarning        func(warning string)
	reportedWarnings map[string]bool
}

// warn reports each distinct warning once.
func (in *jsonLineDecoder) warn(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if in.reportedWarnings[text] || len(in.reportedWarnings) > maxWarnings {
		return
	}
	if in.reportedWarnings == nil {
		in.reportedWarnings = make(map[string]bool)
	}
	if in.reportedWarnings[text] = true; len(in.reportedWarnings) > maxWarnings {
		text = "further warnings are not shown"
	}
	in.onWarning(text)
}

// decode sets the fields of rec that appear in the line. Only an explicit null makes a tombstone:
// if there is no Value field, the whole line is the value.
func (in *jsonLineDecoder) decode(line []byte, rec *jsonRecord) error {
	if !utf8.Valid(line) { // encoding/json would replace the bytes silently.
		return errors.New(`the text is not UTF-8; save it as UTF-8, or write binary data as {"Base64":"..."}`)
	}
	const remedy = `write one JSON object per line, such as {"Key":"ann","Value":"tea"}`
	if !json.Valid(line) {
		err := json.Unmarshal(line, new(json.RawMessage))
		if bad, ok := errors.AsType[*json.SyntaxError](err); ok {
			err = fmt.Errorf("%w, at byte %d", err, bad.Offset)
		}
		return fmt.Errorf("%w; %s%s", err, describeJSONMistake(line), remedy)
	}
	object := bytes.TrimSpace(line)
	if object[0] != '{' && object[0] != 'n' {
		return fmt.Errorf("%.40s is not an object; %s%s", object, describeJSONMistake(line), remedy)
	}
	seen := make(map[string]bool)
	for name, value := range jsonObjectFields(object) {
		var err error
		field := strings.ToLower(name)
		if field == "transaction" && in.decodeTransaction(value, rec) {
			continue
		}
		switch field {
		case "key":
			err = rec.Key.UnmarshalJSON(value)
		case "value":
			err = rec.Value.UnmarshalJSON(value)
		case "time":
			err = decodeTime(value, rec)
		case "headers":
			rec.Headers, err = in.decodeHeaders(value)
		case "topic", "partition", "offset": // These appear in the output of consume and are ignored.
		default:
			in.warn("unknown field %.40q; a record has Key, Value, Time and Headers", name)
			continue
		}
		if err != nil {
			return fmt.Errorf("field %s: %w", name, err)
		}
		if seen[field] {
			in.warn("field %s is repeated; the last one is used", name)
		}
		seen[field] = true
	}
	if !seen["value"] {
		rec.Value, rec.Transaction = line, nil
		in.warn("there is no field Value, so the whole line is the value")
	}
	return nil
}

// decodeTransaction decodes the field Transaction of the output of dump. It returns false for an
// application's own field of that name.
func (in *jsonLineDecoder) decodeTransaction(value []byte, rec *jsonRecord) bool {
	var t struct {
		ProducerID json.Number // other tools rewrite such a large number as a float or a string
		Outcome    string
		Marker     bool
	}
	if json.Unmarshal(value, &t) != nil || t.ProducerID == "" {
		return false
	}
	outcome := strings.ToLower(strings.TrimSpace(t.Outcome))
	switch outcome {
	case outcomeCommitted:
	case outcomeAborted:
		in.warn("the records of aborted transactions are not sent")
	case outcomeUndecided:
		in.warn("the transaction of producer %s has no marker in the dump, so it may have been aborted; its records are sent", t.ProducerID)
	default:
		return false
	}
	rec.Transaction = &jsonTransaction{Outcome: outcome, Marker: t.Marker}
	return true
}

func decodeTime(value []byte, rec *jsonRecord) error {
	if rec.Time.UnmarshalJSON(value) == nil {
		return nil
	}
	var text string
	if json.Unmarshal(value, &text) == nil {
		if at, ok := cli.ParseTime(text); ok {
			rec.Time = at
			return nil
		}
	}
	return fmt.Errorf(`%.40s is not a time such as "2026-01-31T08:00:00Z" or "2026-01-31 08:00"`, value)
}

func (in *jsonLineDecoder) decodeHeaders(value []byte) ([]jsonHeader, error) {
	errShape := errors.New(`write a list such as [{"Key":"trace","Value":"abc"}]`)
	var list []json.RawMessage
	if json.Unmarshal(value, &list) != nil {
		return nil, errShape
	}
	headers := make([]jsonHeader, len(list))
	for i, object := range list {
		err := json.Unmarshal(object, &headers[i])
		if _, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			return nil, errShape
		} else if err != nil {
			return nil, err
		}
		for name, value := range jsonObjectFields(object) {
			if strings.EqualFold(name, "Key") && value[0] == '"' {
				if _, err := unquote(value); err != nil {
					return nil, err
				}
			}
			if !strings.EqualFold(name, "Key") && !strings.EqualFold(name, "Value") {
				in.warn("unknown field %.40q in Headers; a header has Key and Value", name)
			}
		}
	}
	return headers, nil
}

var jsonDecoders = sync.Pool{New: func() any { return new(jsontext.Decoder) }}

// jsonObjectFields iterates over the fields of a valid JSON object in order, including repeated
// ones. It yields nothing for other JSON values. The values are parts of object.
func jsonObjectFields(object []byte) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		d := jsonDecoders.Get().(*jsontext.Decoder)
		defer jsonDecoders.Put(d)
		d.Reset(bytes.NewBuffer(object), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
		open, _ := d.ReadToken()
		if open.Kind() != '{' {
			return
		}
		for d.PeekKind() == '"' {
			token, _ := d.ReadToken()
			name := token.String()
			value, err := d.ReadValue()
			end := int(d.InputOffset())
			if err != nil || !yield(name, object[end-len(value):end]) {
				return
			}
		}
	}
}
