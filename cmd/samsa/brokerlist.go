package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
)

// parseBrokerIDs parses a list of broker IDs that spans any number of arguments, as in "1,2,3",
// "1 2 3" or "1, 2, 3". It also accepts "[1 2 3]", the form in which errors print a list. It keeps
// the order, and returns nil only if there are no arguments.
func parseBrokerIDs(args ...string) ([]samsa.BrokerID, error) {
	text := strings.Join(args, " ")
	var ids []samsa.BrokerID
	for word := range strings.FieldsFuncSeq(strings.Trim(text, "[] "), func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
		n, err := strconv.ParseInt(word, 10, 32)
		if err != nil || n < 1 {
			return nil, cli.UsageError(fmt.Sprintf("%q is not a broker ID; give numbers from samsa status, such as 1,2,3", word))
		}
		if slices.Contains(ids, samsa.BrokerID(n)) {
			return nil, cli.UsageError(fmt.Sprintf("broker %d is listed twice", n))
		}
		ids = append(ids, samsa.BrokerID(n))
	}
	if len(ids) == 0 && len(args) > 0 { // for example, an unset shell variable
		return nil, cli.UsageError(fmt.Sprintf("%q lists no broker; give numbers from samsa status, such as 1,2,3", text))
	}
	return ids, nil
}

// parseOptionalBrokerID parses at most one broker ID. It returns 0 if there are no arguments.
func parseOptionalBrokerID(args ...string) (samsa.BrokerID, error) {
	ids, err := parseBrokerIDs(args...)
	switch {
	case len(ids) > 1:
		return 0, cli.UsageError(fmt.Sprintf("give one broker, not %s", joinBrokerIDs(ids)))
	case len(ids) == 1:
		return ids[0], nil
	}
	return 0, err
}

// formatBrokerIDs formats a list of brokers for a table.
func formatBrokerIDs(ids []samsa.BrokerID) string { return strings.Trim(fmt.Sprint(ids), "[]") }

// joinBrokerIDs formats a list of brokers for a sentence or a command line.
func joinBrokerIDs(ids []samsa.BrokerID) string {
	if len(ids) == 0 {
		return "none"
	}
	return strings.ReplaceAll(formatBrokerIDs(ids), " ", ",")
}

// nameBrokers returns "broker 1" or "brokers 1,2".
func nameBrokers(ids []samsa.BrokerID) string {
	if len(ids) == 1 {
		return "broker " + joinBrokerIDs(ids)
	}
	return "brokers " + joinBrokerIDs(ids)
}

// findBroker returns the registered broker with the given ID.
func findBroker(cluster samsa.ClusterInfo, id samsa.BrokerID) (samsa.BrokerInfo, error) {
	i := slices.IndexFunc(cluster.Brokers, func(b samsa.BrokerInfo) bool { return b.ID == id })
	if i < 0 {
		return samsa.BrokerInfo{}, fmt.Errorf("the cluster has no broker %d; samsa status lists the brokers", id)
	}
	return cluster.Brokers[i], nil
}

// isBrokerLive reports whether the broker with the given ID is registered and running.
func isBrokerLive(cluster samsa.ClusterInfo, id samsa.BrokerID) bool {
	b, err := findBroker(cluster, id)
	return err == nil && isLive(b)
}
