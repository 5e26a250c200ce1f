// Package unfinished counts the records that a handler's commit keeps for the next owner of a
// partition. It serves the layers below service/handle/window, which defines the format of that
// metadata, and tests this package against its encoder.
package unfinished

import (
	"encoding/base64"
	"encoding/binary"
	"strings"

	"github.com/samsalog/samsa/log"
)

const lineBreaks = "\r\n" // encode the bits 0 and 1

// Count returns the number of records that a handler has read and not finished, according to its
// commit. Those with an intent to write a dead letter are among them. It returns 0 for the metadata
// of any other program.
func Count(committed log.Offset, metadata string) int {
	if !strings.HasPrefix(metadata, "h1") && !strings.HasPrefix(metadata, "h2") {
		return 0
	}
	text := strings.TrimRight(metadata[len("h1"):], lineBreaks)
	state, err := base64.RawStdEncoding.DecodeString(text) // skips the leading line breaks
	if err != nil {
		return 0
	}
	count, storedBefore := parseCheckpoint(metadata[len("h1")+len(text):])
	for _, offset := range listedOffsets(committed, state) {
		if offset >= storedBefore { // the checkpoint has counted the others
			count++
		}
	}
	return count
}

// listedOffsets returns the offsets of the unfinished records that a commit lists.
func listedOffsets(committed log.Offset, state []byte) (listed []log.Offset) {
	const headerNumbers = 3
	numbers := parseNumbers(state, binary.Uvarint)
	offset := committed
	for i := headerNumbers; i < len(numbers); i++ {
		offset += log.Offset(numbers[i] >> 1)
		listed = append(listed, offset)
		if numbers[i]&1 == 1 {
			i += 2 // the attempts and the delay
		}
	}
	return listed
}

// parseCheckpoint returns the number of jobs in the wait log, and the offset below which every
// unfinished record is such a job. Both are 0 if there is no checkpoint.
func parseCheckpoint(bits string) (jobs int, storedBefore log.Offset) {
	const headerBytes = 12
	const storedBeforeField, waitingField, scheduledField = 1, 3, 6
	data := make([]byte, len(bits)/8)
	for i := range 8 * len(data) {
		if bits[i] == '\n' {
			data[i/8] |= 1 << (i % 8)
		}
	}
	fields := parseNumbers(data[min(headerBytes, len(data)):], binary.Varint)
	if len(fields) <= scheduledField {
		return 0, 0
	}
	return int(fields[waitingField] + fields[scheduledField]), log.Offset(fields[storedBeforeField])
}

// parseNumbers decodes data up to its end or its first malformed number.
func parseNumbers[T any](data []byte, decode func([]byte) (T, int)) (numbers []T) {
	for {
		number, size := decode(data)
		if size <= 0 {
			return numbers
		}
		numbers = append(numbers, number)
		data = data[size:]
	}
}
