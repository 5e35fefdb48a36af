package cli

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/internal/launch"
)

// threeNodes runs a cluster whose leaders are elected. It returns the configuration file of its
// first node, and what stops each node.
func threeNodes(t *testing.T, mode string) (config string, stop []func()) {
	t.Helper()
	addrs, err := launch.FreeAddresses(6)
	require.NoError(t, err)
	dir := t.TempDir()
	var nodes strings.Builder
	for i := range 3 {
		fmt.Fprintf(&nodes, "  - {id: %d, kafka: %q, peer: %q}\n", i+1, addrs[2*i], addrs[2*i+1])
	}
	for i := range 3 {
		file := filepath.Join(dir, fmt.Sprintf("n%d.yaml", i+1))
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "id: %d\nmode: %s\ndata: %q\nlisten: %q\npeer: %q\nnodes:\n%s",
			i+1, mode, filepath.Join(dir, fmt.Sprint("data", i+1)), addrs[2*i], addrs[2*i+1], nodes.String()), 0o644))
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan result, 1)
		go func() { ended <- runCLIContext(ctx, "node", "--config", file) }()
		end := func() {
			cancel()
			r := <-ended
			ended <- r // it may be stopped again
			require.Zero(t, r.code, r.stderr)
		}
		t.Cleanup(end)
		stop = append(stop, end)
	}
	return filepath.Join(dir, "n1.yaml"), stop
}

// TestMembers: what an operator does to a cluster whose leaders are elected, and what is refused.
func TestMembers(t *testing.T) {
	config, stop := threeNodes(t, "dledger")
	admin := func(args ...string) result {
		return runCLI(t, append([]string{"admin", args[0], "--config", config}, args[1:]...)...)
	}
	done := func(want string, args ...string) {
		t.Helper()
		r := admin(args...)
		require.Zero(t, r.code, r.stderr)
		require.Contains(t, r.stdout, want)
	}
	refused := func(want string, args ...string) {
		t.Helper()
		r := admin(args...)
		require.Equal(t, 1, r.code, r.stdout)
		require.Contains(t, r.stderr, want)
	}
	eventually := func(want string) {
		t.Helper()
		require.Eventually(t, func() bool { return strings.Contains(admin("status").stdout, want) }, 30*time.Second, 20*time.Millisecond, want)
	}
	eventually("members: 1, 2, 3")
	require.Regexp(t, `^\{"nodes":\[\{"node":1,.*\],"away":\[\]\}\n$`, admin("status", "--json").stdout)
	done("node 2 leads its group", "transfer", "--node", "2")
	done("node 3 is no longer a member of its group", "remove-node", "--node", "3")
	eventually("members: 1, 2\n")
	done("node 3 is a member of its group", "add-node", "--node", "3")
	eventually("members: 1, 2, 3")
	refused("node 9 is not in the list", "transfer", "--node", "9")
	refused("needs --node N", "add-node")
	refused("use --force", "recover", "--node", "1")
	refused("leads it", "recover", "--node", "1", "--force")
	refused("leaders are elected; use transfer", "promote")

	stop[1]()
	stop[2]()
	eventually("no known leader")
	eventually("no response from")
	done("node 1 is now a single-node quorum", "recover", "--node", "1", "--force")
	eventually("members: 1\n")
	stop[0]()
	refused("no node responds", "status")
}

// TestPartitions: what the command line says of partitions with replicas in sync, and does to them.
func TestPartitions(t *testing.T) {
	config, stop := threeNodes(t, "isr")
	admin := func(args ...string) result {
		return runCLI(t, append([]string{"admin", args[0], "--config", config}, args[1:]...)...)
	}
	refused := func(want string, args ...string) {
		t.Helper()
		r := admin(args...)
		require.Equal(t, 1, r.code, r.stdout)
		require.Contains(t, r.stderr, want)
	}
	eventually := func(want string) {
		t.Helper()
		require.Eventually(t, func() bool { return regexp.MustCompile(want).MatchString(admin("status").stdout) }, 30*time.Second, 20*time.Millisecond, want)
	}
	eventually(`\d +active controller`)
	cfg, err := readConfig(config)
	require.NoError(t, err)
	cl, err := kgo.NewClient(kgo.SeedBrokers(cfg.Nodes[0].Kafka), kgo.DefaultProduceTopic("t"))
	require.NoError(t, err)
	defer cl.Close()
	_, err = kadm.NewClient(cl).CreateTopic(t.Context(), 1, 3, nil, "t")
	require.NoError(t, err)
	for _, to := range []string{"2", "3"} { // one of them did not lead before
		require.Eventually(t, func() bool { // it may not have heard of the topic yet
			r := admin("transfer", "--node", to)
			return strings.Contains(r.stdout, "node "+to+" leads every partition") && regexp.MustCompile(`t-0 +`+to+` `).MatchString(admin("status").stdout)
		}, 30*time.Second, 20*time.Millisecond)
	}
	eventually(`voting controllers: 1,2,3 \(2 of them must be up\)`)
	require.Contains(t, admin("status", "--json").stdout, `"voters":[1,2,3]`)
	refused("node 9 is neither a controller nor a broker", "remove-node", "--node", "9")
	require.Contains(t, admin("remove-node", "--node", "3").stdout, "node 3 is no longer a member of the cluster")
	eventually(`3 +broker +0 +was removed: .*\n\nvoting controllers: 1,2 .*\nremoved nodes: 3\n`)
	r := admin("add-node", "--node", "3")
	require.Zero(t, r.code, r.stderr)
	require.Contains(t, r.stdout, "node 3 is a member of the cluster")
	eventually(`voting controllers: 1,2,3 `)
	eventually(`t-0 .* (1,2,3|1,3,2|2,1,3|2,3,1|3,1,2|3,2,1) `)
	refused("is the active controller", "recover", "--node", "1", "--force")

	require.NoError(t, cl.ProduceSync(t.Context(), kgo.StringRecord("kept")).FirstErr())
	stop[1]()
	stop[2]()
	eventually("no active controller: the table may be out of date")
	for _, i := range []string{"2", "3"} {
		require.NoError(t, os.RemoveAll(filepath.Join(filepath.Dir(config), "data"+i)))
	}
	refused("use --force", "recover", "--node", "1")
	refused("node 2 does not respond", "recover", "--node", "2", "--force")
	r = admin("recover", "--node", "1", "--force")
	require.Zero(t, r.code, r.stderr)
	require.Contains(t, r.stdout, "node 1 is now a single-node quorum")
	require.Regexp(t, `t-0 +1 `, admin("status").stdout)
	after, err := cl.ProduceSync(t.Context(), kgo.StringRecord("new")).First()
	require.NoError(t, err)
	require.EqualValues(t, 1, after.Offset, "what node 1 had is there")
}
