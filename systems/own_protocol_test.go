package systems_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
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
	require.ErrorContains(t, err, "no log, queue or register")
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

// adminConn records what its methods can learn.
type adminConn struct {
	leaderlessConn
	node systems.Node
	seen chan<- systems.Node
}

func (c adminConn) Status(context.Context) (systems.Status, error) { return systems.Status{}, io.EOF }
func (c adminConn) Promote(context.Context) error                  { return nil }
func (c adminConn) Setup(_ context.Context, joining []systems.Node) error {
	c.seen <- c.node
	c.seen <- joining[1]
	return io.ErrUnexpectedEOF
}

func adminCatalog(seen chan<- systems.Node) experiment.Catalog {
	connect := func(ctx context.Context, _ string, _ systems.DialFunc) (adminConn, error) {
		return adminConn{node: systems.NodeOf(ctx), seen: seen}, nil
	}
	return systems.CatalogWith("mine", systems.WithRegister(connect), systems.WithStatus(connect), systems.WithSetup(connect), systems.WithPromote(connect))
}

const failoverFile = "protocol: mine\nguarantee: 2-flushed\nports: {client: 7000}\n"

// newOwnSystem returns a system whose nodes accept connections, and have data if hasData says so.
func newOwnSystem(t *testing.T, c experiment.Catalog, text string, hasData map[harness.NodeID]bool) *target.System {
	t.Helper()
	own, err := parseOwn(c, failoverFile+text, true)
	require.NoError(t, err)
	config := target.Config{Mode: "custom", Nodes: 3}
	config.Options, err = own.Effective(config)
	require.NoError(t, err)
	s, err := own.System(config, target.Place{
		Addr:    func(n harness.NodeID, _ string) string { return "host-" + string(n) + ":7000" },
		IsEmpty: func(n harness.NodeID) bool { return !hasData[n] },
		DataDir: "/d", ConfigDir: "/c",
		Dial: func(context.Context, string, string) (net.Conn, error) {
			client, _ := net.Pipe()
			return client, nil
		},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

func TestTemplatesTellTheKindOfStart(t *testing.T) {
	hasData := map[harness.NodeID]bool{}
	s := newOwnSystem(t, adminCatalog(nil), `image: mine
command: serve {{.empty}} {{.bootstrap}} {{with .join}}{{.name}}{{end}}
format: {bootstrap: create, join: "copy {{.join.host}}"}
`, hasData)
	start := func(n harness.NodeID) string {
		c, err := s.Container(n)
		require.NoError(t, err)
		hasData[n] = true
		return fmt.Sprint(c.Format, c.Command)
	}
	require.Equal(t, "[create] [serve true true]", start("n1"))
	require.Equal(t, "[copy host-n1] [serve true false n1]", start("n2"))
	require.Equal(t, "[] [serve false false]", start("n1"))
}

func TestFilesAreNeverWrittenToTheDataDirectory(t *testing.T) {
	for _, c := range []struct{ args, content, unnamed string }{
		{args: "{{.config}}/a.conf -Dlog.config={{ .config }}/sub/b.conf"},
		{args: "{{.config}}"},
		{args: "{{.config}}/."},
		{args: "{{.config}}/{{.name}}"},
		{args: "{{.config}}/a.conf {{.config}}/sub {{.config}}/state"},
		{args: "{{.config}}/a.conf", content: "include sub/b.conf"},
		{args: "{{.config}}/a.conf", content: "include sub/*.conf"},
		{args: "{{.data}}/a.conf", unnamed: "a.conf"},
		{args: "{{.config}}/a.conf --include {{.data}}/sub/b.conf", unnamed: "sub/b.conf"},
		{args: "{{.config}} {{.data}}/a.conf.state"},
		{args: "a.conf", content: "# see a.config", unnamed: "a.conf"},
	} {
		text := fmt.Sprintf("files: {a.conf: %q, sub/b.conf: b}\ncommand: env %s", c.content, c.args)
		p, err := newOwnSystem(t, adminCatalog(nil), text, nil).Process("n1")
		if c.unnamed != "" {
			require.ErrorContains(t, err, "line 4: no template names {{.config}}/"+c.unnamed, text)
			continue
		}
		require.NoError(t, err, text)
		require.Empty(t, p.Files, text)
		require.Empty(t, p.Initial, text)
		require.Len(t, p.Config, 2, text)
		require.True(t, strings.HasPrefix(p.Args[0], "/c"), text)
	}
}

func TestFailedStepLeavesOnlyItsOwnStallUnspecified(t *testing.T) {
	own, err := parseOwn(adminCatalog(nil), failoverFile+"image: mine", true)
	require.NoError(t, err)
	config := target.Config{Mode: "custom", Nodes: 3}
	config.Options, err = own.Effective(config)
	require.NoError(t, err)
	p, err := own.Promise(config)
	require.NoError(t, err)
	for i, failed := range [][]string{{"n2"}, {"n2", "n3"}} {
		permit := p.Permitted(contract.Facts{FailedSteps: failed})[0]
		require.True(t, permit.Doubtful)
		require.Equal(t, contract.StallReason{Node: "n2", Cause: histories.CauseOperator, Needed: i == 1}, permit.StallReason)
	}
}

func TestSetupLearnsItsNodeAndPeers(t *testing.T) {
	seen := make(chan systems.Node, 2)
	s := newOwnSystem(t, adminCatalog(seen), "image: mine\noptions: {color: red}\nfiles: {id: '{{.id}} {{.options.color}}'}\n", nil)
	require.ErrorContains(t, s.Ready(t.Context()), "n1: Setup: unexpected EOF")
	self, joining := <-seen, <-seen
	require.Equal(t, []string{"n1", "host-n2:7000", "red", "host-n3"}, []string{self.Name, self.Peers[0].Addr, self.Options["color"], joining.Host})
	dir, err := joining.ConfigDir()
	require.NoError(t, err)
	content, err := os.ReadFile(filepath.Join(dir, "id"))
	require.NoError(t, err)
	require.Equal(t, "3 red", string(content))
	require.NoError(t, s.Close())
	require.NoDirExists(t, dir)
}

func TestMistakesInANodesLifeAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"format: {leader: a}":           `line 5: unknown format key "leader"`,
		"command: serve {{.join.host}}": "use {{if .join}}",
		"rejoin: rewind {{.lead}}":      `line 5: invalid template: at <.lead>`,
		"stop-signal: INT":              `line 5: unknown stop signal "INT"`,
	} {
		_, err := parseOwn(adminCatalog(nil), failoverFile+"image: mine\n"+text, true)
		require.ErrorContains(t, err, want)
	}
	_, err := parseOwn(adminCatalog(nil), ownTargetFile+"ports: {client: 7000}", true)
	require.ErrorContains(t, err, "line 2: majority implies elections")
	_, err = parseOwn(systems.CatalogWith("mine", systems.WithRegister(connectLeaderless)), failoverFile+"image: mine\nrejoin: rewind", true)
	require.ErrorContains(t, err, "line 5: rejoin would never run")
}

func (leaderlessConn) Append(context.Context, int, string) (int64, error) {
	return 0, systems.ErrNotApplied
}

func (leaderlessConn) Read(context.Context, int, int64) ([]systems.Entry, int64, error) {
	return nil, 0, systems.ErrNotApplied
}

func TestRandomPayloadsOfAnOwnProtocolHaveAtMost64KiB(t *testing.T) {
	file := filepath.Join(t.TempDir(), "mine.yaml")
	require.NoError(t, os.WriteFile(file, []byte(ownTargetFile+"ports: {client: 7000}\ncommand: sh\n"), 0o600))
	catalog, sizes := systems.CatalogWith("mine", systems.WithLog(connectLeaderless)), make(map[string]bool)
	for seed := range uint64(20) {
		r, err := catalog.Resolve(t.Context(), experiment.Spec{Target: file, Env: "linux", Seed: seed + 1, Nemesis: []string{"swarm"}})
		require.NoError(t, err)
		p, err := r.Prepare()
		require.NoError(t, err)
		sizes[p.Options["size"]] = true
	}
	require.Equal(t, map[string]bool{"1-1024": true, "1-65536": true}, sizes)
}
