package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// A site is a cluster and an archive, as they were at the start of a restore.
type site struct {
	repository
	router     *cluster.Router
	image      partition.Image
	clusterIDs []partition.UUID
	marks      map[partition.UUID]string
	numbers    []uint64
	head       head

	beforeAdoption func(context.Context) error // if set, its error prevents the adoption
}

// survey reads the cluster before the archive. A restore adopts the archive before it releases its
// topics, so the result never has released topics without the adoption.
func survey(ctx context.Context, r *cluster.Router, store Store) (*site, error) {
	s, err := surveyCluster(ctx, r, store)
	if err != nil {
		return nil, err
	}
	return s, s.surveyArchive(ctx)
}

func surveyCluster(ctx context.Context, r *cluster.Router, store Store) (s *site, err error) {
	if err := r.Sync(ctx); err != nil {
		return nil, err
	}
	s = &site{repository: repository{store}, router: r}
	s.image = r.Image()
	s.marks = maps.Clone(s.image.Restored)
	maps.DeleteFunc(s.marks, func(_ partition.UUID, mark string) bool { return mark == "" })
	s.clusterIDs, err = r.Backups().ClusterIDs(ctx)
	return s, err
}

func (s *site) surveyArchive(ctx context.Context) (err error) {
	if s.numbers, err = s.pointNumbers(ctx, 0); err == nil {
		s.head, err = s.loadHead(ctx, s.numbers)
	}
	return err
}

func (s *site) ownsArchive() bool { return slices.Contains(s.clusterIDs, s.head.header.Cluster) }

func (s *site) topic(name string) (partition.Topic, bool) {
	i, ok := slices.BinarySearchFunc(s.image.Topics, name, func(t partition.Topic, name string) int { return strings.Compare(t.Config.Name, name) })
	if !ok {
		return partition.Topic{}, false
	}
	return s.image.Topics[i], true
}

// unfinished returns the marks of the unfinished restores from the archive.
func (s *site) unfinished() []mark {
	var all []mark
	for _, text := range slices.Compact(slices.Sorted(maps.Values(s.marks))) {
		if m, ok := parseMark(text); ok && m.archive == s.head.header.Archive.String() {
			all = append(all, m)
		}
	}
	return all
}

// A plan is a restore whose point and topics have been chosen.
type plan struct {
	*site
	cfg     RestoreConfig
	mark    string
	point   *archive.Point // has only the chosen topics
	topics  []*topicPlan   // in the same order
	bad     map[archive.Extent]*ArchiveError
	salvage *archive.Salvage // set if point was rebuilt from a damaged chain

	later    *archive.Point // the newest partial point after point, unless the caller has chosen a point
	obstacle error          // why point lacks the records of later; nil if it has them
	omitted  []LostRange    // those records

	clusterACLs  archive.ACLs // the cluster's policy after restoreACLs
	restoredACLs bool         // that policy includes the archived one
}

type topicPlan struct {
	*archive.Topic
	request partition.RestoreTopicRequest
	id      partition.UUID // in the cluster; zero until the topic is created
	created log.Offset     // Topic.Created in the cluster
	ends    []log.Offset   // by partition, after the gap
	source  *topicPlan     // for a wait topic, the topic whose records it holds
}

func (s *site) plan(ctx context.Context, cfg RestoreConfig) (*plan, error) {
	number := cfg.Point
	for _, m := range s.unfinished() { // the archive may have a newer point by now
		if h := s.head.header; number == 0 && cfg.At.IsZero() {
			if h.Number = m.point; newMark(h, cfg) == m {
				number = m.point
			}
		}
	}
	// The mark of an extended point names the partial point, although the restore is not partial.
	resumed := slices.ContainsFunc(s.unfinished(), func(m mark) bool { return m.point == number && !m.partial })
	h, err := s.findPoint(ctx, s.numbers, number, cfg.At, cfg.Partial || resumed)
	if cfg.Partial && asDamage(err) != nil && number == 0 && cfg.At.IsZero() && s.head.header.Number != 0 {
		h, err = s.head.header, nil
	}
	if errors.Is(err, ErrEmpty) && slices.ContainsFunc(s.unfinished(), func(m mark) bool { return m.point == number }) {
		return nil, fmt.Errorf("%w, so the unfinished restore of that point cannot continue; start with empty directories, or delete its topics", err)
	} else if err != nil {
		return nil, err
	}
	p := &plan{site: s, cfg: cfg, mark: newMark(h, cfg).String(), point: s.head.point}
	if p.point == nil || p.point.Number != h.Number {
		if p.point, err = s.load(ctx, h); cfg.Partial && asDamage(err) != nil {
			s.router.Logger.Warn("damaged point skipped; topics and commits that only it had are lost", "archive", s.store.String(), "error", err)
			if p.salvage, err = s.salvage(ctx, s.numbers, h); err == nil {
				p.point = p.salvage.Point
			}
		}
		if err != nil {
			return nil, err
		}
	}
	if h.Partial && !cfg.Partial {
		if err := p.resumeExtension(ctx); err != nil {
			return nil, err
		}
	} else if number == 0 && cfg.At.IsZero() {
		p.considerPartialPoints()
	} else if resumed && isRecovery(p.mark) {
		if err := p.resumeOmission(ctx); err != nil && asDamage(err) == nil {
			return nil, err
		}
	}
	p.point = p.point.Clone()
	if err := p.chooseTopics(); err != nil {
		return nil, err
	}
	if err := p.positionGroupsAfterCopies(ctx); err != nil {
		return nil, err
	}
	p.omitted = p.omittedRanges()
	return p, p.chooseEnds(ctx)
}

