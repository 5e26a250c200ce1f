package kafka

import (
	"github.com/samsalog/samsa/group"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// In Kafka's classic protocol, the clients have the assignors, and each names those that it has. Here the coordinator has
// them. The listener passes on one name for each member, and if members disagree, the coordinator counts votes.

// consumers is the type of protocol in which members share partitions.
const consumers = "consumer"

// known reports whether the coordinator can assign as an assignor of that name does. "sticky" is Java's, and the last name that
// of kafkajs.
func known(name string) bool {
	return group.BuiltIn(name) || name == "sticky" || name == "RoundRobinAssigner"
}

// assignorOf returns the first assignor in a client's list that the coordinator has too. Empty means the default, which does
// what Kafka's sticky assignors do. An assignor of the client's own cannot run here, so the list goes on after it.
func assignorOf(list []kmsg.JoinGroupRequestProtocol) string {
	for _, p := range list {
		switch {
		case p.Name == "sticky":
			return ""
		case group.BuiltIn(p.Name):
			return p.Name
		}
	}
	return ""
}

// withoutChoice prepares a second session, which names no assignor. If a broker of an earlier release coordinates the group,
// it refuses names such as "range". The member then joins with the second session.
func (m *member) withoutChoice(w wish) {
	if w.assignor != "" && group.BuiltIn(w.assignor) {
		w.assignor = ""
		m.plain = group.NewSession(m.l.sessionOf(m.id, w))
	}
}
