// Package keyhistory (engine internals) has the rules of a topic with KeyHistory, and the messages with which a client reads the records
// of one key. It does no I/O and reads no clock.
//
// # Rules
//
//	E1 Every record has a key, and is in the partition that the topic's KeyHash gives. The leader enforces that for
//	   all writers. Markers and a restore's fillers are no records.
//	E2 The index has every record below the high watermark, whatever the verdict of its transaction. So an open
//	   transaction affects only the keys that it has written. The verdict is looked up when a record is used, and an
//	   aborted or deleted record counts as absent.
//	E3 A history is served by a leader that was confirmed after the call began, up to its high watermark of that
//	   time. It ends before an undecided record of its key if only undecided ones follow, and none of them had
//	   committed (rule T19 of package txn). Otherwise it waits.
//	E4 A conditional send is decided by the key's record at last, and its first one after last. Both are committed,
//	   so even a deposed leader reports a true conflict. Such a leader may lack the record at last, so the client
//	   confirms the leader before it believes that.
//	E5 If that first record starts a batch with the producer ID and sequence of the request, it is the call's own. No
//	   other call has both. The producer's sequences are not checked, so calls do not depend on each other.
//	E6 The leader appends only if the lookup has covered all records of the key. It tracks the keys of its uncommitted
//	   records for that, and treats a record that it has not tracked as one of every key.
//	E7 A request waits at the leader only for a commit. If an open transaction has written the key, the client
//	   repeats the request, so that waiting calls take no resources from others.
package keyhistory
