package consensus

// What hashicorp/raft leaves to its user or gets wrong, and the file that deals with it:
//
//   - It writes term and vote one after the other, so a crash lets a node vote twice: vote.go.
//   - It flushes an entry before it sends it. Here both happen at once: transport.go, gate.go.
//   - It panics at a disk error, and does not notice a disk that hangs: run.go, hang.go.
//   - It trusts a disk that was emptied or has lost a file: sound.go.
//   - It does not check who answers, and dials the addresses in its log: transport.go.
//   - It refuses a candidate that the voter does not know: listener.go.
//   - RecoverCluster changes the members without a new entry, so two histories can end with the
//     same one: members.go.
//   - It keeps believing in entries that a snapshot has replaced: store.go, snapshot.go.
//   - VerifyLeader counts answers that are older than the question: reads.go.
//   - Its transfer of the leadership may never return: transfer.go.
//
// The Raft log is the commit log itself. A second log would write each message twice, and the two
// could differ. The price is that a snapshot has to be the start of the log.
