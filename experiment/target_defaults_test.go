package experiment

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report"
)

// fakeCatalog is a catalog with fake real-time environments and the target "pair", a two-node
// system whose installed version is 1.5.0. It also acts as that target's target.Server.
type fakeCatalog struct {
	Catalog
	pair    *target.Target
	fetched []target.Wanted
	started []ClusterConfig
	missing map[string]bool // environments that this machine lacks
}

func (f *fakeCatalog) Locate(context.Context, target.Wanted) (target.Location, error) {
	return target.Location{}, errors.ErrUnsupported
}

func (f *fakeCatalog) Fetch(_ context.Context, w target.Wanted, progress io.Writer) (target.Location, error) {
	f.fetched = append(f.fetched, w)
	fmt.Fprint(progress, "fetching")
	if w.Version == "9.9.9" {
		return target.Location{}, errors.New("no network")
	}
	path := cmp.Or(w.Program, "/opt/pair")
	return target.Location{Version: cmp.Or(w.Version, "1.5.0"), Path: path, From: path, Cached: w.Program == ""}, nil
}

func newFakeCatalog() *fakeCatalog {
	f := &fakeCatalog{Catalog: Standard(), missing: make(map[string]bool)}
	f.pair = &target.Target{
		Name: "pair", Modes: []target.Mode{{Name: "mirrored"}}, Server: f, Only: map[string]string{"batch": "1"},
		Options:   []harness.Option{{Name: target.OptVersion, Default: "2.0.0"}},
		Functions: []string{histories.Send, histories.Poll, histories.Final, histories.Scan},
		Passes:    func(_, key string) bool { return key != "refused" },
		Configure: func(c target.Config) (map[string]string, error) {
			if c.Nodes != 2 {
				return nil, errors.New("want 2 nodes")
			}
			all := map[string]string{target.OptVersion: "2.0.0"}
			maps.Copy(all, c.Options)
			return all, nil
		},
		Promise: func(target.Config) (contract.Promise, error) { return contract.Promise{}, nil },
		New: func(c target.Config, _ target.Place) (*target.System, error) {
			return &target.System{
				Nodes: target.NodeNames(c.Nodes), Ports: []target.Port{{Name: "client", Number: 1}},
				Open: func(context.Context, int, target.DialFunc) (harness.Client, error) { return nil, nil },
			}, nil
		},
	}
	f.Targets = append(f.Targets, f.pair)
	f.Environments = []Environment{simEnvironment(), f.fakeEnvironment(EnvDocker), f.fakeEnvironment(EnvLocal), f.fakeEnvironment(EnvLinux)}
	f.Environments[1].NoProgram = true
	f.Environments[3].Options = []harness.Option{{Name: "disk", Default: "ext4", Values: []string{"ext4", "posix"}, Swarm: []string{"posix"}}}
	return f
}

func (f *fakeCatalog) fakeEnvironment(name string) Environment {
	return Environment{
		Name: name,
		New: func(c ClusterConfig) (harness.Cluster, func() error, error) {
			if c.Run != nil {
				f.started = append(f.started, c)
			}
			return fakecluster.New(fakecluster.Options{}, c.Config.Nodes), nil, nil
		},
		Available: func(context.Context) error {
			if f.missing[name] {
				return errors.New("no " + name)
			}
			return nil
		},
	}
}

func (f *fakeCatalog) spec(t *testing.T, name string, set ...string) Spec {
	s := Default()
	s.Target, s.Time, s.Seed, s.Store, s.Keep, s.Options = name, time.Second, 1, t.TempDir(), KeepAlways, make(map[string]string)
	s.Nemesis = []string{"none"}
	for _, option := range set {
		key, value, _ := strings.Cut(option, "=")
		s.Options[key] = value
	}
	return s
}

func TestDefaultsAdaptToTarget(t *testing.T) {
	f := newFakeCatalog()
	fitted := func(s Spec) string {
		r, err := f.Resolve(t.Context(), s)
		require.NoError(t, err)
		return fmt.Sprint(r.Env, " ", r.Nodes, " ", r.Workload)
	}
	s := f.spec(t, "pair")
	require.Equal(t, "sim 3 log", fitted(Default()))
	for _, want := range []string{EnvLinux, EnvDocker, EnvLinux} {
		require.Equal(t, want+" 2 log", fitted(s))
		f.missing[want] = true
	}
	_, err := f.Run(t.Context(), s, Hooks{})
	require.EqualError(t, err, "no linux")

	s.Pinned = []string{"env"}
	require.ErrorContains(t, f.Validate(s), "cannot run in a simulation")
	s.Pinned = []string{"nodes"}
	require.ErrorContains(t, f.Validate(s), "want 2 nodes")

	lookupWorkload := logWorkload()
	lookupWorkload.Name, lookupWorkload.New = "lookup", func(WorkloadConfig) (harness.Workload, error) {
		return logWorkload().New(WorkloadConfig{}) // this workload needs offset lookups
	}
	f.Workloads = []Workload{lookupWorkload, logWorkload()}
	require.Equal(t, "log", f.workloadFor(f.pair, "mirrored", "lookup"))
	require.Equal(t, "lookup", f.workloadFor(f.Targets[0], "", "lookup"))
	require.Empty(t, f.fetched, "nothing is fetched for clusters that never start")
}

