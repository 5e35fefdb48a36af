package systems_test

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/systems"
)

// leaderlessConn is a connection to a node that never serves.
type leaderlessConn struct{}

func connectLeaderless(context.Context, string, systems.DialFunc) (leaderlessConn, error) {
	return leaderlessConn{}, nil
}

func (leaderlessConn) Get(context.Context, string) (string, error) { return "", systems.ErrNotApplied }
func (leaderlessConn) Put(context.Context, string, string) error   { return systems.ErrNotApplied }

const ownTargetFile = "protocol: mine\nguarantee: majority-flushed\nimage: mine\n"

func parseOwn(c experiment.Catalog, text string, verify bool) (*target.Target, error) {
	return c.ParseTarget(target.UserFile{Path: "mine.yaml", Text: []byte(text)}, verify)
}

func TestOwnProtocolGetsWorkloadsAndAGuarantee(t *testing.T) {
	c := systems.CatalogWith("mine", systems.WithRegister(connectLeaderless))
	own, err := parseOwn(c, ownTargetFile+"ports: {client: 7000}\n", true)
	require.NoError(t, err)
	require.Equal(t, []string{histories.Get, histories.Put}, own.Functions)
	for reads, isLinearizable := range map[string]bool{"linearizable": true, "stale": false} {
		config := target.Config{Mode: own.Modes[0].Name, Nodes: 5, Options: map[string]string{"reads": reads}}
		config.Options, err = own.Effective(config)
		require.NoError(t, err)
		p, err := own.Promise(config)
		require.NoError(t, err)
		require.Equal(t, []int{3, 3}, []int{p.Copies, p.Acked.Synced})
		require.Equal(t, isLinearizable, p.LinearReads(contract.Facts{}))
	}
}

func TestOwnProtocolElectsLeadersOnlyIfItsFileSaysSo(t *testing.T) {
	for text, elects := range map[string]bool{
		"guarantee: majority-flushed":                  true,
		"guarantee: all-flushed":                       false,
		"guarantee: all-flushed\nelection-timeout: 2s": true,
	} {
		c := systems.CatalogWith("mine", systems.WithRegister(connectLeaderless))
		own, err := parseOwn(c, "protocol: mine\nimage: mine\nports: {client: 7000}\n"+text, true)
		require.NoError(t, err)
		config := target.Config{Mode: "custom", Nodes: 3}
		config.Options, err = own.Effective(config)
		require.NoError(t, err)
		p, err := own.Promise(config)
		require.NoError(t, err)
		require.Equal(t, elects, !p.Promoted, text)
	}
}

func TestMistakesWithAnOwnProtocolAreNamed(t *testing.T) {
	const port = "ports: {client: 7000}\n"
	_, err := parseOwn(systems.CatalogWith("mine", systems.WithRegister(connectLeaderless)), ownTargetFile, true)
	require.ErrorContains(t, err, "line 1: protocol mine has no default port")
	_, err = parseOwn(systems.CatalogWith("mine"), ownTargetFile+port, true)
	require.ErrorContains(t, err, "neither a log nor a register")
	_, err = parseOwn(systems.Catalog(), ownTargetFile+port, true)
	require.ErrorContains(t, err, "a Go test or program can add its own")
	require.NotContains(t, err.Error(), "*")
}

func TestStandardProgramChecksARunOfAnOwnProtocol(t *testing.T) {
	saved, err := parseOwn(systems.Catalog(), ownTargetFile+"ports: {client: 7000}\n", false)
	require.NoError(t, err)
	config := target.Config{Mode: "custom", Nodes: 3}
	config.Options, err = saved.Effective(config)
	require.NoError(t, err)
	p, err := saved.Promise(config)
	require.NoError(t, err)
	require.Equal(t, 2, p.Acked.Synced)
	_, err = saved.System(config, target.Place{})
	require.ErrorContains(t, err, "use the test or program that made the run")
}

func TestOwnClientThatIsNeverServedFailsSoon(t *testing.T) {
	own, err := parseOwn(systems.CatalogWith("mine", systems.WithRegister(connectLeaderless)), ownTargetFile+"ports: {client: 7000}\n", true)
	require.NoError(t, err)
	config := target.Config{Mode: "custom", Nodes: 3}
	config.Options, err = own.Effective(config)
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		s, err := own.System(config, target.Place{
			Addr: func(n harness.NodeID, _ string) string { return string(n) + ":7000" },
			Dial: func(context.Context, string, string) (net.Conn, error) {
				client, server := net.Pipe()
				go func() { _, _ = io.Copy(io.Discard, server) }()
				return client, nil
			},
		})
		require.NoError(t, err)
		start := time.Now()
		err = s.Await(t.Context(), time.Second)
		require.ErrorIs(t, err, target.ErrNeverReady)
		require.ErrorContains(t, err, "no node serves a read")
		require.Equal(t, 31*time.Second, time.Since(start))
	})
}
