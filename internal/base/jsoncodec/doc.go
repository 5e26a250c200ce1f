// Package jsoncodec adds to encoding/json what stored values need: an encoding that matches the
// decoding, a warning for types that do not survive the two, and the comparison of a value's fields
// with those that another build has stored.
package jsoncodec