func TestRunRecordsFetchedVersion(t *testing.T) {
	f := newFakeCatalog()
	var progress, text bytes.Buffer
	res, err := f.Run(t.Context(), f.spec(t, "pair", "log.flush=1", "disk=posix"), Hooks{Stderr: &progress})
	require.NoError(t, err)
	require.Equal(t, judge.ExitValid, res.Summary.Exit, res.Why())
	require.Equal(t, "fetching", progress.String())
	require.Equal(t, target.Config{
		Mode: "mirrored", Nodes: 2, Options: map[string]string{"version": "1.5.0", "log.flush": "1"}, Program: "/opt/pair", Workload: "log",
		Secrets: f.started[0].Config.Secrets,
	}, f.started[0].Config)
	require.Equal(t, map[string]string{"disk": "posix"}, f.started[0].Options)
	require.Contains(t, res.Summary.Reproduce, "--env linux --target pair@1.5.0 --set disk=posix --set log.flush=1 --nodes 2")
	require.NoError(t, report.Text(&text, &res.Document, &res.Stats, report.Terminal{}))
	require.Contains(t, text.String(), "pair 1.5.0 (mirrored), 2 nodes in Linux namespaces")

	rechecked, err := f.Judge(t.Context(), res.Summary.Run, JudgeOptions{})
	require.NoError(t, err)
	require.Equal(t, "pair 1.5.0 valid", fmt.Sprint(rechecked.Summary.Target, " ", rechecked.Summary.Version, " ", rechecked.Summary.Verdict))
	for _, want := range []report.Setting{{Name: "disk", Value: "posix"}, {Name: "batch", Value: "1"}, {Name: "remake", Value: "never"}} {
		require.Contains(t, rechecked.Settings, want)
	}

	saved, err := OpenSaved(res.Summary.Run)
	require.NoError(t, err)
	_, err = f.Run(t.Context(), saved.Spec, Hooks{})
	require.NoError(t, err)
	require.Equal(t, []target.Wanted{{}, {Version: "1.5.0"}}, f.fetched)
	require.Equal(t, f.started[0].Config, f.started[1].Config)

	f.pair.Passes = nil
	_, err = f.Judge(t.Context(), res.Summary.Run, JudgeOptions{})
	require.ErrorContains(t, err, `no option "log.flush"`)
}

func TestServerIsFetchedOnlyWhenNeeded(t *testing.T) {
	f := newFakeCatalog()
	s := f.spec(t, "pair@9.9.9")
	res, err := f.Run(t.Context(), s, Hooks{})
	require.EqualError(t, err, "no network")
	require.Nil(t, res, "no run has begun")

	s.Env, f.fetched = EnvDocker, nil
	res, err = f.Run(t.Context(), s, Hooks{})
	require.NoError(t, err)
	require.Equal(t, "9.9.9", res.Summary.Version)
	require.Empty(t, f.fetched)

	s = f.spec(t, "pair")
	s.Program = "/home/pair"
	c, err := f.compare(t.Context(), s, []Configuration{{Options: map[string]string{"version": "1.0.0"}}, {Options: map[string]string{"log.flush": "1"}}}, Seeds{1, 1}, Hooks{})
	require.NoError(t, err)
	require.Equal(t, "1.0.0 1.5.0 linux", c.Columns[0].Version+" "+c.Columns[1].Version+" "+c.Env)
	require.Equal(t, "/home/pair", f.started[2].Config.Program)
}

func TestCustomTargetOptions(t *testing.T) {
	f := newFakeCatalog()
	for want, s := range map[string]Spec{
		`invalid version "../x"`:           f.spec(t, "pair@../x"),
		`invalid version "latest"`:         f.spec(t, "pair", "version=latest"),
		`invalid version ""`:               f.spec(t, "pair@"),
		"use only one of them":             f.spec(t, "pair@1.0.0", "version=1.1.0"),
		"target reference has no versions": f.spec(t, "reference@1.0.0"),
		`no option "refused"`:              f.spec(t, "pair", "refused=1"),
		"support no other value":           f.spec(t, "pair", "batch=3"),
		"want ext4 or posix":               f.spec(t, "pair", "disk=zfs"),
	} {
		require.ErrorContains(t, f.Validate(s), want)
	}
	s := f.spec(t, "pair")
	s.Env, s.Program = EnvDocker, "/home/pair"
	require.ErrorContains(t, f.Validate(s), "--env docker does not run local executables")

	s = f.spec(t, "pair", "disk=posix", "remake=5s", "batch=1")
	s.Env = EnvLocal
	p, err := f.prepare(s)
	require.NoError(t, err)
	require.NotContains(t, p.options, "disk")
	require.Equal(t, []string{
		"disk=posix had no effect: it applies only to --env linux",
		"remake=5s had no effect: target pair cannot delete and create topics under load",
	}, p.warnings)

	s = f.spec(t, "pair", "log.flush=1")
	s.Nemesis, s.Time = []string{"swarm"}, time.Minute
	for s.Seed = range uint64(20) {
		p, err := f.prepare(s)
		require.NoError(t, err)
		require.Equal(t, "posix 1 1", p.envOptions["disk"]+" "+p.options["batch"]+" "+p.config.Options["log.flush"])
	}
}

func TestTargetNameMayContainAtSign(t *testing.T) {
	c := Standard()
	custom := *c.Targets[0]
	custom.Name = "reference@old"
	c.Targets = append(c.Targets, &custom)
	s := c.Default()
	s.Target = custom.Name
	require.NoError(t, c.Validate(s))
}
