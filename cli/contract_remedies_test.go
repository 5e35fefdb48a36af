package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/systems"
)

func TestContractListsEachTargetSettingOnce(t *testing.T) {
	text := strings.Join(strings.Fields(runCLI(t, "contract", "--mode", "isr", "--set", "preset=vendor", "--set", "acks=1").stdout), " ")
	require.Regexp(t, `crashes: .* remedy target settings \(a\) .* settings \(a\), \(b\) .* settings \(a\), \(c\) `, text)
	require.Regexp(t, `not steps\. .*\(a\) --set acks=all Hazard: .* Guide: .*\(b\) --set min.insync.replicas=2 .*\(c\) --set flush`, text)
	require.Equal(t, 1, strings.Count(text, "--set acks=all Hazard"))
	require.NotContains(t, runCLI(t, "contract", "--mode", "dledger").stdout, "emedy")
}

// Promoting a follower can itself lose data, so it is a condition of the loss, and not an instruction.
func TestContractStatesWhatRemainsAtRiskWithManualFailover(t *testing.T) {
	var out, errOut strings.Builder
	a := &app{catalog: systems.Catalog(), stdout: &out, stderr: &errOut}
	require.Zero(t, a.executeWithRecovery(t.Context(), strings.Fields("contract --target rocketmq --nodes 1")), errOut.String())
	text := strings.Join(strings.Fields(out.String()), " ")
	require.Contains(t, text, "still at risk: perhaps up to the whole partition, if the empty leader restarts before a follower is promoted")
	require.NotContains(t, text, "promote a follower")
}

func TestMatrixContractRejectsBadFlags(t *testing.T) {
	for flags, want := range map[string]string{
		"":                             "needs --target",
		"--target etcd":                "no target",
		"--target reference --merge a": "neither --merge",
		"--target reference --rows x":  "no row",
	} {
		require.Contains(t, runCLI(t, strings.Fields("matrix --contract "+flags)...).stderr, want)
	}
}
