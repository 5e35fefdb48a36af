package docker

import (
	"archive/tar"
	"testing"

	"github.com/moby/moby/client"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
)

// The node stores its files in a VOLUME of its image, wherever that is relative to the data directory.
func TestImageVolumeLastsUntilWipe(t *testing.T) {
	files := thirdPartyBuildContext(t, thirdPartyDockerfile+`VOLUME /var/db/files/
WORKDIR /var/db/files
ENTRYPOINT ["/srv/foreign", "/etc/probe/config.json"]
`)
	for name, c := range map[string]struct {
		data string
		disk *Disk
	}{
		"below":          {"/var/db", nil},
		"below the disk": {"/var/db", &Disk{Seed: 2}}, // its first power loss drops all unsynced data
		"equal":          {"/var/db/files", &Disk{Seed: 2}},
		"above":          {"/var/db/files/log.d", nil},
		"above the disk": {"/var/db/files/log.d", &Disk{}},
		"beside":         {"/var/db/files2", nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			version := "1"
			p := thirdPartyProbes(func(node *target.Container) {
				node.Build, node.Data, node.Env = files, c.data, []string{"VERSION=" + version}
				node.Initial = map[string][]byte{"/var/db/files/log": []byte("id")}
			})
			p.dataDir, p.disk = "/var/db/files", c.disk
			f, ctx := diskFixture{startFixtureFor(t, p, 1)}, t.Context()
			info, err := f.cluster.engine.api.ContainerInspect(ctx, f.cluster.nodes[0].name, client.ContainerInspectOptions{})
			require.NoError(t, err)
			for _, m := range info.Container.Mounts {
				require.Contains(t, m.Name, f.cluster.runID, "an anonymous volume at %s", m.Destination)
			}

			require.Empty(t, f.fileOp("append", 3)+f.fileOp("sync", 0))
			version = "2"
			require.NoError(t, f.cluster.restart(ctx, "n1"))
			require.Equal(t, "idxxx", f.readLog(), "in another container")
			if c.disk != nil && c.disk.Seed != 0 {
				require.Empty(t, f.fileOp("append", 3))
				f.requireEffect(f.cluster.disks.CutPower(ctx, "n1"))
				f.boot()
				require.Equal(t, "idxxx", f.readLog(), "the volume's files are on the disk")
			}

			require.Contains(t, f.requireEffect(f.cluster.Wipe(ctx, "n1")).Text, "with 5 bytes")
			f.boot()
			require.Equal(t, "id", f.readLog())
		})
	}
}

func TestDataDirectoryStartsWithoutTheImagesFiles(t *testing.T) {
	files := thirdPartyBuildContext(t, thirdPartyDockerfile+"COPY foreign /data/a\nCOPY foreign /data/sub/b\nVOLUME /data/sub\n")
	f := startFixtureFor(t, thirdPartyProbes(func(c *target.Container) { c.Build = files }), 1)
	exists := func(path string) bool {
		_, err := f.cluster.engine.api.ContainerStatPath(t.Context(), f.cluster.nodes[0].name, client.ContainerStatPathOptions{Path: path})
		return err == nil
	}
	for range 2 {
		f.call("n1", request{Op: "write", N: 1000})
		require.True(t, exists("/srv/foreign"))
		require.False(t, exists("/data/a"))
		require.False(t, exists("/data/sub/b"))
		_, err := f.cluster.Wipe(t.Context(), "n1")
		require.NoError(t, err)
		require.NoError(t, f.cluster.Boot(t.Context(), "n1"))
	}
}

// A server that starts as root may switch to the user that owns the image's data directory.
func TestDataDirectoryKeepsTheImagesOwner(t *testing.T) {
	files := thirdPartyBuildContext(t, thirdPartyDockerfile+"COPY --chown=999:999 foreign /data/a\nUSER 0\n")
	f := startFixtureFor(t, thirdPartyProbes(func(c *target.Container) { c.Build = files }), 1)
	copied, err := f.cluster.engine.api.CopyFromContainer(t.Context(), f.cluster.nodes[0].name, client.CopyFromContainerOptions{SourcePath: "/data"})
	require.NoError(t, err)
	defer copied.Content.Close()
	dir, err := tar.NewReader(copied.Content).Next()
	require.NoError(t, err)
	require.Equal(t, 999, dir.Uid)
}
