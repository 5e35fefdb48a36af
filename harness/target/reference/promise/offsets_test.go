package promise_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target/reference/promise"
)

// Commits wait for their copies, whatever producers ask for and whatever they are told.
func TestCommitsAreMessagesWithAllAcks(t *testing.T) {
	permits := func(c promise.Config, class checker.Class) (sends, commits bool) {
		f := happened("power:leader")
		sends, _ = after(c, f).Permits(class)
		log, _ := contract.Promise{Permitted: c.Promise().Offsets.Log}.After(f)
		commits, _ = log.Permits(class)
		return sends, commits
	}
	one := sync(2, promise.Sync)
	one.Acks = "1"
	sends, commits := permits(one, checker.LostWrite)
	require.True(t, sends)
	require.False(t, commits)

	sends, commits = permits(sync(2, promise.Leader), checker.Stall)
	require.False(t, sends, "they are acknowledged weakly")
	require.True(t, commits)
}

func TestTransactionsUseAllAcks(t *testing.T) {
	c := sync(2, promise.Sync)
	require.Nil(t, c.Promise().Transactional)
	c.Acks = "1"
	require.NotEmpty(t, c.Promise().Permitted(happened("power:leader")))
	k, _ := contract.Promise{Permitted: c.Promise().Transactional}.After(happened("power:leader"))
	lost, _ := k.Permits(checker.LostWrite)
	require.False(t, lost)
	require.NotNil(t, c.Promise().Transactional)
}
