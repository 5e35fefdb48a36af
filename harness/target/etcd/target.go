// Package etcd is the target for etcd, accessed through its JSON gateway. docs/targets/etcd.md
// describes the guarantees that are checked. Leases and compaction are not tested.
package etcd

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/passthrough"
	"github.com/assay-project/assay/harness/target/internal/server"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/process/osproc"
)

const (
	// defaultVersion is the newest version that is known to work.
	defaultVersion = "3.7.5"

	optNoFsync, optConsistency, optElection                            = "unsafe-no-fsync", "consistency", "election-timeout"
	consistencyLinearizable, consistencySerializable, consistencyWatch = "linearizable", "serializable", "watch"

	portClient, portPeers = "client", "peers"
)

// Target returns etcd as a target.
func Target() *target.Target {
	t := &target.Target{
		Name: "etcd",
		Doc:  "etcd: registers, and logs that transactions append to",
		Modes: []target.Mode{{
			Name:   "raft",
			Doc:    "all members form one Raft group",
			Sizes:  []int{3, 3, 3, 5},
			Setups: shortTimeouts(),
		}},
		Options:   options(),
		Functions: []string{histories.Send, histories.Poll, histories.Final, histories.Scan, histories.Get, histories.Put, histories.CAS},
		Passes:    isPassthrough,
		Overrides: func(target.Config) []harness.Option { return nil },
		Server: server.Module{
			Name:           "etcd",
			Package:        "go.etcd.io/etcd/server/v3",
			DefaultVersion: defaultVersion,
			DownloadBytes:  60 << 20,
		},
		New:         newSystem,
		Timeouts:    timeouts,
		Remedies:    func(c target.Config) contract.Remedies { return changeTable(c).Remedies() },
		LogPatterns: logPatterns,
		Changes:     func(c target.Config) []target.Change { return changeTable(c).Changes() },
		Promise:     guarantee,
		Exemptions:  exemptions(),
	}
	t.Configure = func(c target.Config) (map[string]string, error) { return passthrough.Check(t, c, safeValue) }
	return t
}

func options() []harness.Option {
	return []harness.Option{
		server.VersionOption(defaultVersion),
		{Name: optNoFsync, Default: "false", Values: []string{"false", "true"}, Doc: "disable fsync on all members"},
		{
			Name: optConsistency, Default: consistencyLinearizable,
			Values: []string{consistencyLinearizable, consistencySerializable, consistencyWatch},
			Doc:    "how clients read during the load phase; serializable reads and watches are served by a single member",
		},
	}
}

var (
	flagName  = regexp.MustCompile(`^[a-z][a-z0-9]*(-[a-z0-9]+)+$`)
	safeValue = regexp.MustCompile(`^[0-9A-Za-z][0-9A-Za-z.,=_-]*$`)
	// reservedFlag matches the flags that users cannot set: those for addresses, files and cluster
	// bootstrap.
	reservedFlag = regexp.MustCompile(`(^|-)(urls?|address|tracing|discovery|proxy|dir|file|tls|outputs|initial|force|gateway)(-|$)`)
)

// isPassthrough reports whether a key is an etcd flag that the user may pass through with --set.
func isPassthrough(_, key string) bool {
	return flagName.MatchString(key) && !reservedFlag.MatchString(key)
}

// usesLocalReads reports whether the workload's reads, other than the final ones, are served from a
// single member's local state.
func usesLocalReads(c target.Config) bool {
	return c.Options[optConsistency] == consistencySerializable || c.Options[optConsistency] == consistencyWatch
}

func newSystem(c target.Config, place target.Place) (*target.System, error) {
	if err := checkFlags(c); err != nil {
		return nil, err
	}
	s := &system{
		nodes: target.NodeNames(c.Nodes), place: place, bootstrap: make(map[harness.NodeID]bootstrapConfig),
		serializable: usesLocalReads(c), useWatch: c.Options[optConsistency] == consistencyWatch,
	}
	return &target.System{
		Nodes: s.nodes,
		Ports: []target.Port{{Name: portClient, Number: 2379}, {Name: portPeers, Number: 2380}},
		Open: func(_ context.Context, _ int, dial target.DialFunc) (harness.Client, error) {
			return &client{system: s, dial: dial}, nil
		},
		Ready:    s.ready,
		Operator: s,
		Wiped:    s.markWiped,
		Upgrades: s.upgrades(c),
		Process: func(n harness.NodeID) (target.Process, error) {
			flags, err := s.memberFlags(n, "data", c.Options)
			return target.Process{
				Program: c.ForNode(n).Program,
				Args:    flags,
				Log:     isWALFile,
			}, err
		},
		Container: func(n harness.NodeID) (target.Container, error) {
			c := c.ForNode(n)
			flags, err := s.memberFlags(n, "/data/etcd", c.Options)
			return target.Container{
				Image:   "gcr.io/etcd-development/etcd:v" + strings.TrimPrefix(c.Options[target.OptVersion], "v"),
				Command: slices.Concat([]string{"/usr/local/bin/etcd"}, flags), Env: noProxyEnv(), Data: "/data", Log: isWALFile,
			}, err
		},
	}, nil
}

// noProxyEnv returns environment variables that make members connect to each other directly,
// bypassing the user's proxy.
func noProxyEnv() []string { return []string{"NO_PROXY=*", "no_proxy=*"} }

// isWALFile reports whether a file belongs to the write-ahead log.
func isWALFile(file string) bool { return strings.HasSuffix(file, ".wal") }

// memberFlags returns the command line of a member.
func (s *system) memberFlags(n harness.NodeID, dir string, values map[string]string) ([]string, error) {
	all := []string{
		"--name=" + string(n), "--data-dir=" + dir,
		"--listen-client-urls=" + s.url(n, portClient), "--advertise-client-urls=" + s.url(n, portClient),
		"--listen-peer-urls=" + s.url(n, portPeers), "--initial-advertise-peer-urls=" + s.url(n, portPeers),
	}
	if values[optNoFsync] == "true" {
		all = append(all, "--"+optNoFsync)
	}
	bootstrap, err := s.prepareBootstrap(n)
	return slices.Concat(all, passthroughFlags(values), bootstrap), err
}

func passthroughFlags(values map[string]string) (all []string) {
	for _, key := range passthrough.Keys(options(), values) {
		all = append(all, "--"+key+"="+values[key])
	}
	return all
}

// checkFlags runs etcd with --version to validate the user's flags. etcd prints the problem on its
// first line of output, whereas a failed run would show only the last lines, which are usage text.
func checkFlags(c target.Config) error {
	flags := passthroughFlags(c.Options)
	if len(flags) == 0 || c.Program == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, c.Program, append(flags, "--version")...)
	cmd.Env = osproc.ToolchainEnv() // as for a node, so no ETCD_ variable applies
	out, err := cmd.CombinedOutput()
	first, _, _ := strings.Cut(string(out), "\n")
	if err != nil {
		return fmt.Errorf("bad option for etcd: %s (etcd --help lists its flags)", cmp.Or(first, err.Error()))
	}
	return nil
}