func (p *plan) chooseTopics() error {
	for _, entry := range slices.Concat(p.cfg.Topics, slices.Sorted(maps.Keys(p.cfg.Rename))) {
		if !matchesSomeTopic(p.point, entry) {
			return fmt.Errorf("%w: point %v has no topic %q; check the name or, if it was deleted, choose an earlier point with RestoreConfig.At", samsa.ErrUnknownTopic, pointOf(p.point.Header), entry)
		}
	}
	present := func(name string) bool {
		t, exists := p.topic(name)
		return exists && p.marks[t.ID] != p.mark
	}
	p.dropProgressOfCopies()
	selected := selectTopics(p.point, p.cfg.Topics, present)
	configs := make([]partition.TopicConfig, len(p.point.Topics))
	for i, t := range p.point.Topics {
		configs[i] = t.Config
	}
	for name := range impliedTopics(configs, p.cfg.Topics) { // another archive of the cluster may have them too
		if !slices.Contains(p.cfg.Topics, name) && p.cfg.Rename[name] == "" {
			selected[name] = !present(name) && (selected[name] || len(p.cfg.Rename) == 0)
		}
	}
	keepTopics(p.point, func(t *archive.Topic) bool { return selected[t.Config.Name] })
	byName := make(map[string]*topicPlan)
	for i := range p.point.Topics {
		t := &topicPlan{Topic: &p.point.Topics[i]}
		t.request = partition.RestoreTopicRequest{
			Config: fitReplicas(t.Config, p.point.Brokers, countBrokers(p.image)), KafkaConfigs: t.KafkaConfigs, FormerlyCompacted: t.FormerlyCompacted,
			Topic: t.ID, Mark: p.mark,
		}
		p.topics, byName[t.Config.Name] = append(p.topics, t), t
	}
	for from, to := range p.cfg.Rename {
		if byName[from] == nil {
			return fmt.Errorf("%w: RestoreConfig.Rename has %q, which is not among the restored topics", samsa.ErrUnknownTopic, from)
		}
		byName[from].request.Config.Name = to
	}
	p.renameSchedulers(byName)
	byID := p.point.TopicsByID()
	for _, r := range readerships(p.point.Commits) {
		source := byName[byID[r.topic].Config.Name]
		if t := byName[topics.WaitTopic(r.group, source.Config.Name)]; t != nil {
			t.source, t.request.Config.Name = source, topics.WaitTopic(r.group, source.request.Config.Name)
		}
	}
	return nil
}

// fitReplicas adapts the replicas of a topic to another number of brokers.
func fitReplicas(cfg partition.TopicConfig, from, to int) partition.TopicConfig {
	if from == to && cfg.Replicas <= to {
		return cfg
	}
	replicas := min(cfg.Replicas, to)
	if cfg.Replicas == min(from, 3) {
		replicas = min(to, 3)
	}
	if replicas != cfg.Replicas {
		cfg.Replicas, cfg.MinISR = replicas, 0
	}
	return cfg
}

