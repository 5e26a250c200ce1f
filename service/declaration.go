package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/host"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

const defaultPartitions = topics.AppPartitions

// A declaration holds the properties on which all uses of a topic in one App must agree.
type declaration struct {
	name        string
	settings    samsa.TopicConfig
	contentType string
	idWindow    time.Duration
	handledBy   []string // nil unless the topic is kept until it is handled
	unique      uniqueness
}

func newDeclaration(name, contentType string, settings samsa.TopicConfig, idWindow time.Duration, handledBy []string, uniqueFor *string) declaration {
	d := declaration{name: name, settings: settings, contentType: contentType, idWindow: idWindow, handledBy: handledBy}
	d.applyKeptDefaults()
	if uniqueFor != nil {
		d.unique = uniqueness{declared: true, group: *uniqueFor}
	}
	return d
}

type declaredTopic struct {
	declaration
	commandTopic string // of its jobs; the name is costly to compute
	ensured      atomic.Bool
	use          atomic.Uint32 // the highest topicUse

	successorLog loglimit.Limiter
}

// declare records a declaration, unless it is invalid or conflicts with an earlier one. It makes no request.
func (a *App) declare(d declaration) (*declaredTopic, error) {
	d.settings.Name = cmp.Or(d.settings.Name, d.name)
	entry, ok := a.topics.Load(d.name)
	if !ok {
		if err := d.validate(); err != nil {
			return nil, fmt.Errorf("topic %.300q: %w", d.name, err)
		}
		entry, _ = a.topics.LoadOrStore(d.name, &declaredTopic{declaration: d, commandTopic: topics.JobCommandTopic(d.name)})
	}
	t, _ := entry.(*declaredTopic)
	var field string
	switch {
	case d.isKept() != t.isKept() || !slices.Equal(d.handledBy, t.handledBy):
		field = "HandledBy"
	case d.settings != t.settings:
		field = "Settings"
	case d.contentType != t.contentType:
		field = "Codec.ContentType"
	case d.idWindow != t.idWindow:
		field = "IDWindow"
	case d.unique != t.unique:
		field = "UniqueUntilHandled"
	default:
		return t, nil
	}
	return nil, fmt.Errorf("%w: two declarations of %q differ in %s; declare it once, and share the variable", samsa.ErrInvalidTopic, d.name, field)
}

// declareInput makes Run create a topic before it starts the handlers.
func (a *App) declareInput(d declaration) error {
	if _, role := topics.ParseName(d.name); role == topics.Cron && d.settings == (samsa.TopicConfig{}) {
		return nil // a reader cannot share the declaration of the App's own job
	}
	_, err := a.declare(d)
	return err
}

func (d declaration) validate() error {
	if d.settings.Name != d.name {
		return fmt.Errorf("%w: Settings.Name is %.300q; leave it empty", samsa.ErrInvalidTopic, d.settings.Name)
	}
	settings := d.settings
	settings.Replicas = cmp.Or(settings.Replicas, partition.MaxReplicas) // the cluster chooses the number
	return errors.Join(cluster.CheckNotInternal(d.name), settings.WithDefaults(0, false).Validate(), d.validateKeeping(), d.unique.validate())
}

// ensure declares a topic, waits for the recovery, and creates or reconciles the topic on its first use.
func (a *App) ensure(ctx context.Context, d declaration) error {
	t, err := a.declare(d)
	if err != nil {
		return fmt.Errorf("service: %w", err)
	}
	if err := a.ensureDeclared(ctx, t); err != nil {
		return fmt.Errorf("service: prepare topic %q: %w", d.name, err)
	}
	return nil
}

func (a *App) ensureDeclared(ctx context.Context, t *declaredTopic) error {
	if t.ensured.Load() {
		return nil
	}
	_, err := resource(ctx, a, t, func(ctx context.Context) (withdraw func(), err error) {
		if err := a.createOrReconcile(ctx, t.declaration); err != nil {
			return nil, err
		}
		if err := a.startTrimming(ctx, t.declaration); err != nil {
			return nil, err
		}
		withdraw = unexported.Router(a.client).Declare(cluster.Declaration{Settings: t.settings, Kept: t.isKept()})
		t.ensured.Store(true)
		return withdraw, nil
	}, func(withdraw func()) error {
		withdraw()
		return nil
	})
	if err != nil {
		return unexported.Router(a.client).Explain(ctx, err, cluster.OnTopics(t.name))
	}
	return nil
}

