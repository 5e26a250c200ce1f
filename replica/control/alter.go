package control

import "github.com/samsalog/samsa/partition"

// deleteTopic removes a topic.
type deleteTopic struct {
	wish
	in partition.DeleteTopicRequest
}

func (r *deleteTopic) judge(p *plan) any {
	t := p.c.table
	topic, ok := t.TopicByID(r.in.Topic)
	if r.in.Topic == (partition.UUID{}) {
		topic, ok = t.Topic(r.in.Name)
		r.in.Topic = topic.ID // another of that name is not meant
	}
	switch {
	case !ok && r.deposed(t):
		return r.answer(partition.NotController)
	case !ok && r.in.Topic == (partition.UUID{}):
		return r.answer(partition.UnknownTopic)
	case !ok: // it was there: this request, or an earlier sending of it, has removed it
		return r.done(t, "")
	case topic.Config.Name == OffsetsTopic:
		return r.refuse(partition.InvalidTopic, ownTopic)
	case r.tries >= maxTries:
		return r.answer(partition.NotAttempted)
	case p.full() || p.topicTouched(topic):
		return nil
	}
	p.add(partition.DeleteTopic{Topic: topic.ID}, 20)
	p.altered[topic.ID] = true
	for n := range topic.Partitions {
		p.touched[partition.ID{Topic: topic.ID, Partition: partition.PartitionID(n)}] = nil
	}
	return nil
}

// topicTouched reports whether the entry changes a topic or one of its partitions.
func (p *plan) topicTouched(topic partition.Topic) bool {
	for n := range topic.Partitions {
		if p.isTouched(partition.ID{Topic: topic.ID, Partition: partition.PartitionID(n)}) {
			return true
		}
	}
	return p.altered[topic.ID]
}

// addPartitions gives a topic more partitions, spread with those that it has.
type addPartitions struct {
	wish
	in partition.AddPartitionsRequest
}

func (r *addPartitions) judge(p *plan) any {
	t := p.c.table
	topic, refusal := r.topic(t, r.in.Topic)
	if refusal != nil {
		return refusal
	}
	cfg := topic.Config
	have := len(topic.Partitions)
	cfg.Partitions = r.in.Total
	switch {
	case r.in.Total == have:
		return r.done(t, "")
	case cfg.Name == OffsetsTopic:
		return r.refuse(partition.InvalidTopic, ownTopic)
	case r.in.Total < have:
		return r.refuse(partition.InvalidTopic, "it has %d partitions, and they cannot be taken away", have)
	case r.tries >= maxTries:
		return r.answer(partition.NotAttempted)
	}
	if err := cfg.Validate(); err != nil {
		return r.refuse(partition.InvalidTopic, "%s", textOf(err))
	}
	// Where the copies go depends on which brokers are there.
	if p.full() || len(p.brokers) > 0 || p.topicTouched(topic) {
		return nil
	}
	present := make([][]partition.BrokerID, have)
	for n, s := range topic.Partitions {
		if present[n] = s.Replicas; s.Target != nil {
			present[n] = s.Target
		}
	}
	states, members, size, why := p.place(present, r.in.Total-have, cfg.Replicas)
	if why != "" {
		return r.refuse(partition.InvalidReplicas, "%s", why)
	}
	p.add(partition.AddPartitions{Topic: topic.ID, Expect: have, Partitions: states, Members: members}, 32+size)
	p.altered[topic.ID] = true
	return nil
}

// alterTopic changes a topic's configuration (rule C8).
type alterTopic struct {
	wish
	in partition.AlterTopicRequest
}

func (r *alterTopic) judge(p *plan) any {
	t := p.c.table
	topic, refusal := r.topic(t, r.in.Topic)
	if refusal != nil {
		return refusal
	}
	cfg, why := topic.Config.With(r.in.Config)
	switch {
	case why != nil:
		return r.refuse(partition.InvalidTopic, "%s", textOf(why))
	case cfg == topic.Config:
		return r.done(t, "")
	case cfg.Name == OffsetsTopic:
		return r.refuse(partition.InvalidTopic, ownTopic)
	case r.tries >= maxTries:
		return r.answer(partition.NotAttempted)
	}
	if err := cfg.Validate(); err != nil {
		return r.refuse(partition.InvalidTopic, "%s", textOf(err))
	}
	if cfg.MinISR > topic.Config.MinISR {
		for n, s := range topic.Partitions {
			if len(s.ISR) < cfg.MinISR {
				return r.refuse(partition.NotEnoughReplicas, "MinISR of %d: partition %d has %v in sync", cfg.MinISR, n, s.ISR)
			}
		}
	}
	// Each partition may be changed once in an entry, and this changes them all.
	if p.full() || len(p.brokers) > 0 || p.topicTouched(topic) {
		return nil
	}
	if code, why := p.allowLifecycle(cfg); code != partition.OK {
		return r.refuse(code, "%s", why)
	}
	p.changeTopic(topic, cfg)
	if cfg.MinISR != topic.Config.MinISR {
		for n := range topic.Partitions {
			id := partition.ID{Topic: topic.ID, Partition: partition.PartitionID(n)}
			p.touched[id] = nil
			p.dirty = append(p.dirty, id)
		}
	}
	return nil
}

// countReplicas sets a topic's Replicas to the number of replicas that its partitions have,
// once reassignments have given all of them the same other number (rule C17).
func (p *plan) countReplicas(id partition.UUID) {
	topic, ok := p.c.table.TopicByID(id)
	if !ok || topic.Config.Name == OffsetsTopic || p.topicTouched(topic) {
		return
	}
	changed := topic.Config
	changed.Replicas = len(topic.Partitions[0].Replicas)
	if changed == topic.Config || changed.Validate() != nil {
		return
	}
	for _, s := range topic.Partitions {
		if s.Target != nil || len(s.Replicas) != changed.Replicas {
			return
		}
	}
	p.changeTopic(topic, changed)
}

// changeTopic gives a topic another configuration.
func (p *plan) changeTopic(topic partition.Topic, to partition.TopicConfig) {
	p.add(partition.ChangeTopic{Topic: topic.ID, Expect: topic.Config, Config: to}, 160)
	p.altered[topic.ID] = true
}
