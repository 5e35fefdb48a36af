package experiment

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/docker"
	"github.com/assay-project/assay/internal/testing/dockertest"
)

// containerSpec returns a spec of the reference broker in containers. set has KEY=VALUE words.
func containerSpec(nemesis, set string) Spec {
	s := Default()
	s.Env, s.Nemesis, s.Seed, s.Time, s.Options = EnvDocker, []string{nemesis}, 1, 3*time.Minute, make(map[string]string)
	for option := range strings.FieldsSeq(set) {
		key, value, _ := strings.Cut(option, "=")
		s.Options[key] = value
	}
	return s
}

const syncs, neverSyncs = "replication=sync flush=sync acks=all", "flush=async"

func TestContainersGetADiskIfASyncIsPromisedOrAFaultNeedsIt(t *testing.T) {
	isDiskFault := func(s harness.Strike) bool {
		return slices.ContainsFunc([]string{"power", "fsync", "full", "slowdisk", "corrupt"}, func(f string) bool { return strings.HasPrefix(s.Fault, f) })
	}
	for _, c := range []struct {
		nemesis, set, want string
		wantFault          bool
	}{
		{"kill", neverSyncs, "", false}, {"all", neverSyncs, "", false}, {"swarm", neverSyncs, "", false},
		{"power", neverSyncs, "ext4", true}, {"slowdisk", neverSyncs, "ext4", true},
		{"all", "disk=posix", "posix", true}, {"swarm", "disk=ext4", "ext4", true},
		{"kill", syncs, "ext4", false}, {"all", syncs, "ext4", true}, {"swarm", syncs, "ext4", true},
		{"kill", syncs + " disk=posix", "posix", false},
		{"all", syncs + " disk=none", "none", false}, {"swarm", syncs + " disk=none", "none", false},
	} {
		hasDiskFault := false
		for seed := range uint64(10) {
			s := containerSpec(c.nemesis, c.set)
			s.Seed = seed + 1
			p, err := Standard().prepare(s)
			require.NoError(t, err)
			require.Equal(t, c.want, p.options[optDisk], "%+v: %v", c, p.options)
			cluster, err := p.idleCluster()
			require.NoError(t, err)
			_, canCutPower := harness.Can[harness.PowerCutter](cluster)
			require.Equal(t, c.want != "" && c.want != diskNone, canCutPower, "%+v", c)
			require.Equal(t, canCutPower, ranOnAssayDisks(&harness.Manifest{Env: EnvDocker, Options: p.options}), "%+v", c)
			hasDiskFault = hasDiskFault || slices.ContainsFunc(p.plan.Strikes, isDiskFault)
		}
		require.Equal(t, c.wantFault, hasDiskFault, "%+v", c)
	}
}

func TestDecliningTheDiskConflictsWithWhatNeedsIt(t *testing.T) {
	require.ErrorContains(t, Standard().Validate(containerSpec("power", "disk=none")), "disk=none rules out power")
	require.ErrorContains(t, Standard().Validate(containerSpec("kill", "disk=none disk.writeback=3s")), "needs assay's disk")
	s := containerSpec("kill", "disk=none")
	s.Env = EnvLinux
	require.ErrorContains(t, Standard().Validate(s), `bad option disk="none"`)
}

// clusterWithoutFUSE is a cluster whose engine cannot provide its disk.
type clusterWithoutFUSE struct{ *docker.Cluster }

func (clusterWithoutFUSE) Start(context.Context) error {
	return &docker.DiskError{Err: errors.New("no /dev/fuse")}
}

func catalogWithoutFUSE() Catalog {
	c, env := Standard(), dockerEnvironment()
	c.Environments[slices.IndexFunc(c.Environments, func(e Environment) bool { return e.Name == EnvDocker })].New =
		func(cfg ClusterConfig) (harness.Cluster, func() error, error) {
			cluster, closeLogs, err := env.New(cfg)
			if err == nil && len(cfg.Options) > 0 {
				cluster = clusterWithoutFUSE{cluster.(*docker.Cluster)}
			}
			return cluster, closeLogs, err
		}
	return c
}

// A hunt makes its plans after the probe.
func TestProbeFindsThatTheEngineHasNoDisk(t *testing.T) {
	s := containerSpec("all", syncs)
	p, err := catalogWithoutFUSE().prepare(s)
	require.NoError(t, err)
	require.Contains(t, p.Nemesis, "power")
	s.Limits = p.Probe(t.Context(), Hooks{})
	p, err = catalogWithoutFUSE().prepare(s)
	require.NoError(t, err)
	require.NotContains(t, p.Nemesis, "power")
	require.Equal(t, diskNone, p.options[optDisk])
}

func TestRunGoesOnWithoutTheDefaultDisk(t *testing.T) {
	dockertest.RequireDocker(t)
	run := func(nemesis, set string) (*Result, error) {
		s := containerSpec(nemesis, set)
		s.Store, s.Time, s.Interval, s.Rate = t.TempDir(), 8*time.Second, 3*time.Second, 50
		return catalogWithoutFUSE().Run(t.Context(), s, Hooks{})
	}
	res, err := run("pause:follower", syncs)
	require.NoError(t, err)
	require.Contains(t, res.Warnings, "the run used disk=none, because the containers cannot have assay's disk: no /dev/fuse")
	require.True(t, slices.ContainsFunc(res.Summary.Untested, func(u judge.Untested) bool { return u.Promise == judge.PromiseFsync }), res.Why())

	for _, stated := range [][2]string{{"kill", syncs + " disk=ext4"}, {"kill", "disk.writeback=3s"}, {"power", syncs}, {"power", neverSyncs}} {
		_, err := run(stated[0], stated[1])
		require.ErrorContains(t, err, "no /dev/fuse", "%q", stated)
	}
}
