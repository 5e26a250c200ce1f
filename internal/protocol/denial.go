package protocol

import "github.com/samsalog/samsa/partition"

// If the ACLs deny a request, the text that names the missing permission takes the place of record batches
// in the response's Frame.Data, where earlier releases ignore it. A fetch has one text for each denied
// partition, and any other response has a single one.

// Denial returns the error in the Frame.Data of a response that carries no record batches, or nil.
func Denial(data [][]byte) error {
	if len(data) != 1 || len(data[0]) == 0 {
		return nil
	}
	return &partition.Error{Code: partition.Denied, Text: string(data[0])}
}

// FetchDenial is [Denial] for one partition of a fetch.
func FetchDenial(code partition.Code, data []byte) error {
	if code == partition.Denied {
		return Denial([][]byte{data})
	}
	return nil
}

// HiddenPartitions stands for the partitions of all hidden topics in a [Commit] that deletes a group.
var HiddenPartitions = partition.ID{}
