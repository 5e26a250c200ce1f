package replicatest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/samsalog/samsa/partition"
)

// errUnresolved does not prove that the other broker is down, unlike errConnRefused.
var errUnresolved = errors.New("replicatest: the name does not resolve")

// A brokerPair is the direction of a call or of a message.
type brokerPair struct{ from, to partition.BrokerID }

// A linkFault is the state of one direction of a half-broken link.
type linkFault struct {
	undialable bool // calls in this direction fail, but responses to the opposite calls pass
	failsFast  bool // those calls fail with errUnresolved instead of a timeout
	maxBytes   int  // if positive, larger requests and responses are lost
}

// brokenLinks holds the faults of the links between brokers. Unlike the other faults of the network, they outlast
// [network.heal].
type brokenLinks map[brokerPair]linkFault

// canCall reports whether requests and responses of any size pass.
func (l brokenLinks) canCall(from, to partition.BrokerID) bool {
	return l[brokerPair{from, to}] == linkFault{} && l[brokerPair{to, from}].maxBytes == 0
}

// countCallers returns how many of the brokers can call one. A broker can call itself.
func (l brokenLinks) countCallers(brokers []partition.BrokerID, to partition.BrokerID) (n int) {
	for _, from := range brokers {
		n += boolToInt(l.canCall(from, to))
	}
	return n
}

// connectsAll reports whether each of the brokers can call all the others.
func (l brokenLinks) connectsAll(brokers []partition.BrokerID) bool {
	return !slices.ContainsFunc(brokers, func(to partition.BrokerID) bool { return l.countCallers(brokers, to) < len(brokers) })
}

// largestLimit returns the highest limit on the size of messages, or 0 if there is none.
func (l brokenLinks) largestLimit() (bytes int) {
	for fault := range maps.Values(l) {
		bytes = max(bytes, fault.maxBytes)
	}
	return bytes
}

func (l brokenLinks) String() string {
	var list []string
	for pair, fault := range l {
		if fault.undialable {
			list = append(list, fmt.Sprintf("%d->%d no calls", pair.from, pair.to))
		}
		if fault.maxBytes > 0 {
			list = append(list, fmt.Sprintf("%d->%d max %d", pair.from, pair.to, fault.maxBytes))
		}
	}
	slices.Sort(list)
	return "[" + strings.Join(list, ", ") + "]"
}

// losesLargeMessage reports whether a request or a response of the call is too large for its link.
func (c *rpcCall) losesLargeMessage(from, to partition.BrokerID, bytes int) bool {
	if limit := c.w.network.brokenLinks[brokerPair{from, to}].maxBytes; limit == 0 || bytes <= limit {
		return false
	}
	counts := &c.w.checker.linkCounts
	switch {
	case c.traceLabel == "quorum":
		counts.lostQuorumMessages++
	case c.requestBytes > 0:
		counts.lostProbes++
	default:
		counts.lostFetchResponses++
	}
	return true
}

// responseBytes returns the size of a response. Only records, padding and the quorum's messages count.
func responseBytes(response any) int {
	switch r := response.(type) {
	case []byte:
		return len(r)
	case *fetchResult:
		return r.dataBytes()
	}
	return 0
}
