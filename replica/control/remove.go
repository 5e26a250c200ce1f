package control

import "github.com/samsalog/samsa/partition"

// removeBroker handles a request to unregister a broker that is permanently gone. While such a
// broker is registered, its last release holds back the metadata level and operators see it as
// missing.
type removeBroker struct {
	adminRequest
	req partition.RemoveBrokerRequest
}

func (r *removeBroker) evaluate(p *plan) any {
	t := p.c.table
	b, ok := t.Broker(r.req.Broker)
	switch {
	case !ok && r.senderIsAhead(t):
		return r.errorResponse(partition.NotController)
	case !ok: // the broker existed, so this request or a duplicate has removed it
		return r.success(t, "")
	case !b.Fenced || b.Epoch != r.req.Epoch:
		return r.reject(partition.BrokerInUse, "it runs; stop it for good first")
	}
	if has := t.PartitionsOf(b.ID); len(has) > 0 {
		topic, _ := t.TopicByID(has[0].Topic)
		return r.reject(partition.BrokerInUse, "it is to keep copies of %d partitions, such as %s/%d; reassign them first",
			len(has), topic.Config.Name, has[0].Partition)
	}
	if r.attempts >= maxAttempts {
		return r.errorResponse(partition.NotAttempted)
	}
	if p.full() || p.changesBroker(b.ID) {
		return nil
	}
	if !p.ensureLevel(partition.LevelOfRemoveBroker, b.ID) {
		return r.reject(partition.Unsupported, "all other brokers must run, with a release that knows this call")
	}
	p.add(partition.RemoveBroker{ID: b.ID, Epoch: b.Epoch}, 16)
	p.addEvent(Event{Kind: Removed, Broker: b.ID, Epoch: b.Epoch})
	p.brokers[b.ID] = brokerStatus{fenced: true}
	return nil
}
