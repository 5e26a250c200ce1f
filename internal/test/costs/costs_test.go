// Package costs checks that a request costs what it asks for. It sends every request of both
// protocols to a cluster with 10 and with 1,000 unrelated objects of each kind, and compares the
// loop iterations of all goroutines, per function. It does not see the work inside copy, append
// and other modules.
//
// Run it with -v to print the counts.
package costs

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/test/costs/steps"
	"github.com/samsalog/samsa/internal/test/overlay"
)

const (
	few  = 10
	many = 1000

	// maxGrowth is the number of steps that a function may gain. One scan adds three times as many,
	// whereas the order of goroutines makes a difference of a few dozen.
	maxGrowth = many / 3

	// Each function counts with the least of its repetitions, which leaves out periodic and
	// amortized work.
	repetitions = 5
)

// A dimension is a kind of object that a request does not name.
type dimension string

const (
	baseline     dimension = "baseline"     // has few of each
	topics       dimension = "topics"       // with the groups' offsets for them
	partitions   dimension = "partitions"   // of the same topic, with the groups' offsets for them
	groups       dimension = "groups"       // of the same coordinator, each with a member and an offset
	members      dimension = "members"      // of the same group
	transactions dimension = "transactions" // IDs of the same coordinator, each with an open transaction
)

// A row measures one request.
type row struct {
	name   string         // starts with the kind of request
	script func(*fixture) // its last request of that kind is measured, and all must succeed
	grows  exemptions
}

// exemptions has the reason for each dimension in which a request may grow.
type exemptions map[dimension]string

func (r row) kind() string { return strings.Fields(r.name)[0] }

// A cost is a number of steps for each function.
type cost map[string]int64

func (c cost) total() (sum int64) {
	for _, n := range c {
		sum += n
	}
	return sum
}

// grownFrom describes the functions that have gained more than maxGrowth steps.
func (c cost) grownFrom(base cost) (grown []string) {
	for _, name := range slices.Sorted(maps.Keys(c)) {
		if gain := c[name] - base[name]; gain > maxGrowth {
			grown = append(grown, fmt.Sprintf("%s +%d", name, gain))
		}
	}
	return grown
}

func allRows() []row { return slices.Concat(kafkaRows, samsaRows) }

func TestEveryRequestHasARow(t *testing.T) {
	var served, measured []string
	for _, m := range protocol.Methods() {
		served = append(served, samsaKind(m))
	}
	synctest.Test(t, func(t *testing.T) {
		resp := startCluster(t).send(&kmsg.ApiVersionsRequest{}).(*kmsg.ApiVersionsResponse)
		for _, api := range resp.ApiKeys {
			served = append(served, kafkaKind(api.ApiKey))
		}
	})
	for _, r := range allRows() {
		measured = append(measured, r.kind())
	}
	slices.Sort(measured)
	require.ElementsMatch(t, served, slices.Compact(measured))
}

func TestRequestCostIgnoresUnrelatedObjects(t *testing.T) {
	if !steps.Enabled() {
		cmd := buildInstrumented(t).Command(overlay.NoBug,
			"-test.run=^"+t.Name()+"$", fmt.Sprint("-test.v=", testing.Verbose()))
		cmd.Env = append(cmd.Env, "GOMAXPROCS=1")
		out, err := cmd.CombinedOutput()
		t.Logf("%s", out)
		require.NoError(t, err)
		return
	}
	base := measureRows(t, baseline)
	for _, d := range []dimension{topics, partitions, groups, members, transactions} {
		t.Run(string(d), func(t *testing.T) {
			costs := measureRows(t, d)
			for i, r := range allRows() {
				grown := costs[i].grownFrom(base[i])
				figures := fmt.Sprintf("%s: %d steps with %d %s, %d with %d",
					r.name, base[i].total(), few, d, costs[i].total(), many)
				switch reason := r.grows[d]; {
				case len(grown) > 0 && reason == "":
					t.Errorf("%s; it grows in %s", figures, strings.Join(grown, ", "))
				case len(grown) == 0 && reason != "":
					t.Errorf("%s; remove its exemption", figures)
				case testing.Verbose():
					t.Log(figures, grown, reason)
				}
			}
		})
	}
}

// measureRows returns the cost of each row in a cluster that has many objects of one dimension.
func measureRows(t *testing.T, d dimension) (costs []cost) {
	synctest.Test(t, func(t *testing.T) {
		f := startCluster(t)
		f.populate(d)
		for _, r := range allRows() {
			least := f.run(r)
			for range repetitions - 1 {
				next := f.run(r)
				for name := range least {
					least[name] = min(least[name], next[name])
				}
			}
			costs = append(costs, least)
		}
		f.checkPopulation()
	})
	return costs
}
