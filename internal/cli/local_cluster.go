package cli

import (
	"fmt"
	"path/filepath"
)

// MaxLocalBrokers limits samsa serve -local-brokers. The default ports stay below that of the page.
const MaxLocalBrokers = 9

// LocalBrokerDir returns the data directory of one of the count brokers that samsa serve runs in
// root.
//
// Its parent has the name of a broker's identity file, so no program of any release can open root
// as an empty broker. Its own name has the count, which therefore survives an interrupted first
// start and the loss of another broker's directory.
func LocalBrokerDir(root string, id, count int) string {
	return filepath.Join(root, "broker", fmt.Sprintf("%d-of-%d", id, count))
}

// LocalBrokerCount returns the size of the local cluster in root, or 0 if root has none.
func LocalBrokerCount(root string) int {
	for count := 2; count <= MaxLocalBrokers; count++ {
		for id := 1; id <= count; id++ {
			if IsDir(LocalBrokerDir(root, id, count)) {
				return count
			}
		}
	}
	return 0
}
