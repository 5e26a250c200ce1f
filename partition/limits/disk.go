package limits

// MinTransactionBytes is the lowest result of TransactionBytes. It applies while the space is unknown.
const MinTransactionBytes = 128 << 10

// TransactionBytes returns the output after which a handler or a scheduler ends its transaction, if the brokers
// have the given space. A transaction that does not fit leaves aborted records in the space that a smaller one
// would need, and many may run at once.
func TransactionBytes(space int64) int64 { return max(space/32, MinTransactionBytes) }

// KeptFree returns the disk space or memory that a broker keeps free of records, if it may store budget
// bytes. That leaves space for metadata, checkpoints and a clean shutdown.
func KeptFree(budget int64) int64 { return min(32<<20, budget/16) }

// HandlerSpace returns the space above keptFree that new work may not use, so that handlers can finish old
// work. Less than 4 MiB would not hold their transactions, but most of a small disk must remain usable.
func HandlerSpace(keptFree, capacity int64) int64 { return min(max(2*keptFree, 4<<20), capacity/4) }
