package service

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/assay-project/assay/internal/testing/trials"
)

// The test runs in a network namespace of its own, so that a faulty guard lets no packet out.
func TestResultListsBlockedDestinations(t *testing.T) {
	trials.Integration(t, "needs user namespaces")
	t.Parallel()
	const inNamespaceEnv = "ASSAY_TEST_IN_NAMESPACE"
	if os.Getenv(inNamespaceEnv) == "" {
		cmd := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), inNamespaceEnv+"=1", "ASSAY_INTEGRATION=1")
		cmd.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET,
			UidMappings: []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}},
		}
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.Contains(t, string(out), "--- PASS")
		return
	}
	require.NoError(t, netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}))
	o := relayOptions(t, "")
	o.Command = []string{"bash", "-c", "true </dev/tcp/198.51.100.1/80; true </dev/tcp/198.51.100.2/80"}
	o.AllowHosts = []string{"198.51.100.1"}
	notes := strings.Join(requireVerdict(t.Context(), t, o, "unknown").Notes, "\n")
	require.Contains(t, notes, "from reaching 198.51.100.2:80. ")
}
