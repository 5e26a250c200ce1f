package protocol

import (
	"fmt"
	"strings"

	"github.com/samsalog/samsa/partition"
)

const listedVoterPrefix = "it is listed as a voter, but joined after the cluster was formed; run "

// ResizeCommand returns the command that makes brokers the members of the cluster.
func ResizeCommand(brokers []partition.BrokerID) string {
	ids := make([]string, len(brokers))
	for i, id := range brokers {
		ids[i] = fmt.Sprint(id)
	}
	return "samsa resize " + strings.Join(ids, ",")
}

// ListedVoterProblem returns the QuorumProblem of a broker that its configuration lists as a voter, and that gets
// its vote only through a command.
func ListedVoterProblem(command string) string { return listedVoterPrefix + command }

// ParseListedVoterProblem is the inverse of [ListedVoterProblem].
func ParseListedVoterProblem(problem string) (command string, ok bool) {
	return strings.CutPrefix(problem, listedVoterPrefix)
}
