// Package service runs an application's broker, backup, handlers and HTTP servers as one [App].
//
// # Handle records
//
// Declare each [Topic] once, [Open] the App, register your functions with [Handle], and call [App.Run]:
//
//	type Signup struct{ Email string }
//
//	// Records with the same key, here the address, are handled in order.
//	var signups = service.JSON("signups", func(s Signup) string { return s.Email })
//
//	func run(ctx context.Context) error {
//		app, err := service.Open(ctx, service.Config{Dir: "data"})
//		if err != nil {
//			return err
//		}
//		service.Handle(app, "welcome", signups, func(ctx context.Context, s Signup) error {
//			fmt.Println("Welcome,", s.Email)
//			return nil // an error would be retried
//		})
//		if err := signups.Send(ctx, app, Signup{"ann@example.com"}); err != nil {
//			return errors.Join(err, app.Close())
//		}
//		return app.Run(ctx) // until ctx ends
//	}
//
// "welcome" names a consumer group. All instances of the service share the group's records, and every
// other group gets all records too.
//
// If a handler returns an error, its record is retried with a growing delay, and only the later records
// with the same key wait. After ten attempts, the record becomes a dead letter, which you can inspect and
// send back. A crash can make a handler run twice for one record, so make its calls to other systems
// idempotent. The records that it sends with its own context are stored exactly once.
//
// # Delay and deduplicate jobs
//
// A [SendOption] turns a record into a job, which enters its topic when it is due. With an [ID], a
// repeated Send is dropped, and [Topic.Cancel] and [Topic.Reschedule] can find the job:
//
//	var reminders = service.JSON("reminders", func(s Signup) string { return s.Email })
//
//	func remindTomorrow(ctx context.Context, app *service.App, s Signup) error {
//		return reminders.Send(ctx, app, s, service.ID(s.Email), service.After(24*time.Hour))
//	}
//
// # Keep state per key
//
// [HandleState] also passes your function the stored value of the record's key. The changed value is
// committed together with the group's progress, so each record counts exactly once. Any instance can
// read the value with [State.Get].
//
//	type Account struct{ Signups int }
//
//	var accounts = service.StructState[Account]("accounts")
//
//	func countSignups(app *service.App) {
//		service.HandleState(app, "count", signups, accounts, func(ctx context.Context, s Signup, a *Account) error {
//			a.Signups++
//			return nil
//		})
//	}
//
// # Run on a schedule
//
// [App.Cron] enqueues each scheduled time once, however many instances are running, and retries a failed run:
//
//	func scheduleReport(app *service.App) {
//		app.Cron("report", "0 6 * * *", func(ctx context.Context, slot time.Time) error { // daily at 06:00 UTC
//			fmt.Println("signups of", slot.AddDate(0, 0, -1).Format(time.DateOnly))
//			return nil
//		})
//	}
//
// # Serve HTTP
//
// [App.Serve] starts and stops an HTTP server together with the App, and [App.Go] does so for any other
// function. [App.Handler] serves the health probes, the metrics, and a web page that shows topics, groups
// and jobs; [App.Probes] omits the page. It has no login, so keep it off your public port:
//
//	func serveAdmin(app *service.App) {
//		mux := http.NewServeMux()
//		mux.Handle("/samsa/", app.Handler())
//		app.Serve(&http.Server{Addr: "localhost:9090", Handler: mux})
//	}
//
// # Test and deploy
//
// The same code runs in a test, as one process, as a cluster, and as a client of Samsa or Kafka. Only its
// [Config] differs. With [Config.Env], the environment variables of samsa serve override that. In a test,
// set [Config.Client] to a client of package [github.com/samsalog/samsa/samsatest].
//
// Services that share topics may start in any order, and run in two versions at once. See
// docs/build/deploys.md before you change the type of an event or a state.
//
// An App is built from the packages samsa, handle, backup, ops and page, and you can use all of them
// directly with [App.Client]. See docs/build/service.md for the defaults and the variables.
package service

// Source files by subject:
//
//   - Which declared settings an App applies: reconcile_unused.go, which extends the rule of package partition/topics
//   - The order of jobs within a key: job_order.go
//   - Enqueuing the slots of a cron job: cron_enqueuer.go
