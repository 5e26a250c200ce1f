package service

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
)

const (
	keptIDWarning        = "IDs of discarded jobs stay in use"
	droppedRepeatWarning = "repeat of a discarded job dropped"
)

func TestDiscardedJobIsNotRepeatedForOtherGroups(t *testing.T) {
	for name, failure := range map[string]error{"dead letter": handle.Permanent(errors.New("no")), "retry": handle.Later(time.Hour, nil)} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.Setup(t)
				var charged atomic.Int32
				start := func() (*appFixture, func() error) {
					f := openFixture(t, Config{Client: c.Client()})
					Handle(f.App, "billing", inbox, func(context.Context, string) error { charged.Add(1); return nil })
					Handle(f.App, "mail", inbox, func(context.Context, string) error { return failure })
					return f, f.goRun()
				}
				f, stop := start()
				require.NoError(t, inbox.Send(t.Context(), f.App, "job", ID("a")))
				time.Sleep(time.Minute)
				require.NoError(t, inbox.Send(t.Context(), f.App, "job", ID("a")))
				require.NotContains(t, f.logged(), droppedRepeatWarning)
				_, err := jobs.Cancel(callback.WithLogger(t.Context(), f.logger), f.Client(), "mail", jobs.ByID("inbox", "a"))
				require.NoError(t, err)
				require.Regexp(t, keptIDWarning+`.*billing.*service\.Replace`, f.logged())
				time.Sleep(time.Minute)
				require.NoError(t, stop())

				f, stop = start()
				require.NoError(t, inbox.Send(t.Context(), f.App, "job", ID("a")))
				time.Sleep(time.Minute)
				require.Regexp(t, droppedRepeatWarning+`.*service\.Replace`, f.logged())
				require.Equal(t, 1, strings.Count(f.logged(), droppedRepeatWarning))
				sender := openFixture(t, Config{Client: c.Client()})
				require.NoError(t, inbox.Send(t.Context(), sender.App, "job", ID("a")))
				require.Contains(t, sender.logged(), droppedRepeatWarning)
				time.Sleep(time.Minute)
				require.EqualValues(t, 1, charged.Load())

				require.NoError(t, inbox.Send(t.Context(), f.App, "job", ID("a"), Replace()))
				time.Sleep(time.Minute)
				require.EqualValues(t, 2, charged.Load())
				require.NoError(t, sender.Close())
				require.NoError(t, stop())
			})
		})
	}
}

func TestDropFreesIDOnlyForTheOnlyReader(t *testing.T) {
	describe := func(resource samsa.ResourceType, name string) samsa.ACL {
		return samsa.ACL{Principal: "ann", Operation: samsa.ACLDescribe, Resource: resource, Name: name}
	}
	cluster, groups := describe(samsa.ResourceCluster, "kafka-cluster"), describe(samsa.ResourceGroup, "*")
	stoppedHandlers := func(topic string) func(*testing.T, *samsa.Client) {
		return func(t *testing.T, client *samsa.Client) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			require.NoError(t, handle.Run(ctx, client, handle.Config{Group: "billing", Topics: []string{topic}}, func(context.Context, samsa.Record) error { return nil }))
		}
	}
	uncommitted := func(t *testing.T, client *samsa.Client) {
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "billing", Topics: []string{"in*"}})
		require.NoError(t, err)
		t.Cleanup(func() { _ = consumer.Close() })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, _ = consumer.Poll(ctx, 1)
	}
	for name, tt := range map[string]struct {
		other  func(*testing.T, *samsa.Client) // runs before the first job
		acls   []samsa.ACL
		reason string // empty if the ID is freed
	}{
		"group of another topic":        {stoppedHandlers("other"), []samsa.ACL{cluster, groups}, ""},
		"stopped before the first job":  {stoppedHandlers("inbox"), []samsa.ACL{cluster, groups}, "billing.* also reads"},
		"member without a commit":       {uncommitted, []samsa.ACL{cluster, groups}, "billing.* also reads"},
		"hidden group":                  {stoppedHandlers("inbox"), nil, "another group also reads"},
		"hidden group of another topic": {stoppedHandlers("other"), nil, ""},
		"group that is only listed":     {stoppedHandlers("inbox"), []samsa.ACL{cluster}, "another group also reads"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, c := t.Context(), samsatest.Setup(t, "other")
				admin := c.Broker(1).Client()
				f := openFixture(t, Config{Client: admin})
				Handle(f.App, "mail", inbox, func(context.Context, string) error { return handle.Permanent(errors.New("no")) })
				stop := f.goRun()
				time.Sleep(time.Second)
				tt.other(t, admin)
				require.NoError(t, inbox.Send(ctx, f.App, "job", ID("a")))
				time.Sleep(5 * time.Second)
				require.NoError(t, admin.Grant(ctx,
					samsa.Grant{Principal: "ann", May: samsa.MayHandle, Name: "inbox", Group: "mail"}, samsa.Grant{Principal: "ann", May: samsa.MaySchedule, Name: "inbox"}))
				require.NoError(t, admin.CreateACLs(ctx, tt.acls...))
				require.NoError(t, admin.EnforceACLs(ctx, true))
				ann, err := c.DialAs(ctx, "ann")
				require.NoError(t, err)
				for letter, err := range handle.Letters(ctx, ann, "mail") {
					require.NoError(t, err)
					require.NoError(t, handle.Drop(callback.WithLogger(ctx, f.logger), ann, "mail", letter))
				}
				err = inbox.Send(ctx, f.App, "job", ID("a"), RejectRepeat())
				if !slices.Contains(tt.acls, groups) {
					require.NotContains(t, f.logged(), "billing")
				}
				if tt.reason == "" {
					require.NoError(t, err)
					require.NotContains(t, f.logged(), "discarded job")
				} else {
					require.ErrorIs(t, err, ErrRepeatedJob)
					require.Regexp(t, keptIDWarning+".*"+tt.reason, f.logged())
					time.Sleep(time.Second) // the owner logs after its commit
					require.Contains(t, f.logged(), droppedRepeatWarning)
				}
				require.NoError(t, stop())
			})
		})
	}
}

func TestAppWithItsOwnGrantsFreesTheIDOfADiscardedJob(t *testing.T) {
	for name, failure := range map[string]error{"dead letter": handle.Permanent(errors.New("no")), "retry": handle.Later(time.Hour, nil)} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, c := t.Context(), samsatest.Start(t, 3)
				client, err := c.DialAs(ctx, "shop")
				require.NoError(t, err)
				f := openFixture(t, Config{Client: client})
				var handled atomic.Int32
				Handle(f.App, "mail", inbox, func(_ context.Context, job string) error {
					if job == "wrong" {
						return failure
					}
					handled.Add(1)
					return nil
				})
				f.Schedules(inbox)
				admin := c.Broker(1).Client()
				require.NoError(t, admin.Grant(ctx, f.Grants("shop")...))
				require.NoError(t, admin.EnforceACLs(ctx, true))
				stop := f.goRun()
				require.NoError(t, inbox.Send(ctx, f.App, "wrong", ID("a")))
				time.Sleep(10 * time.Second)

				_, err = jobs.Cancel(callback.WithLogger(ctx, f.logger), client, "mail", jobs.ByID("inbox", "a"))
				require.NoError(t, err)
				require.NoError(t, inbox.Send(ctx, f.App, "corrected", ID("a")))
				time.Sleep(10 * time.Second)
				require.EqualValues(t, 1, handled.Load())
				require.NotContains(t, f.logged(), "discarded job")
				require.NoError(t, stop())
			})
		})
	}
}
