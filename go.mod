module github.com/samsalog/samsa

go 1.27.0

require (
	github.com/cespare/xxhash/v2 v2.3.0
	github.com/klauspost/compress v1.21.1
	github.com/pierrec/lz4/v4 v4.2.1
	github.com/robfig/cron/v3 v3.0.1
	github.com/stretchr/testify v1.12.1
	github.com/twmb/franz-go/pkg/kmsg v1.15.3
	go.etcd.io/raft/v3 v3.7.0
	golang.org/x/sync v0.25.0
	google.golang.org/protobuf v1.36.12
	pgregory.net/rapid v1.3.0
)

require go.yaml.in/yaml/v3 v3.0.5 // indirect

// ./... leaves out these suites and examples, to keep a plain run quick. They run if you name them,
// and in .ci/run.
ignore (
	./examples/accounts
	./examples/cluster
	./examples/https
	./examples/orders
	./examples/replay
	./examples/shop
	./examples/three
	./internal/kafka/sharetest
	./internal/test/bank
	./internal/test/batches
	./internal/test/bench
	./internal/test/bugs
	./internal/test/bulkwork
	./internal/test/clocks
	./internal/test/costs
	./internal/test/crashsweep
	./internal/test/fulldisk
	./internal/test/gate
	./internal/test/groups
	./internal/test/idioms
	./internal/test/manual
	./internal/test/mutants
	./internal/test/platform
	./internal/test/processes
	./internal/test/requests
	./internal/test/scenario
	./internal/test/servicelife
	./internal/test/storage
	./internal/test/takeover
	./internal/test/turns
	./internal/test/zones
	./service/backup/internal/model
	./service/handle/internal/model
)
