package cluster

// Each of these clients has the requests of one subject. They are cheap values that keep no state of their
// own, and are safe for concurrent use.

// A TopicAdmin creates, lists and changes topics.
type TopicAdmin struct{ router *Router }

// TopicAdmin returns the TopicAdmin that uses r.
func (r *Router) TopicAdmin() TopicAdmin { return TopicAdmin{r} }

// A GroupClient describes and changes groups from outside. Their members use the [Router] itself.
type GroupClient struct{ router *Router }

// Groups returns the GroupClient that uses r.
func (r *Router) Groups() GroupClient { return GroupClient{r} }

// A TransactionClient sends the requests of transactions to their coordinators, and their markers to the participants.
type TransactionClient struct{ router *Router }

// Transactions returns the TransactionClient that uses r.
func (r *Router) Transactions() TransactionClient { return TransactionClient{r} }

// An ACLClient reads and changes the cluster's ACLs.
type ACLClient struct{ router *Router }

// ACLs returns the ACLClient that uses r.
func (r *Router) ACLs() ACLClient { return ACLClient{r} }

// A BackupClient has the requests with which a backup holds commits, reports its state, and restores or repairs topics.
type BackupClient struct{ router *Router }

// Backups returns the BackupClient that uses r.
func (r *Router) Backups() BackupClient { return BackupClient{r} }

// A KeyClient reads the records of single keys from the indexes of their leaders.
type KeyClient struct{ router *Router }

// Keys returns the KeyClient that uses r.
func (r *Router) Keys() KeyClient { return KeyClient{r} }

// A GapClient computes positions and lag across the offsets that a restore has skipped.
type GapClient struct{ router *Router }

// Gaps returns the GapClient that uses r.
func (r *Router) Gaps() GapClient { return GapClient{r} }

// A BrokerAdmin inspects and removes brokers, and forces elections.
type BrokerAdmin struct{ router *Router }

// BrokerAdmin returns the BrokerAdmin that uses r.
func (r *Router) BrokerAdmin() BrokerAdmin { return BrokerAdmin{r} }
