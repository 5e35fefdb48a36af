package cli

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// fakeServer is a target.Server that reports a fixed location. It must not be fetched.
type fakeServer struct {
	target.Server
	location target.Location
	err      error
}

func (s fakeServer) Locate(context.Context, target.Wanted) (target.Location, error) {
	return s.location, s.err
}

// newAppWithContainerTargets returns an app with additional targets that run only in containers.
func newAppWithContainerTargets(out *bytes.Buffer) *app {
	c := experiment.Standard()
	for i := range c.Environments {
		c.Environments[i].Available = nil // do not probe this machine
	}
	for name, server := range map[string]fakeServer{
		"near":   {location: target.Location{Version: "1.0.0", Path: "/opt/near", From: "/opt/near"}},
		"far":    {location: target.Location{Version: "2.0.0", From: "Maven Central", Bytes: 46 << 20}},
		"absent": {err: errors.New("install it")},
	} {
		c.Targets = append(c.Targets, &target.Target{
			Name: name, Modes: []target.Mode{{Name: name + "-mode"}}, Server: server,
			Promise: func(target.Config) (contract.Promise, error) { return contract.Promise{}, nil },
			Options: []harness.Option{{Name: target.OptVersion, Default: "1.0.0"}, {Name: name + ".flush"}},
			New: func(c target.Config, _ target.Place) (*target.System, error) {
				return &target.System{
					Nodes: target.NodeNames(c.Nodes), Ports: []target.Port{{Name: "client", Number: 1}},
					Open:      func(context.Context, int, target.DialFunc) (harness.Client, error) { return nil, nil },
					Container: func(harness.NodeID) (target.Container, error) { return target.Container{}, nil },
				}, nil
			},
		})
	}
	return &app{catalog: c, stdout: out, stderr: out}
}

func TestListFiltersByTarget(t *testing.T) {
	for _, c := range []struct{ args, has, lacks string }{
		{"list targets", "1.0.0 is installed: /opt/near", "--target"},
		{"list targets", "2.0.0 will be downloaded from Maven Central, about 46 MB", "--target"},
		{"list targets --target absent", "install it", "near"},
		{"list modes", "For the modes of other targets, add --target", "far-mode"},
		{"list modes --target far@2.0.0", "far-mode", "master-slave"},
		{"list options", "replication=", "far.flush"},
		{"list options --target far", "far.flush", "replication="},
		{"list options --mode far-mode", "far.flush", "near.flush"},
		{"list options --env linux", "disk=", "far.flush"},
		{"list options --env sim", "batch=", "disk="},
		{"list faults --target far", "kill", "transfer"},
		{"list faults --all", "trim        one-shot   not on this target", "one-shot   \n"},
		{"list modes --target moon", `unknown target "moon"`, "master-slave"},
		{"list options --target far --mode isr", `unknown mode "isr" (want far-mode)`, "flush"},
		{"run --target far --env sim", "cannot run in a simulation", "seed"},
		{"run --program /opt/near", "target reference has no configurable executable", "seed"},
	} {
		var out bytes.Buffer
		newAppWithContainerTargets(&out).executeWithRecovery(t.Context(), strings.Fields(c.args))
		require.Contains(t, out.String(), c.has, c.args)
		require.NotContains(t, out.String(), c.lacks, c.args)
	}
}

// An environment implied by the target needs cleanup just like one given with --env.
func TestImplicitEnvironmentIsSupervised(t *testing.T) {
	a := newAppWithContainerTargets(&bytes.Buffer{})
	require.False(t, a.needsSupervisor([]string{"run", "--target", "reference"}))
	require.True(t, a.needsSupervisor([]string{"run", "--target", "far"}))
}

func TestListHidesAdvancedEntries(t *testing.T) {
	for args, advanced := range map[string]string{"list": "transfer", "list faults": "transfer", "list options": "ladder", "list plans": "JMQ"} {
		short, all := runCLI(t, strings.Fields(args)...), runCLI(t, strings.Fields(args+" --all")...)
		require.Zero(t, short.code, short.stderr)
		require.NotContains(t, short.stdout, advanced)
		require.Regexp(t, `--all shows \d+ more`, short.stdout)
		require.Contains(t, all.stdout, advanced)
		require.NotContains(t, all.stdout, "--all shows")
	}
	short := runCLI(t, "list").stdout
	requireFits80Columns(t, short)
	require.Less(t, strings.Count(short, "\n"), 24, "the overview must fit on one screen")
	require.Subset(t, strings.Fields(strings.ReplaceAll(short, ",", "")), slices.Concat(basicNames("faults"), basicNames("options"), basicNames("plans")))
}

func TestHelpListsTheAPIsThatATopicCanLimit(t *testing.T) {
	var out bytes.Buffer
	newAppWithContainerTargets(&out).executeWithRecovery(t.Context(), []string{"cluster", "fail", "--help"})
	require.Contains(t, out.String(), "OffsetForLeaderEpoch")
	require.Contains(t, out.String(), "CreatePartitions")
}
