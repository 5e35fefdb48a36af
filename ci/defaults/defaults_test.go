package defaults

import (
	"cmp"
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness/env/linux"
	"github.com/assay-project/assay/internal/testing/dockertest"
	"github.com/assay-project/assay/internal/testing/trials"
)

// imageEnv names the variable from which the target files take their image.
const imageEnv = "DEFAULTS_IMAGE"

func TestLinux(t *testing.T) {
	trials.Integration(t, "needs Linux namespaces and FUSE")
	err := linux.Available(t.Context())
	if err != nil && os.Getenv("CI") != "true" {
		t.Skip("NOT TESTED:", err)
	}
	require.NoError(t, err)
	t.Setenv("PATH", setUp(t)+string(os.PathListSeparator)+os.Getenv("PATH"))
	for _, r := range slices.Concat(correctRows(), bugRows()) {
		t.Run(r.name(), func(t *testing.T) { r.run(t, "linux") })
	}
}

func TestDocker(t *testing.T) {
	dockertest.RequireDocker(t)
	dir, image := setUp(t), os.Getenv(imageEnv)
	mustRun(t, exec.Command("docker", "build", "-q", "-t", image, "-f", "testdata/Dockerfile", dir))
	t.Cleanup(func() { mustRun(t, exec.Command("docker", "rmi", image)) })
	for _, r := range bugRows() {
		if r.inDocker {
			t.Run(r.name(), func(t *testing.T) { r.run(t, "docker") })
		}
	}
}

// run must state no time or workload, and no faults but the episodes of a hunt: those are what the table tests. The
// -parallel flag of go test limits how many rows run at once.
func (r row) run(t *testing.T, env string) {
	t.Parallel()
	start := time.Now()
	defer func() { t.Logf("took %.1f s", time.Since(start).Seconds()) }()
	spec := assaytest.Spec{
		Env: env, Target: filepath.Join("testdata", r.target+".yaml"), Options: map[string]string{"variant": r.variant},
	}
	if r.nemesis != "" {
		spec.Nemesis = []string{r.nemesis}
	}
	catalog := assaytest.With(newCatalog(!r.withoutStatus))
	if strings.HasPrefix(r.target, queue) {
		catalog = assaytest.With(newQueueCatalog(strings.HasPrefix(r.variant, "silent")))
	}
	if r.classes == nil {
		assaytest.Run(t, spec, catalog)
		return
	}
	found := assaytest.Run(t, spec, catalog, assaytest.ExpectInvalid()).Summary.Anomalies
	fitsBug := func(a judge.AnomalySummary) bool { return !a.Permitted && slices.Contains(r.classes, a.Class) }
	require.True(t, slices.ContainsFunc(found, fitsBug), "want a violation of a class in %v, found %+v", r.classes, found)
}

// setUp chooses the seed and the image's name, builds the server, and returns its directory.
func setUp(t *testing.T) string {
	t.Setenv(assaytest.SeedEnv, cmp.Or(os.Getenv(assaytest.SeedEnv), "1"))
	t.Setenv(imageEnv, "assay-defaults:"+strings.ToLower(rand.Text()))
	dir := t.TempDir()
	build := exec.Command("go", "build", "-buildvcs=false", "-o", filepath.Join(dir, "defaults-server"), "./testdata/server")
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux")
	mustRun(t, build)
	return dir
}

func mustRun(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s: %s", cmd, out)
}