// ensureDeclaredTopics ensures all topics concurrently. An error fails the App, unless ctx has ended.
func (a *App) ensureDeclaredTopics(ctx context.Context) {
	if ctx.Err() != nil {
		return // a program with a bad registration changes no topic
	}
	var wg sync.WaitGroup
	for _, entry := range a.topics.Range {
		t, _ := entry.(*declaredTopic)
		wg.Go(func() {
			if a.isLeftToOwner(ctx, t) {
				a.logger.Info("topic does not exist; its handlers wait until its owner creates it", "topic", t.name)
			} else if err := a.ensureDeclared(ctx, t); ctx.Err() == nil && !blocksOnlyItsUsers(err) {
				a.fail(fmt.Sprintf("topic %q", t.name), err)
			}
		})
	}
	wg.Wait()
	a.adoptStates(ctx)
}

// createOrReconcile waits only briefly for the leaders of an existing topic, so that one offline partition
// cannot keep the service from starting.
func (a *App) createOrReconcile(ctx context.Context, d declaration) error {
	router, declared := unexported.Router(a.client), d.settings
	for {
		if err := router.Sync(ctx); err != nil {
			return err
		}
		if stored, exists := router.View.Topic(declared.Name); exists {
			if err := d.checkKeepable(stored.Config); err != nil {
				return err
			}
			return a.reconcile(ctx, declared)
		}
		wanted, err := a.inheritFromInputs(ctx, declared)
		if err != nil {
			return err
		}
		settings := router.TopicAdmin().FitReplication(wanted)
		if settings != wanted && wanted == declared {
			a.logger.Warn("topic gets one replica, because the cluster has one broker", "topic", declared.Name)
		}
		settings.Partitions = cmp.Or(settings.Partitions, defaultPartitions)
		err = host.Await(ctx, func(ctx context.Context) error { return a.client.CreateTopic(ctx, settings) },
			func(reason string) { a.logger.Warn("topic not created yet", "topic", declared.Name, "problem", reason) })
		if err == nil && router.TopicAdmin().CheckChoicesStorable(ctx, declared, declared) != nil {
			a.retryPostponed(ctx, declared)
		}
		if !errors.Is(err, samsa.ErrTopicExists) {
			return err
		}
		if _, err := router.Find(ctx, declared.Name); errors.Is(err, samsa.ErrDenied) { // the metadata will never show it
			return err
		}
		_ = router.Pause(ctx, nil) // another version of the service was first; Sync reports the end of ctx
	}
}

// firstUseTimeout is the producer's default DeliveryTimeout.
const firstUseTimeout = 30 * time.Second

var errFirstUseTimeout = fmt.Errorf("%w: the cluster has no controller, or too few brokers for the topic; see samsa status", samsa.ErrTimeout)

// ensureForUse prepares a topic for a send. It waits for a recovery, however long, but gives up on an
// unavailable cluster as later sends do.
func (a *App) ensureForUse(ctx context.Context, d declaration, use topicUse) error {
	declared, err := a.declare(d)
	if err == nil {
		declared.recordUse(use)
	}
	if err == nil && declared.ensured.Load() {
		return nil
	}
	if err == nil && a.awaitRecovery(ctx) == nil { // App.ensure reports either error
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, firstUseTimeout, errFirstUseTimeout)
		defer cancel()
	}
	return a.ensure(ctx, d)
}

// createTopic implements [Topic.Create].
func (a *App) createTopic(ctx context.Context, d declaration) error {
	if err := a.ensureForUse(ctx, d, usedToSend); err != nil {
		return err
	}
	if a.lifetime.Err() != nil {
		return errStopped
	}
	// The App ensures a topic only once, and it may have been deleted since.
	ctx, cancel := context.WithTimeoutCause(ctx, firstUseTimeout, errFirstUseTimeout)
	defer cancel()
	router := unexported.Router(a.client)
	d.settings.Name = d.name
	err := router.Sync(ctx)
	if _, exists := router.View.Topic(d.name); err == nil && !exists {
		err = a.createOrReconcile(ctx, d)
	}
	if err != nil {
		return fmt.Errorf("service: prepare topic %q: %w", d.name, err)
	}
	return nil
}
