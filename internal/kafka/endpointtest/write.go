package endpointtest

import (
	"cmp"
	"context"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/kafka"
	"github.com/samsalog/samsa/internal/kafka/errcode"
)

// serveWithFaults lets the process decide on the outcome of a request that writes.
func (e *Endpoint) serveWithFaults(ctx context.Context, req kmsg.Request, serve kafka.ServeFunc) (resp kmsg.Response, err error) {
	var fault *testhook.Fault
	stored := false
	for _, w := range writesOf(req) {
		f, end := e.process.BeginWrite(w)
		defer func() { end(stored) }()
		fault = cmp.Or(fault, f)
	}
	switch {
	case fault != nil && fault.Acked:
		return produceResponse(req.(*kmsg.ProduceRequest), 0), nil
	case fault != nil && !fault.Unknown: // clients pass this error to the application instead of retrying
		return produceResponse(req.(*kmsg.ProduceRequest), errcode.UnknownServerError), nil
	case fault != nil && !fault.Stored:
		return nil, io.EOF
	}
	resp, err = e.serveAndObserve(ctx, req, serve)
	stored = err == nil && succeeded(resp)
	if stored && fault != nil {
		return nil, io.EOF
	}
	return resp, err
}

func writesOf(req kmsg.Request) (writes []testhook.Write) {
	add := func(target testhook.Target, records []testhook.Record) {
		writes = append(writes, testhook.Write{Target: target, Records: records, Kafka: true})
	}
	switch req := req.(type) {
	case *kmsg.ProduceRequest:
		for _, t := range req.Topics {
			var records []testhook.Record
			for _, p := range t.Partitions {
				records = append(records, describeRecords(t.Topic, p.Partition, decodeRecords(p.Records, 0))...)
			}
			add(testhook.Target{Topic: t.Topic}, records)
			writes[len(writes)-1].LeaderAck = req.Acks == 1
		}
	case *kmsg.OffsetCommitRequest:
		add(testhook.Target{Group: req.Group}, committedOffsets(req))
	case *kmsg.TxnOffsetCommitRequest:
		add(testhook.Target{Group: req.Group}, committedOffsets(req))
	case *kmsg.EndTxnRequest:
		if req.Commit {
			add(testhook.Target{Transaction: true}, nil)
		}
	}
	return writes
}

func committedOffsets(req kmsg.Request) (all []testhook.Record) {
	add := func(topic string, partition int32, offset int64) {
		all = append(all, testhook.Record{Topic: topic, Number: int(partition), Offset: offset})
	}
	switch req := req.(type) {
	case *kmsg.OffsetCommitRequest:
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				add(t.Topic, p.Partition, p.Offset)
			}
		}
	case *kmsg.TxnOffsetCommitRequest:
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				add(t.Topic, p.Partition, p.Offset)
			}
		}
	}
	return all
}

// succeeded reports whether the response to a write has no error. It is nil with acks=0.
func succeeded(resp kmsg.Response) bool {
	var code int16
	switch resp := resp.(type) {
	case *kmsg.ProduceResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				code = cmp.Or(code, p.ErrorCode)
			}
		}
	case *kmsg.OffsetCommitResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				code = cmp.Or(code, p.ErrorCode)
			}
		}
	case *kmsg.TxnOffsetCommitResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				code = cmp.Or(code, p.ErrorCode)
			}
		}
	case *kmsg.EndTxnResponse:
		code = resp.ErrorCode
	}
	return code == 0
}

// produceResponse returns the response to a request that is not stored.
func produceResponse(req *kmsg.ProduceRequest, code int16) kmsg.Response {
	if req.Acks == 0 {
		return nil
	}
	resp := req.ResponseKind().(*kmsg.ProduceResponse)
	for _, t := range req.Topics {
		topic := kmsg.ProduceResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			result := kmsg.NewProduceResponseTopicPartition()
			result.Partition = p.Partition
			result.ErrorCode = code
			if code != 0 {
				result.BaseOffset = -1
				result.ErrorMessage = new(testhook.ErrInjected.Error())
			}
			topic.Partitions = append(topic.Partitions, result)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}
