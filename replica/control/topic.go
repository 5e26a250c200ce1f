package control

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/samsalog/samsa/partition"
)

// create makes a topic.
type create struct {
	attempts
	in CreateTopic
}

func (r *create) answer(code partition.Code) any { return r.refuse(code, "") }

func (r *create) refuse(code partition.Code, text string) any {
	return partition.CreateTopicResponse{Code: code, Text: text}
}

func (r *create) judge(p *plan) any {
	if answer := r.exists(p.c.table); answer != nil {
		return answer
	}
	if r.in.Topic == (partition.UUID{}) {
		return r.answer(partition.Malformed)
	}
	if r.tries >= maxTries {
		return r.answer(partition.Internal)
	}
	// Where the copies go depends on which brokers are there.
	if p.full() || len(p.brokers) > 0 || p.names[strings.ToLower(r.in.Config.Name)] {
		return nil
	}
	brokers := p.keepers()
	cfg, replicas, refusal := r.settled(p, brokers)
	if refusal != nil {
		return refusal
	}
	states, members, size, why := p.place(nil, cfg.Partitions, replicas)
	if why != "" {
		return r.refuse(partition.InvalidReplicas, why)
	}
	if code, why := p.allowLifecycle(cfg); code != partition.OK {
		return r.refuse(code, why)
	}
	if cfg.Level() == partition.LevelOfKeyHash && !p.reach(partition.LevelOfKeyHash) {
		return r.refuse(partition.NotAttempted, "a KeyHash needs brokers that all run a release that knows it")
	}
	topic := partition.Topic{ID: r.in.Topic, Config: cfg, Partitions: states}
	p.add(partition.CreateTopic{Topic: topic, Members: members}, 128+size)
	p.names[strings.ToLower(cfg.Name)] = true
	return nil
}

// exists answers if the topic exists, or if the name of another topic differs only by case.
func (r *create) exists(t *partition.Table) any {
	name := r.in.Config.Name
	if topic, ok := t.Topic(name); ok {
		resp := partition.CreateTopicResponse{Topic: topic.ID, Offset: t.Offset()}
		if err := topic.Config.Mismatch(r.in.Config); err != nil && name != OffsetsTopic {
			resp.Code, resp.Text = partition.TopicExists, textOf(err)
		}
		return resp
	}
	if topic, ok := t.TopicLike(name); ok {
		return r.refuse(partition.InvalidTopic, fmt.Sprintf("name %q differs from topic %q by case alone", name, topic.Config.Name))
	}
	return nil
}

// settled fills in what the configuration leaves open. replicas is how many copies
// a partition gets now.
func (r *create) settled(p *plan, brokers []partition.Broker) (cfg partition.TopicConfig, replicas int, refusal any) {
	internal := r.in.Config.Name == OffsetsTopic
	if internal {
		cfg, replicas = offsetsConfig(r.in.Config, len(brokers), len(p.activeOf(brokers)), p.c.cfg.InMemory)
	} else {
		// Voters that keep no copies are known as such once they are registered.
		others := len(p.c.table.Brokers()) - len(brokers)
		cfg = r.in.Config.WithDefaults(max(p.c.cfg.Voters-others, len(brokers)), p.c.cfg.InMemory)
		replicas = cfg.Replicas
	}
	if err := cfg.Validate(); err != nil {
		return cfg, 0, r.refuse(partition.InvalidTopic, textOf(err))
	}
	return cfg, replicas, nil
}

// textOf returns what an error says beyond its code, which travels beside it.
func textOf(err error) string {
	if e, ok := errors.AsType[*partition.Error](err); ok && e.Text != "" {
		return e.Text
	}
	return err.Error()
}

const ownTopic = "only Samsa changes the topic " + OffsetsTopic

// place returns the first states of more partitions beside those that a topic has. Their active
// replicas are the ISR: their logs are empty, so everybody is in sync. size is about what they take in
// an entry. If it is impossible, why says so.
func (p *plan) place(present [][]partition.BrokerID, more, replicas int) (states []*partition.State, members []partition.Member, size int, why string) {
	brokers := p.keepers()
	if len(brokers) < replicas {
		return nil, nil, 0, fmt.Sprintf("%d replicas wanted; registered brokers: %d", replicas, len(brokers))
	}
	placed, err := partition.PlaceMore(p.fittest(brokers, replicas), present, more, replicas, p.partitions())
	if err != nil {
		return nil, nil, 0, textOf(err)
	}
	hosts := make(map[partition.BrokerID]bool)
	for _, replicas := range placed {
		s := partition.State{Replicas: replicas}
		for _, id := range replicas {
			hosts[id] = true
			if p.active(id) {
				s.ISR = append(s.ISR, id)
			}
		}
		if len(s.ISR) == 0 {
			return nil, nil, 0, "no active broker for one of the partitions"
		}
		s.Leader = s.ISR[0] // the first in order of preference
		slices.Sort(s.ISR)
		states = append(states, &s)
		size += 20 + 4*(len(s.Replicas)+len(s.ISR))
	}
	members, _ = p.members(slices.Sorted(maps.Keys(hosts))) // they are all registered
	return states, members, size + 12*len(members), ""
}

// keepers returns the brokers that keep copies.
func (p *plan) keepers() []partition.Broker {
	return slices.DeleteFunc(p.c.table.Brokers(), func(b partition.Broker) bool { return b.VoterOnly })
}

// fittest returns want of brokers or more: those with room if they are enough, else those
// that are active, else all. A copy on a fenced broker is no copy yet.
func (p *plan) fittest(brokers []partition.Broker, want int) []partition.Broker {
	active := p.activeOf(brokers)
	roomy := slices.DeleteFunc(slices.Clone(active), func(b partition.Broker) bool { return !p.roomy(b.ID) })
	switch {
	case len(roomy) >= want:
		return roomy
	case len(active) >= want:
		return active
	}
	return brokers
}

// activeOf returns the active ones of brokers.
func (p *plan) activeOf(brokers []partition.Broker) []partition.Broker {
	var active []partition.Broker
	for _, b := range brokers {
		if p.active(b.ID) {
			active = append(active, b)
		}
	}
	return active
}

// partitions counts all partitions: where the next topic's placement starts, so
// that small topics do not all begin at the same broker.
func (p *plan) partitions() int {
	n := len(p.names)
	for _, topic := range p.c.table.Topics() {
		n += len(topic.Partitions)
	}
	return n
}
