package docker

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/client"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/process/owner"
	"github.com/assay-project/assay/internal/testing/dockertest"
)

// failingEngine fails its first removals of a container inside the storage driver.
type failingEngine struct {
	client.APIClient
	failures, calls int
}

func (f *failingEngine) ContainerRemove(context.Context, string, client.ContainerRemoveOptions) (client.ContainerRemoveResult, error) {
	if f.calls++; f.calls <= f.failures {
		return client.ContainerRemoveResult{}, errdefs.ErrInternal.WithMessage("failed to remove root filesystem: directory not empty")
	}
	return client.ContainerRemoveResult{}, nil
}

func TestRemovalIsRetriedAfterAnEngineError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		transient := &failingEngine{failures: 2}
		require.NoError(t, removeContainer(t.Context(), &engine{api: transient}, "n1"))
		require.Equal(t, 3, transient.calls)

		permanent := &failingEngine{failures: math.MaxInt}
		require.ErrorContains(t, removeContainer(t.Context(), &engine{api: permanent}, "n1"), "directory not empty")
		require.Equal(t, containerRemoveAttempts, permanent.calls)
	})
}

// The newest image is kept, and so is an image that a container uses. The others are removed with
// their layers.
func TestCleanRemovesOldUnusedImages(t *testing.T) {
	dockertest.RequireDocker(t)
	e, err := connect(t.Context())
	require.NoError(t, err)
	t.Cleanup(e.close)
	cleanupCtx := context.WithoutCancel(t.Context())
	const testLabel = "assay.test"
	testID := fmt.Sprintf("%d-%d", os.Getpid(), time.Now().UnixNano())
	isTestImage := func(i image.Summary) bool { return i.Labels[testLabel] == testID } // leave other images alone
	names := make([]string, 4)
	for i := range names {
		names[i] = fmt.Sprintf("assay-test-%s:%d", testID, i)
	}
	archive, err := buildTar(tarFile{"Dockerfile", 0o644, []byte("FROM scratch\nLABEL assay=user " + testLabel + "=" + testID + "\n")})
	require.NoError(t, err)
	usersImage := "assay-test-" + testID + ":user"
	buildUncached(t, e, archive, usersImage, nil)
	t.Cleanup(func() {
		_, err := e.api.ImageRemove(cleanupCtx, usersImage, client.ImageRemoveOptions{PruneChildren: true})
		require.NoError(t, err, "a user's image with the same label key must be kept")
	})
	names[1] = names[2] // the later build takes the tag, leaving image 1 untagged
	for i := range names {
		archive, err := buildTar(tarFile{"Dockerfile", 0o644, []byte("FROM scratch\nCOPY f /f\n")}, tarFile{"f", 0o644, []byte(fmt.Sprint(i))})
		require.NoError(t, err)
		buildUncached(t, e, archive, names[i], map[string]string{Label: "1", testLabel: testID})
		t.Cleanup(func() {
			_, _ = e.api.ImageRemove(cleanupCtx, names[i], client.ImageRemoveOptions{Force: true, PruneChildren: true}) // most are already removed
		})
		second := time.Now().Unix() // image timestamps have a resolution of one second
		require.Eventually(t, func() bool { return time.Now().Unix() > second }, 5*time.Second, 10*time.Millisecond)
	}
	used, err := e.api.ContainerCreate(t.Context(), client.ContainerCreateOptions{Config: &container.Config{Image: names[0], Cmd: []string{"/f"}}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, removeContainer(cleanupCtx, e, used.ID)) })

	removed, err := removeOldImages(t.Context(), e, isTestImage)
	require.NoError(t, err)
	require.Len(t, removed, 2)
	require.Contains(t, removed[0], "sha256:", "an untagged image is reported by its ID")
	require.Equal(t, names[2], removed[1])
	require.NoError(t, removeContainer(t.Context(), e, used.ID))
	removed, err = removeOldImages(t.Context(), e, isTestImage)
	require.NoError(t, err)
	require.Equal(t, []string{names[0]}, removed)
	removed, err = removeOldImages(t.Context(), e, isTestImage)
	require.NoError(t, err)
	require.Empty(t, removed)
	_, err = e.api.ImageInspect(t.Context(), names[3])
	require.NoError(t, err)
}

