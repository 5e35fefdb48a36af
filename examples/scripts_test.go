// Answers one question of examples/questions.md for each replication mode, with a script.
// The -env flag of modes_test.go applies here too.

package examples

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
)

// How do synchronous and asynchronous replication differ? Slow both slaves, send, kill the master and
// promote a slave. A synchronous master has waited for a slave, so the message is there.
func TestSynchronousMasterSlaveKeepsTheMessage(t *testing.T) {
	spec := assaytest.Spec{Env: *env, Mode: "master-slave", Options: map[string]string{"replication": "sync"}}
	assaytest.Run(t, spec, assaytest.Script(func(s *assaytest.Stage) {
		master, slaves := s.Leader(), s.Followers()
		s.Inject("slow", slaves...)
		m, err := s.Send(master)
		require.NoError(t, err)
		s.Inject("kill", master)
		s.Inject("promote") // the slave with the longer log
		require.True(t, s.Has(s.Leader(), m))
	}))
}

// How does DLedger replace a leader? An isolated leader acknowledges nothing, and the other nodes
// elect one that has every acknowledged message.
func TestDLedgerReplacesAnIsolatedLeader(t *testing.T) {
	assaytest.Run(t, assaytest.Spec{Env: *env, Mode: "dledger"}, assaytest.Script(func(s *assaytest.Stage) {
		old := s.Leader()
		m, err := s.Send(old)
		require.NoError(t, err)
		heal := s.Inject("partition/alone", old)
		_, err = s.Send(old)
		require.Error(t, err)
		s.Await("new-leader", old)
		heal()
		require.True(t, s.Has(s.Leader(), m))
	}), assaytest.RequireLinearizable())
}

// What does Kafka do when all in-sync replicas are down? With unclean leader election, it elects a
// replica that is out of sync, and loses the acknowledged messages that this replica lacks.
func TestUncleanElectionLosesTheMessage(t *testing.T) {
	spec := assaytest.Spec{Env: *env, Mode: "isr", Nodes: 2, Options: map[string]string{
		"controllers": "1", "min.insync.replicas": "1", "unclean.leader.election.enable": "true",
	}}
	assaytest.Run(t, spec, assaytest.Script(func(s *assaytest.Stage) {
		leader, follower := s.Leader(), s.Followers()[0]
		restart := s.Inject("kill", follower)
		s.Await("sole-isr", leader)
		m, err := s.Send(leader)
		require.NoError(t, err)
		s.Inject("kill", leader)
		restart()
		s.Await("leader", follower)
		require.False(t, s.Has(follower, m))
	}), assaytest.ExpectLoss())
}
