package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
)

// describeACLsTimeout limits one attempt to fetch the policy, before another broker is tried.
const describeACLsTimeout = 5 * time.Second

var errACLsOnKafka = responseError(partition.Unsupported, "this client cannot manage the ACLs of Apache Kafka; use Kafka's own tools")

// fetchedACLs is a dialled client's copy of the policy. It is valid while the metadata has the same cluster and
// Image.ACLsChangedAt.
type fetchedACLs struct {
	cluster   partition.UUID
	changedAt log.Offset
	policy    *acl.Policy
	self      acl.Caller
}

// Policy returns the policy by which a listener or page authorizes its users. The result may be nil if ACLs are
// not enforced. After an error, the caller must allow nothing.
//
// Policy is cheap, and as recent as the client's metadata. It blocks until that metadata has been current once, and
// while a dialled client fetches a changed policy, for which it needs Describe on the cluster.
func (ac ACLClient) Policy(ctx context.Context) (*acl.Policy, error) {
	if ac.router.LocalACLs != nil {
		return ac.localPolicy(ctx)
	}
	if last := ac.router.acls.Load(); last == nil || last.cluster != ac.router.View.Cluster() {
		if err := ac.router.Sync(ctx); err != nil { // the metadata may be from a broker with an old directory
			return nil, err
		}
		ac.router.acls.CompareAndSwap(last, &fetchedACLs{cluster: ac.router.View.Cluster()})
	}
	return ac.MetadataPolicy(ctx)
}

func (ac ACLClient) localPolicy(ctx context.Context) (*acl.Policy, error) {
	policy, caughtUp := ac.router.LocalACLs()
	if caughtUp {
		return policy, nil
	}
	err := ac.router.Await(ctx, OnController(), func() bool {
		policy, caughtUp = ac.router.LocalACLs()
		return caughtUp
	})
	if err != nil {
		return nil, fmt.Errorf("the broker has not joined its cluster yet, so it does not know the ACLs: %w", err)
	}
	return policy, nil
}

// List returns the policy with all changes that were committed before the call, whether or not it is enforced.
// The result is nil if the cluster has never had one.
func (ac ACLClient) List(ctx context.Context) (*acl.Policy, error) {
	if ac.router.IsKafka() {
		return nil, errACLsOnKafka
	}
	if err := ac.router.Sync(ctx); err != nil {
		return nil, err
	}
	policy, _, err := ac.Cached(ctx)
	return policy, err
}

// Cached is like [ACLClient.List], but only as recent as the client's metadata. self is the client's identity
// if ACLs apply to it.
func (ac ACLClient) Cached(ctx context.Context) (policy *acl.Policy, self *acl.Caller, err error) {
	if ac.router.LocalACLs != nil {
		policy, _ = ac.router.LocalACLs()
		return policy, nil, nil
	}
	fetched, err := ac.fetchACLs(ctx)
	if fetched == nil {
		return nil, nil, err
	}
	if ac.isSubjectToACLs() {
		self = &fetched.self
	}
	return fetched.policy, self, nil
}

// fetchACLs asks the brokers in turn, unless the last result is still valid. It returns nil if there is no policy.
func (ac ACLClient) fetchACLs(ctx context.Context) (*fetchedACLs, error) {
	for attempt := 0; ; attempt++ {
		_, changed := ac.router.View.Changed()
		image := ac.router.View.Image()
		if image.ACLsChangedAt == 0 {
			return nil, nil
		}
		if last := ac.router.acls.Load(); last != nil && last.cluster == image.Cluster && last.changedAt == image.ACLsChangedAt {
			return last, nil
		}
		if live := ac.unfencedBrokers(); len(live) > 0 {
			switch resp, err := ac.describeACLs(ctx, live[attempt%len(live)].ID, protocol.DescribeACLsRequest{Seen: image.ACLsChangedAt}); {
			case resp.Code == partition.Denied:
				return nil, responseError(resp.Code, resp.Text)
			case err == nil && resp.Policy != nil:
				fetched := &fetchedACLs{image.Cluster, image.ACLsChangedAt, resp.Policy, resp.Caller}
				ac.router.acls.Store(fetched)
				return fetched, nil
			}
		}
		if err := ac.router.Pause(ctx, changed); err != nil {
			return nil, fmt.Errorf("no broker has returned the ACLs: %w", ac.router.Explain(ctx, err, OnController()))
		}
	}
}

