package jsoncodec

import (
	"context"
	"database/sql"
	"encoding/json"
	"io"
	"log"
	"log/slog"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

type (
	// Money is exported, so that it is an exported field where it is embedded.
	Money struct{ cents int }

	stamped struct {
		time.Time
		Name string
	}
	date         struct{ time.Time }
	writeOnly    int
	readOnly     int
	withCause    struct{ Cause error }
	dated[T any] struct {
		time.Time
		Value T
	}
)

func (writeOnly) MarshalText() ([]byte, error) { return []byte("one"), nil }
func (*readOnly) UnmarshalText([]byte) error   { return nil }
func (*withCause) UnmarshalJSON([]byte) error  { return nil }

func (d dated[T]) MarshalJSON() ([]byte, error) { return json.Marshal([]any{d.Time, d.Value}) }
func (d *dated[T]) UnmarshalJSON(b []byte) error {
	return json.Unmarshal(b, &[]any{&d.Time, &d.Value})
}

func TestPredictRoundTripNamesTheFieldsThatAreLost(t *testing.T) {
	type locked struct {
		Mu    sync.Mutex
		total int
	}
	type priced struct {
		Money
		Name string
	}
	type tied struct {
		left
		Right
	}
	for want, value := range map[string]any{
		"jsoncodec.Money has only unexported fields, such as cents": Money{1},
		"such as total":                     &locked{total: 1},
		"field Money (jsoncodec.Money)":     priced{Money: Money{1}},
		"field Items.Price":                 struct{ Items []struct{ Price *Money } }{[]struct{ Price *Money }{{&Money{1}}}},
		"field Err (error) is an interface": map[string]struct{ Err error }{"a": {io.EOF}},
		"which omits Name":                  stamped{Name: "a"},
		"inherited inherits":                inherited{Name: "a"},
		"but no unmarshaler":                [1]writeOnly{1},
		"but no MarshalText":                readOnly(1),
		"has keys":                          map[writeOnly]int{1: 1},
		"embedded pointer":                  struct{ *item }{&item{1}},
		"field Tie (int) shares":            tied{left: left{Tie: 1}},
	} {
		typ := reflect.TypeOf(value)
		require.Contains(t, strings.Join(predictRoundTrip(typ).problems, "; "), want)

		encoded, err := Marshal(value)
		require.NoError(t, err)
		decoded := reflect.New(typ)
		if json.Unmarshal(encoded, decoded.Interface()) != nil {
			require.True(t, MayBeUnreadable(typ), want)
		} else {
			require.NotEqual(t, value, decoded.Elem().Interface(), want)
		}
	}
	for _, value := range []any{new(atomic.Int64), new(sync.Map), func() {}, map[float64]int{}} {
		require.Len(t, predictRoundTrip(reflect.TypeOf(value)).problems, 1, "%T", value)
	}
}

func TestPredictRoundTripReportsTaggedEmbeddedPointerToUnexportedType(t *testing.T) {
	type order struct {
		*item `json:"item"`
	}
	require.True(t, MayBeUnreadable(reflect.TypeOf(order{item: nil})))
}

func TestPredictRoundTripAcceptsCommonTypes(t *testing.T) {
	type cached struct {
		sync.RWMutex
		Once    *sync.Once
		Total   int
		Skipped error `json:"-"`
		cache   map[string]int
	}
	plain := []any{
		"", []byte{}, struct{}{}, map[int]struct{}{}, &cached{cache: nil}, time.Time{}, &time.Time{}, time.Second,
		json.RawMessage{}, json.Number(""), sql.NullTime{}, sql.Null[int]{}, url.URL{}, struct{ A, B item }{},
		map[uintptr]int{}, struct{ marker struct{} }{marker: struct{}{}},
	}
	for _, value := range plain {
		require.False(t, MayBeUnreadable(reflect.TypeOf(value)), "%T", value)
	}
	for _, value := range append(plain,
		map[string]any{}, big.Int{}, &big.Rat{}, net.IPNet{}, map[netip.Addr]slog.Level{}, map[time.Time]int{},
		map[level]set{}, date{}, dated[int]{}, onlySet{}, overridden{}, node{}, account{}, withCause{}, secret{}, Right{},
	) {
		require.Empty(t, predictRoundTrip(reflect.TypeOf(value)).problems, "%T", value)
	}
}

func TestEncoderWarnsTheDefaultLoggerOnlyIfNoOtherWasWarned(t *testing.T) {
	var own, fallback strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&fallback)
	warningsByType.Clear()
	logger := slog.New(slog.NewTextHandler(&own, nil))
	otherClient, cancel := context.WithCancel(t.Context())
	defer cancel()

	for _, client := range []context.Context{t.Context(), t.Context(), otherClient} {
		encode := Encoder[Money]("prices")
		WarningOf(encode).LogOnce(client, logger, "prices")
		encode(Money{})
		Encoder[stamped]("stamps")(stamped{})
	}
	require.Equal(t, 2, strings.Count(own.String(), "topic=prices type=jsoncodec.Money"))
	require.Equal(t, 1, strings.Count(fallback.String(), "WARN"))
	require.Contains(t, fallback.String(), "topic=stamps")

	require.Nil(t, WarningOf(Encoder[item]("items")))
	require.Nil(t, WarningOf(func(Money) ([]byte, error) { return nil, nil }))
	require.Nil(t, WarningOf[Money](nil))
}
