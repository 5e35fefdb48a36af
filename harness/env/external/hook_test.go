package external

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
)

func TestPartitionCommands(t *testing.T) {
	for links, want := range map[string]string{
		"1-2 1-3":         "split n1 n2,n3",
		"1-3 1-4 2-3 2-4": "split n1,n2 n3,n4",
		"1-3 2-4":         "split n1 n3; split n2 n4", // a ring
	} {
		var rules []harness.Rule
		for link := range strings.FieldsSeq(links) {
			a, b := harness.Endpoint{Node: harness.NodeID("n" + link[:1])}, harness.Endpoint{Node: harness.NodeID("n" + link[2:])}
			rules = append(rules, harness.Rule{From: a, To: b, Drop: true}, harness.Rule{From: b, To: a, Drop: true})
		}
		calls, err := partitionCommands(rules)
		require.NoError(t, err)
		var got []string
		for _, args := range calls {
			got = append(got, strings.Join(args, " "))
		}
		require.Equal(t, want, strings.Join(got, "; "))
		_, err = partitionCommands(rules[1:])
		require.ErrorIs(t, err, harness.ErrUnsupported, "one-way partitions are unsupported")
	}
}

// TestExampleHooks runs each example script against stub programs that echo their arguments.
func TestExampleHooks(t *testing.T) {
	bin := t.TempDir()
	for _, name := range []string{"docker", "ssh", "kubectl"} {
		require.NoError(t, os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\necho "+name+` "$@"`), 0o700))
	}
	t.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	for _, c := range [][3]string{
		{"compose.sh", "kill n2", "docker compose kill kafka2"},
		{"compose.sh", "resume n101", "docker compose unpause kafka101"},
		{"ssh-systemd.sh", "pause n2", "kafka2.example sudo -n systemctl kill --signal=SIGSTOP kafka.service"},
		{"ssh-systemd.sh", "split n1 n2,n3", "kafka3.example sudo -n ip route replace blackhole $(getent ahostsv4 kafka1.example"},
		{"kubectl.sh", "kill n0", "--namespace kafka delete pod kafka-0 --now"},
	} {
		h, err := FindHook(t.Context(), "../../../docs/examples/operators/"+c[0])
		require.NoError(t, err)
		require.Equal(t, c[0] != "kubectl.sh", strings.Contains(strings.Join(h.Verbs, " "), verbPause))
		output, err := h.call(t.Context(), strings.Fields(c[1])...)
		require.NoError(t, err)
		require.Contains(t, output, c[2])
		_, err = h.call(t.Context(), "explode", "n1")
		require.ErrorContains(t, err, "unknown verb")
	}
}
