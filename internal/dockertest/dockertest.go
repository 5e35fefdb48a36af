// Package dockertest helps tests that create containers. It reports clearly if there is no Docker
// engine. It finds what a run left behind by labels alone, without the tested code. It removes
// nothing.
package dockertest

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/moby/moby/client"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/trials"
)

// askTime bounds a question to the engine.
const askTime = 10 * time.Second

// Need marks an integration test that needs Docker. If no engine answers, the test is skipped, or
// fails with CI=true.
func Need(t testing.TB) {
	t.Helper()
	trials.Integration(t, "needs Docker")
	ctx, cancel := context.WithTimeout(t.Context(), askTime)
	defer cancel()
	api, err := client.New(client.FromEnv)
	if err == nil {
		defer api.Close()
		_, err = api.Ping(ctx, client.PingOptions{})
	}
	switch {
	case err == nil:
	case os.Getenv("CI") == "true":
		t.Fatalf("CI needs Docker: %v", err)
	default:
		t.Skipf("SKIPPED, NOTHING WAS TESTED: no Docker engine responds: %v", err)
	}
}

// Thing is a container, volume or network.
type Thing struct {
	Kind, Name string
	Labels     map[string]string
	State      string // of a container: running, paused, exited, ...
	Image      string // of a container: its ID
}

// Leftovers returns everything that has a label with this value. Only the test's own goroutine may
// call it: it ends the test if the engine does not answer.
func Leftovers(t testing.TB, label, value string) []Thing {
	t.Helper()
	all, err := Find(context.WithoutCancel(t.Context()), label, value) // a cleanup asks, too
	require.NoError(t, err)
	return all
}

// Find is like Leftovers, for any goroutine, such as that of a condition of Eventually.
func Find(ctx context.Context, label, value string) ([]Thing, error) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	api, err := client.New(client.FromEnv)
	if err != nil {
		return nil, err
	}
	defer api.Close()
	ours := make(client.Filters).Add("label", label+"="+value)
	var all []Thing
	containers, err := api.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: ours})
	if err != nil {
		return nil, err
	}
	for _, c := range containers.Items {
		all = append(all, Thing{"container", c.ID, c.Labels, string(c.State), c.ImageID})
	}
	volumes, err := api.VolumeList(ctx, client.VolumeListOptions{Filters: ours})
	if err != nil {
		return nil, err
	}
	for _, v := range volumes.Items {
		all = append(all, Thing{"volume", v.Name, v.Labels, "", ""})
	}
	networks, err := api.NetworkList(ctx, client.NetworkListOptions{Filters: ours})
	if err != nil {
		return nil, err
	}
	for _, n := range networks.Items {
		all = append(all, Thing{"network", n.Name, n.Labels, "", ""})
	}
	return all, nil
}

// ImageSize returns the size of an image in bytes.
func ImageSize(t testing.TB, image string) int64 {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), askTime)
	defer cancel()
	api, err := client.New(client.FromEnv)
	require.NoError(t, err)
	defer api.Close()
	info, err := api.ImageInspect(ctx, image)
	require.NoError(t, err)
	return info.Size
}
