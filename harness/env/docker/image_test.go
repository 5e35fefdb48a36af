package docker

import (
	"context"
	"encoding/json"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/build"
	"github.com/moby/moby/client"
	"github.com/stretchr/testify/require"
)

// buildUncached builds a test's image without the layer cache, so that other tests can remove their
// images meanwhile. See lostCacheRace.
func buildUncached(t *testing.T, e *engine, archive io.Reader, tag string, labelSet map[string]string) {
	t.Helper()
	result, err := e.api.ImageBuild(t.Context(), archive, client.ImageBuildOptions{
		Tags: []string{tag}, Labels: labelSet, Version: build.BuilderV1, NoCache: true, Remove: true,
	})
	require.NoError(t, err)
	require.NoError(t, awaitBuild(result.Body))
}

const cacheRaceError = `unable to find image "sha256:0123456789ab"`

// failingCache is an engine whose builds fail with message unless they disable the layer cache.
type failingCache struct {
	client.APIClient
	message  string
	contexts []string // of each build
}

func (f *failingCache) ImageBuild(_ context.Context, archive io.Reader, o client.ImageBuildOptions) (client.ImageBuildResult, error) {
	content, err := io.ReadAll(archive)
	if err != nil {
		return client.ImageBuildResult{}, err
	}
	f.contexts = append(f.contexts, string(content))
	line := map[string]string{"stream": "Step 2/4 : COPY job /"}
	if !o.NoCache {
		line["error"] = f.message
	}
	body, err := json.Marshal(line)
	return client.ImageBuildResult{Body: io.NopCloser(strings.NewReader(string(body)))}, err
}

func TestBuildIsRepeatedOnlyAfterACacheRace(t *testing.T) {
	for message, repeated := range map[string]bool{
		cacheRaceError:                             true,
		"No such image: sha256:0123456789ab":       true,
		"COPY failed: file not found in context":   false,
		"pull access denied for a, no such image.": false,
	} {
		api := &failingCache{message: message}
		err := buildImage(t.Context(), &engine{api: api}, strings.NewReader("context"), "tag")
		if repeated {
			require.NoError(t, err, message)
			require.Equal(t, []string{"context", "context"}, api.contexts)
		} else {
			require.ErrorContains(t, err, message)
			require.Len(t, api.contexts, 1)
		}
	}
}

func TestFailedBuildKeepsItsReason(t *testing.T) {
	for _, line := range []string{`{"error":"no space"}`, `{"errorDetail":{"message":"no space"}}`} {
		require.ErrorContains(t, awaitBuild(io.NopCloser(strings.NewReader(line))), "no space")
	}
}

func TestComposeUpIsRepeatedOnlyAfterACacheRace(t *testing.T) {
	// The script stands in for Compose: its first call fails with the message.
	const script = `if [ ! -e "$0" ]; then touch "$0"; echo "$1" >&2; exit 1; fi`
	for message, repeated := range map[string]bool{cacheRaceError: true, "port is already allocated": false} {
		marker := filepath.Join(t.TempDir(), "called")
		p := &Project{command: []string{"sh", "-c", script, marker, message}}
		_, err := p.runUp(t.Context(), nil, []string{"up"})
		require.Equal(t, repeated, err == nil, "%s: %v", message, err)
		require.FileExists(t, marker)
	}
}