// chooseEnds places the gap behind the highest offset of the point and all later ones. Partitions that
// were added later are restored empty, because their offsets must not be used again either.
func (p *plan) chooseEnds(ctx context.Context) error {
	unseen := 0
	raise := func(later *archive.Point) {
		byID := later.TopicsByID()
		unseen = 0
		for _, t := range p.topics {
			other := byID[t.ID]
			if other == nil {
				unseen++
				continue
			}
			for i, part := range other.Partitions {
				if i == len(t.ends) {
					t.ends = append(t.ends, 0)
				}
				t.ends[i] = max(t.ends[i], part.Highest)
			}
		}
	}
	raise(p.point)
	if p.cfg.Gap == NoGap {
		return nil
	}
	raise(cmp.Or(p.head.point, p.point))
	if unseen > 0 { // the topic was deleted later; the full points know roughly how far it had come
		later := p.numbers[slices.Index(p.numbers, p.point.Number):]
		for h, err := range p.chains(ctx, later) {
			if err == nil {
				err = p.replay(ctx, h.Base, h.Base, func(point *archive.Point, _ []archive.Extent) { raise(point) })
			}
			if err != nil && asDamage(err) == nil {
				return err
			}
		}
	}
	gap := cmp.Or(p.cfg.Gap, DefaultGap)
	if p.head.mayHideAdoption() { // that cluster has continued after a gap of its own
		gap += max(gap, DefaultGap)
	}
	for _, t := range p.topics {
		for i := range t.ends {
			t.ends[i] += gap
		}
		t.request.Config.Partitions = len(t.ends)
		t.Partitions = append(t.Partitions, make([]archive.Partition, len(t.ends)-len(t.Partitions))...)
	}
	p.addCommitsForLaterPartitions()
	return nil
}

// addCommitsForLaterPartitions makes the groups of a topic read all of the partitions that were added after
// the point. In the new cluster these are older than the groups, which might otherwise start at their ends.
func (p *plan) addCommitsForLaterPartitions() {
	byID := p.point.TopicsByID()
	for _, r := range readerships(p.point.Commits) {
		t := byID[r.topic]
		for i := t.Config.Partitions; i < len(t.Partitions); i++ {
			p.point.Commits = append(p.point.Commits, archive.Commit{Group: r.group, ID: partitionID(t, i), Offset: archive.FromStart, Epoch: log.NoEpoch})
		}
	}
	slices.SortFunc(p.point.Commits, archive.Commit.Compare)
}

// checkTopics verifies that the cluster would create all topics, and chooses their IDs. It reports
// whether an earlier call has begun the restore.
func (p *plan) checkTopics(ctx context.Context) (begun bool, err error) {
	ownPoint := slices.ContainsFunc(p.clusterIDs, func(id partition.UUID) bool {
		return id == p.point.Cluster || slices.Contains(p.point.FormerClusters, id)
	})
	var existing, used []string
	names, newIDs := make(map[string]bool), p.cfg.NewIDs
	for _, t := range p.topics {
		name := t.request.Config.Name
		if names[strings.ToLower(name)] {
			return false, fmt.Errorf("%w: RestoreConfig.Rename gives two topics the name %q", samsa.ErrInvalidTopic, name)
		}
		names[strings.ToLower(name)] = true
		if present, exists := p.topic(name); exists {
			switch other := p.marks[present.ID]; other {
			case p.mark:
				begun, t.id = true, present.ID
				newIDs = newIDs || t.id != t.ID // the earlier call has accepted them
			case "":
				existing = append(existing, name)
			default:
				m, _ := parseMark(other)
				return false, &refusal{samsa.ErrTopicExists, fmt.Sprintf("topic %q is part of an unfinished restore (%s); "+
					"run that restore again with RestoreConfig.Point %d, or delete its topics", name, other, m.point)}
			}
			continue
		}
		req := t.request
		if req.ValidateOnly = true; ownPoint {
			req.Topic = partition.UUID{}
		}
		switch _, err := p.router.Backups().RestoreTopic(ctx, req); {
		case errors.Is(err, ErrTopicIDUsed), err == nil && ownPoint:
			used, t.request.Topic = append(used, t.Config.Name), partition.UUID{}
		case err != nil:
			return false, err
		}
	}
	switch {
	case len(existing) > 0:
		return false, &refusal{samsa.ErrTopicExists, fmt.Sprintf("the cluster already has %s, and a restore never overwrites a topic; "+
			"delete them, or use RestoreConfig.Topics or RestoreConfig.Rename", formatTopics(existing))}
	case len(used) > 0 && !newIDs:
		return false, &refusal{ErrTopicIDUsed, fmt.Sprintf("this cluster has used the ID of %s, and an absent broker may still have records under it; "+
			"restore into a new cluster, or accept new IDs with RestoreConfig.NewIDs. If you use sqloffsets, then move its rows before the consumers start: "+
			"UPDATE samsa_offsets SET topic_id = 'NEW' WHERE topic_id = 'OLD', with the IDs that the restore reports", formatTopics(used))}
	}
	return begun, nil
}

// A refusal matches an error whose own text would mislead.
type refusal struct {
	err  error
	text string
}

func (e *refusal) Error() string { return e.text }
func (e *refusal) Unwrap() error { return e.err }

func formatTopics(names []string) string {
	const shown = 5
	if len(names) == 1 {
		return fmt.Sprintf("topic %q", names[0])
	}
	text := fmt.Sprintf("the topics %q", names[:min(len(names), shown)])
	if len(names) > shown {
		text += fmt.Sprintf(" and %d more", len(names)-shown)
	}
	return text
}
