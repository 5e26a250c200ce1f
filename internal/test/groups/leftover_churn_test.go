package groups

import (
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/ops"
)

var churnDays = flag.Int("days", 14, "length of the test with a new tenant and a new group each day")

type footprint struct{ topics, files, series, groups, commits int }

func (s *leftoverService) footprint() footprint {
	f := footprint{topics: len(unexported.KnownTopics(s.Client)), groups: len(s.groups())}
	names, err := s.cfg.FS.ReadDir(s.cfg.Dir)
	require.NoError(s.t, err)
	all := len(names)
	for _, name := range names {
		files, _ := s.cfg.FS.ReadDir(filepath.Join(s.cfg.Dir, name)) // fails for a file
		if all += len(files); !strings.HasPrefix(name, "__") {       // the internal logs roll and compact on their own schedules
			f.files += 1 + len(files)
		}
	}
	for _, name := range s.groups() {
		info, err := unexported.Router(s.Client).Groups().Describe(s.t.Context(), name)
		require.NoError(s.t, err)
		f.commits += len(info.Commits)
	}
	s.broker.Stats() // starts the measurement of the disk
	time.Sleep(time.Second)
	w := httptest.NewRecorder()
	ops.Metrics(ops.MetricsConfig{Broker: s.broker, AllGroups: true, Handlers: s.stats}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	f.series = strings.Count(w.Body.String(), "\nsamsa_")
	var memory runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&memory)
	s.t.Logf("%+v, %d files in all, %d KiB of heap with the disk", f, all, memory.HeapAlloc>>10)
	return f
}

func TestFootprintIsLevelWhileTenantsAndGroupsComeAndGo(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		withService(t, samsa.Config{GroupExpiry: 2*day + 6*time.Hour}, func(t *testing.T, s *leftoverService) {
			var early footprint
			stop := s.startHandler("mail", "tenant.*")
			for n := range *churnDays {
				if restarts {
					stop()
					s.restartAfter(time.Second)
					stop = s.startHandler("mail", "tenant.*")
				}
				tenant := fmt.Sprint("tenant.", n)
				s.useGroup(fmt.Sprint("deployment-", n), tenant)
				time.Sleep(day / 2)
				require.NoError(t, s.DeleteTopic(t.Context(), tenant))
				time.Sleep(day / 2)
				if n == max(10, *churnDays/6) {
					early = s.footprint()
				}
			}
			require.Equal(t, early, s.footprint(), "daily restarts: %v", restarts)
			stop()
		})
	}
}
