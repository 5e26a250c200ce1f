package page

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
)

// sendTimeout is how long a record may take to be acknowledged.
const sendTimeout = 5 * time.Second

var errSendDisabled = forbiddenError{errors.New("This page does not send records. Its program must set Allow and EnableSend in page.Config.")}

// A recordForm has the fields of the form that sends a record, as the visitor typed them.
type recordForm struct {
	Topic               string
	Partition           string // a partition number, or empty to choose by key
	Key, Value, Headers string
	Tombstone           bool
}

func parseSendForm(form query) recordForm {
	// A browser submits each line break of a textarea as CRLF, whatever the visitor typed.
	lines := func(name string) string { return strings.ReplaceAll(form.Get(name), "\r\n", "\n") }
	return recordForm{
		Topic: form.Get("topic"), Partition: strings.TrimSpace(form.Get("partition")),
		Key: form.Get("key"), Value: lines("value"), Headers: lines("headers"), Tombstone: form.Has("tombstone"),
	}
}

// record returns the record that the form describes. An empty key field means no key.
func (f recordForm) record() (samsa.Record, error) {
	rec := samsa.Record{Topic: f.Topic}
	if f.Key != "" {
		rec.Key = []byte(f.Key)
	}
	switch {
	case !f.Tombstone:
		rec.Value = []byte(f.Value)
	case f.Value != "":
		return rec, inputError("A tombstone has no value. Clear the value, or uncheck Tombstone.")
	}
	if f.Partition != "" {
		n, err := strconv.ParseInt(f.Partition, 10, 32)
		if err != nil || n < 0 {
			return rec, inputError(fmt.Sprintf("%.40q is not a partition number. Leave the field empty to choose the partition by key.", f.Partition))
		}
		rec.Partition = samsa.PartitionID(n)
	}
	for line := range strings.Lines(f.Headers) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		at := strings.IndexAny(line, ":=")
		if at <= 0 {
			return rec, inputError(fmt.Sprintf("%.40q is not a header. Write one on each line, as name: value.", line))
		}
		rec.Headers = append(rec.Headers, samsa.Header{Key: strings.TrimSpace(line[:at]), Value: []byte(strings.TrimSpace(line[at+1:]))})
	}
	return rec, nil
}

func (p *server) canSend() bool { return p.EnableSend && p.Allow != nil }

// sendView returns the form.
func (p *server) sendView(ctx context.Context, q query) (view, error) {
	topic := q.Get("topic")
	if !p.canSend() {
		return view{}, errSendDisabled
	}
	if !q.Has(errorParam) { // otherwise the form has the visitor's input, which an outage must not hide
		if _, err := p.describeTopic(ctx, topic); err != nil {
			return view{}, err
		}
	}
	return view{TemplateName: "send", Title: "Send a record to " + topic, Topic: topic}, nil
}

// sendRecord sends the record in a form.
func (p *server) sendRecord(ctx context.Context, form query) (outcome, error) {
	f := parseSendForm(form)
	rec, err := f.record()
	if err != nil {
		return outcome{}, err
	}
	// A producer would wait for a missing topic or partition to be created.
	info, err := p.describeTopic(ctx, f.Topic)
	if err != nil {
		return outcome{}, err
	}
	if int(rec.Partition) >= len(info.Partitions) {
		return outcome{}, inputError(fmt.Sprintf("Topic %s has no partition %d. Its last one is %d.", f.Topic, rec.Partition, len(info.Partitions)-1))
	}
	cfg := samsa.ProducerConfig{DeliveryTimeout: sendTimeout}
	if f.Partition != "" {
		cfg.Partitioner = samsa.Manual
	}
	producer, err := p.Client.NewProducer(cfg)
	if err != nil {
		return outcome{}, err
	}
	defer func() { _ = producer.Close() }() // Send reports the result of the only record
	sent, err := producer.Send(ctx, rec)
	switch {
	case errors.Is(err, samsa.ErrOutcomeUnknown):
		return outcome{}, fmt.Errorf("The record may have been stored. Look for it in the topic before you send it again: %w", err)
	case err != nil:
		return outcome{}, err
	}
	return outcome{Code: string(SendRecord), Numbers: [3]int64{int64(sent.Partition), int64(sent.Offset)}}, nil
}