func (ac ACLClient) unfencedBrokers() []partition.Broker {
	return slices.DeleteFunc(slices.Clone(ac.router.View.Brokers()), func(b partition.Broker) bool { return b.Fenced })
}

// describeACLs sends one request, which ends early if the broker is fenced.
func (ac ACLClient) describeACLs(ctx context.Context, to partition.BrokerID, req protocol.DescribeACLsRequest) (protocol.DescribeACLsResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, describeACLsTimeout)
	defer cancel()
	return invoke(ctx, ac.router, protocol.DescribeACLs, to, req, func() bool {
		b, ok := ac.router.View.Broker(to)
		return ok && !b.Fenced
	})
}

// Poll waits until the unfenced brokers have applied the metadata up to an offset, and returns an error if
// one of them cannot enforce ACLs. It skips a broker that does not respond. Only brokers call it.
func (ac ACLClient) Poll(ctx context.Context, offset log.Offset) error {
	var errs []error
	for _, b := range ac.unfencedBrokers() {
		if resp, err := ac.describeACLs(ctx, b.ID, protocol.DescribeACLsRequest{Seen: offset, OmitPolicy: true}); err == nil && resp.Obstacle != "" {
			errs = append(errs, fmt.Errorf("broker %d cannot enforce ACLs: %s", b.ID, resp.Obstacle))
		}
	}
	return errors.Join(errs...)
}

// BrokerRequiringACLs returns an unfenced broker that responds and has Config.RequireACLs, or NoBroker.
func (ac ACLClient) BrokerRequiringACLs(ctx context.Context) partition.BrokerID {
	for _, b := range ac.unfencedBrokers() {
		if resp, err := ac.describeACLs(ctx, b.ID, protocol.DescribeACLsRequest{OmitPolicy: true}); err == nil && resp.Required {
			return b.ID
		}
	}
	return partition.NoBroker
}

// isSubjectToACLs reports whether the client is neither a broker's own nor connected to an admin socket.
func (ac ACLClient) isSubjectToACLs() bool {
	v, dialled := ac.router.View.(*remoteMetadataView)
	if !dialled {
		return false
	}
	_, relayed := v.link.(RelayedNode)
	return !relayed
}

// Change changes the cluster's policy, and waits until the reachable brokers apply the result. If the change is
// invalid or exceeds a limit, the error matches [acl.ErrInvalid].
func (ac ACLClient) Change(ctx context.Context, change acl.Change) error {
	return ac.sendACLChange(ctx, acl.ChangeRequest{Change: change})
}

// Restore adds a policy to the cluster's, unless that has both a policy and topics. It never switches
// enforcement off.
func (ac ACLClient) Restore(ctx context.Context, policy *acl.Policy) error {
	change := policy.AsChange()
	if !policy.Enforced() {
		change.Enforce = nil
	}
	return ac.sendACLChange(ctx, acl.ChangeRequest{Change: change, Restore: true})
}

func (ac ACLClient) sendACLChange(ctx context.Context, req acl.ChangeRequest) error {
	if ac.router.IsKafka() {
		return errACLsOnKafka
	}
	if err := req.Change.Validate(); err != nil {
		return err
	}
	if ac.isSubjectToACLs() {
		req.Sender = new(acl.Caller)
	}
	resp, err := retryAdminRequest(ctx, ac.router, protocol.ChangeACLs, func(seen log.Offset) acl.ChangeRequest {
		req.Seen = int64(seen)
		return req
	}, nil)
	if errors.Is(err, partition.Malformed) {
		return invalidACLError(resp.Text)
	}
	return err
}

// An invalidACLError is the text of an error that matched [acl.ErrInvalid] on the controller.
type invalidACLError string

func (e invalidACLError) Error() string { return string(e) }
func (invalidACLError) Unwrap() error   { return acl.ErrInvalid }

// MarkApp records that a service.App runs on this client. Its permissions are then expected to cover only its work.
func (r *Router) MarkApp() { r.servesApp.Store(true) }

// ServesApp reports whether [Router.MarkApp] has been called.
func (r *Router) ServesApp() bool { return r.servesApp.Load() }