func TestCleanRemovesDerivedAndBaseImages(t *testing.T) {
	dockertest.RequireDocker(t)
	e, err := connect(t.Context())
	require.NoError(t, err)
	t.Cleanup(e.close)
	unique := fmt.Sprintf("%d-%d", os.Getpid(), time.Now().UnixNano())
	files := thirdPartyBuildContext(t, thirdPartyDockerfile+"ENV UNIQUE="+unique+"\n")
	builder, err := newImageBuilder(t.Context(), e, nodeProgram(t), slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	tag, err := builder.nodeImage(t.Context(), target.Container{Build: files})
	require.NoError(t, err)
	content, err := readAll("the build context", files)
	require.NoError(t, err)
	base := baseImageRepo + ":" + digest(content)
	info, err := e.api.ImageInspect(t.Context(), tag)
	require.NoError(t, err)

	second := time.Now().Unix() // image timestamps have a resolution of one second
	require.Eventually(t, func() bool { return time.Now().Unix() > second }, 5*time.Second, 10*time.Millisecond)
	newer := "assay-test-" + unique + ":newer"
	archive, err := buildTar(tarFile{"Dockerfile", 0o644, []byte("FROM scratch\nCOPY f /f\n")}, tarFile{"f", 0o644, []byte(unique)})
	require.NoError(t, err)
	require.NoError(t, buildImage(t.Context(), e, archive, newer))
	cleanupCtx := context.WithoutCancel(t.Context())
	t.Cleanup(func() {
		_, err := e.api.ImageRemove(cleanupCtx, newer, client.ImageRemoveOptions{PruneChildren: true})
		require.NoError(t, err)
	})
	removed, err := removeOldImages(t.Context(), e, func(i image.Summary) bool {
		return slices.ContainsFunc(i.RepoTags, func(name string) bool { return name == tag || name == base || name == newer })
	})
	require.NoError(t, err)
	require.ElementsMatch(t, []string{tag, base}, removed)
	for _, ref := range []string{tag, base, info.ID} {
		_, err := e.api.ImageInspect(t.Context(), ref)
		require.True(t, errdefs.IsNotFound(err), "%s: %v", ref, err)
	}
}

func TestForcedCleanKeepsUsersVolumes(t *testing.T) {
	dockertest.RequireDocker(t)
	e, err := connect(t.Context())
	require.NoError(t, err)
	t.Cleanup(e.close)
	const testLabel = "assay.test"
	id := fmt.Sprintf("assay-test-%d-%d", os.Getpid(), time.Now().UnixNano())
	for name, labelSet := range map[string]map[string]string{
		id + "-run":  labels(id, map[string]string{testLabel: id}),
		id + "-user": {Label: "1", testLabel: id},
	} {
		_, err := e.api.VolumeCreate(t.Context(), client.VolumeCreateOptions{Name: name, Labels: labelSet})
		require.NoError(t, err)
		t.Cleanup(func() {
			_, err := e.api.VolumeRemove(context.WithoutCancel(t.Context()), name, client.VolumeRemoveOptions{})
			require.NoError(t, ignoreNotFound(err))
		})
	}
	report, err := cleanMatching(t.Context(), e, true, func(labelSet map[string]string) bool { return labelSet[testLabel] == id })
	require.NoError(t, err)
	require.Equal(t, []string{id + "-run"}, report.Volumes)
}

func TestScopedCleanKeepsOtherRuns(t *testing.T) {
	dockertest.RequireDocker(t)
	e, err := connect(t.Context())
	require.NoError(t, err)
	t.Cleanup(e.close)
	cleanupCtx := context.WithoutCancel(t.Context())
	id := fmt.Sprintf("assay-test-%d-%d", os.Getpid(), time.Now().UnixNano())
	archive, err := buildTar(tarFile{"Dockerfile", 0o644, []byte("FROM scratch\nLABEL assay.test=" + id + "\n")})
	require.NoError(t, err)
	buildUncached(t, e, archive, id, nil)
	t.Cleanup(func() {
		_, err := e.api.ImageRemove(cleanupCtx, id, client.ImageRemoveOptions{PruneChildren: true})
		require.NoError(t, err)
	})
	create := func(name, scope string, liveness owner.Liveness) string {
		t.Setenv(owner.ScopeEnv, scope)
		labelSet := labels(id, nil)
		creator, err := owner.Parse(labelSet[LabelOwner])
		require.NoError(t, err)
		if liveness == owner.Dead {
			creator.PID = 1 << 30
		}
		labelSet[LabelOwner] = creator.String()
		created, err := e.api.ContainerCreate(t.Context(), client.ContainerCreateOptions{
			Name: id + name, Config: &container.Config{Image: id, Cmd: []string{"/f"}, Labels: labelSet},
		})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, removeContainer(cleanupCtx, e, created.ID)) })
		return id + name
	}
	survivors := []string{
		create("-unscoped", "", owner.Dead), create("-other", id+"-other", owner.Dead), create("-active", id, owner.Alive),
	}
	killed := create("-killed", id, owner.Dead)

	planned, err := Left(t.Context(), false)
	require.NoError(t, err)
	require.Equal(t, Report{Containers: []string{killed}, Kept: planned.Kept}, planned)

	_, err = cleanMatching(t.Context(), e, false, func(labelSet map[string]string) bool { return labelSet[LabelRun] == id })
	require.NoError(t, err)
	_, err = e.api.ContainerInspect(t.Context(), killed, client.ContainerInspectOptions{})
	require.True(t, errdefs.IsNotFound(err), "%v", err)
	for _, name := range survivors {
		_, err := e.api.ContainerInspect(t.Context(), name, client.ContainerInspectOptions{})
		require.NoError(t, err)
	}
}
