package health

import (
	"errors"
	"fmt"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
)

// isExpectedDenial reports whether err only marks the edge of an App's grants. That is no problem, and more
// permissions would be the wrong remedy.
func (s *snapshot) isExpectedDenial(err error) bool {
	return s.expectsDenials && errors.Is(err, samsa.ErrDenied)
}

// evaluatePermissions reports each permission that the client lacks once, however many brokers require it.
func (s *snapshot) evaluatePermissions() {
	if s.expectsDenials {
		return
	}
	permit := "Allow this client the operation \"describe\" in the brokers' Config.Authorize."
	if s.underACLs {
		permit = "Run `samsa acl allow PRINCIPAL describe cluster`, and the same for `topic '*'`. Any Config.Authorize of the brokers must allow it too."
	}
	report := func(brokers []samsa.BrokerID, message string) {
		s.add(Problem{Kind: Unchecked, Broker: brokers[0], Message: message, Remedy: permit})
	}
	var denying, hiding []samsa.BrokerID
	hidden := 0
	for _, b := range s.Brokers {
		switch err := s.statusErrs[b.ID]; {
		case !s.isLive(b.ID): // reported as down
		case errors.Is(err, samsa.ErrDenied):
			denying = append(denying, b.ID)
		case err == nil && b.Status.HiddenReplicas > 0:
			hiding, hidden = append(hiding, b.ID), hidden+b.Status.HiddenReplicas
		}
	}
	if len(denying) > 0 {
		report(denying, fmt.Sprintf("The vote, disk, certificate and replicas of %s are unknown: %s.", nameBrokers(denying), s.broker(denying[0]).Error))
	}
	if len(hiding) > 0 {
		report(hiding, fmt.Sprintf("The report omits %s that this client may not describe, on %s.", textfmt.Plural(hidden, "replica"), nameBrokers(hiding)))
	}
}
