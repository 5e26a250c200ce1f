package host

import (
	"fmt"
	"net/http"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/acl"
)

// RestrictProbes applies the ACLs to [Probes], whose responses may name any topic or group. A visitor who may
// not describe them all gets only the status of /live and /ready. A broker that has not joined its cluster
// applies the ACLs that it has stored, as it does to its metadata.
func RestrictProbes(broker *samsa.Broker, probes http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		policy, _ := unexported.Router(broker.Client()).ACLs().StoredPolicy()
		switch c := visitorOf(r).caller(); {
		case policy.Allows(c, acl.Describe, acl.ClusterResource) && policy.AllowsAll(c, acl.Describe, acl.Topic) && policy.AllowsAll(c, acl.Describe, acl.Group):
			probes.ServeHTTP(w, r)
		case r.URL.Path == "/live" || r.URL.Path == "/ready":
			probes.ServeHTTP(withoutBody{w}, r)
		default:
			http.Error(w, fmt.Sprintf("%s needs the permission Describe on the cluster, on all topics and on all groups.", c.Principal), http.StatusForbidden)
		}
	})
}

type withoutBody struct{ http.ResponseWriter }

func (withoutBody) Write(p []byte) (int, error) { return len(p), nil }
