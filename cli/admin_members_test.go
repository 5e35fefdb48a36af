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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/internal/process/launch"
	"github.com/assay-project/assay/internal/testing/trials"
)

// startThreeNodes starts a three-node cluster in the given mode. It returns the first node's
// configuration file, and a stop function for each node.
func startThreeNodes(t *testing.T, mode string) (config string, stop []func()) {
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
		exited := make(chan cliResult, 1)
		go func() { exited <- runCLIContext(ctx, "node", "--config", file) }()
		stopNode := func() {
			cancel()
			r := <-exited
			exited <- r // put the result back, so that stopping twice is safe
			require.Zero(t, r.code, r.stderr)
		}
		t.Cleanup(stopNode)
		stop = append(stop, stopNode)
	}
	return filepath.Join(dir, "n1.yaml"), stop
}

// The test covers leadership transfer, membership changes, unsafe recovery and invalid requests.
func TestAdminCommandsInDLedgerMode(t *testing.T) {
	config, stop := startThreeNodes(t, "dledger")
	admin := func(args ...string) cliResult {
		return runCLI(t, append([]string{"admin", args[0], "--config", config}, args[1:]...)...)
	}
	requireSuccess := func(want string, args ...string) {
		t.Helper()
		r := admin(args...)
		require.Zero(t, r.code, r.stderr)
		require.Contains(t, r.stdout, want)
	}
	requireRejected := func(want string, args ...string) {
		t.Helper()
		r := admin(args...)
		require.Equal(t, 1, r.code, r.stdout)
		require.Contains(t, r.stderr, want)
	}
	waitForStatus := func(want string) {
		t.Helper()
		require.Eventually(t, func() bool { return strings.Contains(admin("status").stdout, want) }, 30*time.Second, 20*time.Millisecond, want)
	}
	waitForStatus("members: 1, 2, 3")
	require.Regexp(t, `^\{"nodes":\[\{"node":1,.*\],"away":\[\]\}\n$`, admin("status", "--json").stdout)
	requireSuccess("node 2 leads its group", "transfer", "--node", "2")
	requireSuccess("node 3 is no longer a member of its group", "remove-node", "--node", "3")
	waitForStatus("members: 1, 2\n")
	requireSuccess("node 3 is a member of its group", "add-node", "--node", "3")
	waitForStatus("members: 1, 2, 3")
	requireRejected("node 9 is not in the list", "transfer", "--node", "9")
	requireRejected("needs --node N", "add-node")
	requireRejected("use --force", "recover", "--node", "1")
	requireRejected("leads it", "recover", "--node", "1", "--force")
	requireRejected("leaders are elected; use transfer", "promote")

	stop[1]()
	stop[2]()
	waitForStatus("no known leader")
	waitForStatus("no response from")
	recoverNode1(t, admin)
	waitForStatus("members: 1\n")
	stop[0]()
	requireRejected("no node responds", "status")
}

// recoverNode1 forces node 1 to form a single-node quorum. Another node may have voted for it just
// before stopping, and it then rejects the command until it has stepped down.
func recoverNode1(t *testing.T, admin func(...string) cliResult) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		r := admin("recover", "--node", "1", "--force")
		assert.Zero(c, r.code, r.stderr)
		assert.Contains(c, r.stdout, "node 1 is now a single-node quorum")
	}, 30*time.Second, 20*time.Millisecond)
}

// The test covers the partition status table, leadership transfer, membership changes and unsafe
// recovery.
func TestAdminCommandsInISRMode(t *testing.T) {
	trials.Integration(t, "reconfigures a cluster of processes")
	config, stop := startThreeNodes(t, "isr")
	admin := func(args ...string) cliResult {
		return runCLI(t, append([]string{"admin", args[0], "--config", config}, args[1:]...)...)
	}
	requireRejected := func(want string, args ...string) {
		t.Helper()
		r := admin(args...)
		require.Equal(t, 1, r.code, r.stdout)
		require.Contains(t, r.stderr, want)
	}
	waitForStatus := func(want string) {
		t.Helper()
		require.Eventually(t, func() bool { return regexp.MustCompile(want).MatchString(admin("status").stdout) }, 30*time.Second, 20*time.Millisecond, want)
	}
	waitForStatus(`\d +active controller`)
	cfg, err := readConfig(config)
	require.NoError(t, err)
	cl, err := kgo.NewClient(kgo.SeedBrokers(cfg.Nodes[0].Kafka), kgo.DefaultProduceTopic("t"), kgo.RecordDeliveryTimeout(time.Minute))
	require.NoError(t, err)
	defer cl.Close()
	writableAlone := map[string]*string{"min.insync.replicas": new("1")} // the last write has only node 1
	_, err = kadm.NewClient(cl).CreateTopic(t.Context(), 1, 3, writableAlone, "t")
	require.NoError(t, err)
	for _, newLeader := range []string{"2", "3"} { // at least one of them is not already the leader
		require.Eventually(t, func() bool { // the node may not have the topic's metadata yet
			r := admin("transfer", "--node", newLeader)
			return strings.Contains(r.stdout, "node "+newLeader+" leads every partition") && regexp.MustCompile(`t-0 +`+newLeader+` `).MatchString(admin("status").stdout)
		}, 30*time.Second, 20*time.Millisecond)
	}
	waitForStatus(`voting controllers: 1,2,3 \(2 of them must be up\)`)
	require.Contains(t, admin("status", "--json").stdout, `"voters":[1,2,3]`)
	requireRejected("node 9 is neither a controller nor a broker", "remove-node", "--node", "9")
	require.Contains(t, admin("remove-node", "--node", "3").stdout, "node 3 is no longer a member of the cluster")
	waitForStatus(`3 +broker +0 +was removed: .*\n\nvoting controllers: 1,2 .*\nremoved nodes: 3\n`)
	r := admin("add-node", "--node", "3")
	require.Zero(t, r.code, r.stderr)
	require.Contains(t, r.stdout, "node 3 is a member of the cluster")
	waitForStatus(`voting controllers: 1,2,3 `)
	waitForStatus(`t-0 .* (1,2,3|1,3,2|2,1,3|2,3,1|3,1,2|3,2,1) `)
	requireRejected("is the active controller", "recover", "--node", "1", "--force")

	require.NoError(t, cl.ProduceSync(t.Context(), kgo.StringRecord("kept")).FirstErr())
	stop[1]()
	stop[2]()
	waitForStatus("no active controller: the table may be out of date")
	for _, i := range []string{"2", "3"} {
		require.NoError(t, os.RemoveAll(filepath.Join(filepath.Dir(config), "data"+i)))
	}
	requireRejected("use --force", "recover", "--node", "1")
	requireRejected("node 2 does not respond", "recover", "--node", "2", "--force")
	recoverNode1(t, admin)
	require.Regexp(t, `t-0 +1 `, admin("status").stdout)
	after, err := cl.ProduceSync(t.Context(), kgo.StringRecord("new")).First()
	require.NoError(t, err)
	require.EqualValues(t, 1, after.Offset, "node 1's record must survive the recovery")
}
