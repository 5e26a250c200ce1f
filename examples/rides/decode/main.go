// Decode validates segment files byte by byte, without using any of Samsa's code.
//
// The decoder is written only from the specification of Kafka's RecordBatch format, version 2. A
// file that passes is therefore in Kafka's format, and not merely readable by Samsa.
//
//	go run ./examples/rides -dir data
//	go run ./examples/rides/decode data/1/ride_requested-0/*.log
//
// For each file, it prints the number of batches and records and the range of offsets. A valid file
// consists of complete batches with correct checksums, well-formed records and contiguous offsets,
// optionally followed by zero padding. The exit code is 1 if a file is invalid or unreadable, and 2
// if no file is given.
package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// run validates the files and returns the exit code.
func run(files []string, stdout, stderr io.Writer) int {
	if len(files) == 0 {
		fmt.Fprintln(stderr, "usage: decode segment.log ...")
		return 2
	}
	status := 0
	for _, name := range files {
		sum, err := decodeFile(name)
		if err != nil {
			fmt.Fprintf(stderr, "decode: %s: %v\n", name, err)
			status = 1
			continue
		}
		fmt.Fprintf(stdout, "%s: %v\n", name, sum)
	}
	return status
}

func decodeFile(name string) (segmentSummary, error) {
	data, err := os.ReadFile(name)
	if err != nil {
		return segmentSummary{}, err
	}
	return decodeSegment(data, firstOffset(name))
}

// firstOffset returns the base offset encoded in a segment's file name, or -1 if name is not a
// segment file name.
func firstOffset(name string) int64 {
	digits, ok := strings.CutSuffix(filepath.Base(name), ".log")
	if !ok || len(digits) != 20 {
		return -1
	}
	n, err := strconv.ParseUint(digits, 10, 63)
	if err != nil {
		return -1
	}
	return int64(n)
}
