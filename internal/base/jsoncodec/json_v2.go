//go:build goexperiment.jsonv2

package jsoncodec

import "encoding/json/v2"

const isV2 = true

type (
	streamMarshaler   = json.MarshalerTo
	streamUnmarshaler = json.UnmarshalerFrom
)
