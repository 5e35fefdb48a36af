package docker

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	_ "embed" // the Dockerfile
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/build"
	"github.com/moby/moby/client"

	"github.com/assay-project/assay/harness/target"
)

const (
	// nodeImageRepo is the repository of the node images. The tag is a hash of the image's content.
	nodeImageRepo = "assay-node"
	// binaryPath is the path of the assay binary in an image.
	binaryPath = "/assay"
	// maxInputBytes bounds the size of the binary in an image, and of a build context.
	maxInputBytes = 512 << 20
	// errorTailLines is the number of output lines that an error quotes, as after a failed build.
	errorTailLines = 5
)

//go:embed Dockerfile
var dockerfile []byte

// imageBuildLock is full while this process builds an image, so that parallel tests share one build.
var imageBuildLock = make(chan struct{}, 1)

// imageBuilder builds node images, all of which contain the assay binary. It is not safe for
// concurrent use.
type imageBuilder struct {
	engine  *engine
	program []byte
	logger  *slog.Logger
}

func newImageBuilder(ctx context.Context, e *engine, program string, logger *slog.Logger) (*imageBuilder, error) {
	info, err := e.api.Info(ctx, client.InfoOptions{})
	if err != nil {
		return nil, fmt.Errorf("get the architecture of the Docker engine: %w", err)
	}
	path, err := findProgram(ctx, program, goArch(info.Info.Architecture))
	if err != nil {
		return nil, err
	}
	// Read the binary once, so that the tag's hash matches the image even if the file is rebuilt
	// meanwhile.
	content, err := readAll("the program", func() (io.Reader, error) { return os.Open(path) })
	if err != nil {
		return nil, err
	}
	return &imageBuilder{engine: e, program: content, logger: logger}, nil
}

// nodeImage returns the tag of a node's image. It builds the image unless the engine has one with
// the same content.
func (b *imageBuilder) nodeImage(ctx context.Context, c target.Container) (string, error) {
	switch {
	case c.Build != nil:
		return b.fromBuildContext(ctx, c)
	case c.Image != "":
		return b.fromImage(ctx, c)
	default:
		return b.fromScratch(ctx)
	}
}

// fromScratch returns the tag of an image that contains only the assay binary.
func (b *imageBuilder) fromScratch(ctx context.Context) (string, error) {
	tag := contentTag(dockerfile, b.program)
	_, err := b.ensureImage(ctx, tag, func() (io.Reader, error) {
		return buildTar(tarFile{"Dockerfile", 0o644, dockerfile}, tarFile{"assay", 0o755, b.program})
	})
	return tag, err
}

// ensureImage inspects the image with the given tag. If it is missing, ensureImage first builds it
// from buildContext.
func (b *imageBuilder) ensureImage(ctx context.Context, tag string, buildContext func() (io.Reader, error)) (client.ImageInspectResult, error) {
	info, err := b.engine.api.ImageInspect(ctx, tag)
	if err == nil {
		return info, nil
	}
	if !errdefs.IsNotFound(err) {
		return info, fmt.Errorf("find image %s: %w", tag, err)
	}
	start := time.Now()
	archive, err := buildContext()
	if err != nil {
		return info, err
	}
	select {
	case imageBuildLock <- struct{}{}:
		defer func() { <-imageBuildLock }()
	case <-ctx.Done():
		return info, fmt.Errorf("wait for another build of an image: %w", ctx.Err())
	}
	if info, err = b.engine.api.ImageInspect(ctx, tag); err == nil {
		return info, nil // a concurrent run has built it
	}
	if err := buildImage(ctx, b.engine, archive, tag); err != nil {
		return info, fmt.Errorf("build image %s: %w", tag, err)
	}
	b.logger.Info("built the node image", "image", tag, "took", time.Since(start))
	if info, err = b.engine.api.ImageInspect(ctx, tag); err != nil {
		return info, fmt.Errorf("find image %s, which was just built: %w", tag, err)
	}
	return info, nil
}

// contentTag returns the content-addressed tag of a node image.
func contentTag(content ...[]byte) string {
	return nodeImageRepo + ":" + digest(content...)
}

// digest is a short hash of several pieces of content.
func digest(content ...[]byte) string {
	hash := sha256.New()
	for _, c := range content {
		hash.Write(c)
	}
	return hex.EncodeToString(hash.Sum(nil))[:12]
}

// buildImage builds with the classic builder, which every engine has and which needs no session. If
// the build loses a race for the layer cache, it is repeated without the cache.
func buildImage(ctx context.Context, e *engine, archive io.Reader, tag string) error {
	content, err := io.ReadAll(archive)
	if err != nil {
		return err
	}
	attempt := func(noCache bool) error {
		result, err := e.api.ImageBuild(ctx, bytes.NewReader(content), client.ImageBuildOptions{
			Tags: []string{tag}, Labels: map[string]string{Label: "1"},
			Version: build.BuilderV1, NoCache: noCache, Remove: true, ForceRemove: true,
		})
		if err != nil {
			return err
		}
		return awaitBuild(result.Body)
	}
	if err := attempt(false); err == nil || !lostCacheRace(err.Error()) {
		return err
	}
	return attempt(true)
}

// vanishedImagePattern matches the engine's errors for an image ID that no longer exists.
var vanishedImagePattern = regexp.MustCompile(
	`(?i)(unable to find image|no such image:|unknown parent image ID|failed to get digest) "?sha256:`)

// lostCacheRace reports whether a build's output says that another process removed an image during
// the build. To find a cached step, the classic builder lists all images with the same parent, and
// fails if it then cannot read one of them (getLocalCachedImage in moby's image/cache). For FROM
// scratch, these include unrelated images. The cached step itself can be removed too.
func lostCacheRace(output string) bool { return vanishedImagePattern.MatchString(output) }

// awaitBuild reads a build's progress stream until the build finishes. If the build fails, the
// error includes its last output lines.
func awaitBuild(body io.ReadCloser) error {
	defer body.Close()
	var tail []string
	for lines := json.NewDecoder(body); ; {
		var line struct {
			Stream, Error string
			ErrorDetail   struct{ Message string } // replaces Error in newer versions of the API
		}
		err := lines.Decode(&line)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("follow the build: %w", err)
		case line.Error != "" || line.ErrorDetail.Message != "":
			return fmt.Errorf("%s; the last lines: %q", cmp.Or(line.ErrorDetail.Message, line.Error), tail)
		}
		if text := strings.TrimSpace(line.Stream); text != "" {
			tail = append(tail[max(0, len(tail)-errorTailLines+1):], text)
		}
	}
}

// writeFile writes a file into a container.
func (e *engine) writeFile(ctx context.Context, container, path string, data []byte) error {
	archive, err := buildTar(tarFile{path[1:], 0o644, data})
	if err == nil {
		_, err = e.api.CopyToContainer(ctx, container, client.CopyToContainerOptions{DestinationPath: "/", Content: archive})
	}
	return err
}

// tarFile is one file of an archive.
type tarFile struct {
	name string
	mode int64
	data []byte
}

// buildTar returns a tar archive of files. Their timestamps are zero, so that equal content yields
// the same image layer.
func buildTar(files ...tarFile) (*bytes.Buffer, error) {
	var archive bytes.Buffer
	writer := tar.NewWriter(&archive)
	for _, f := range files {
		if err := writer.WriteHeader(&tar.Header{Name: f.name, Mode: f.mode, Size: int64(len(f.data))}); err != nil {
			return nil, fmt.Errorf("archive %s: %w", f.name, err)
		}
		if _, err := writer.Write(f.data); err != nil {
			return nil, fmt.Errorf("archive %s: %w", f.name, err)
		}
	}
	if err := writer.Close(); err != nil {
		return nil, fmt.Errorf("end the archive: %w", err)
	}
	return &archive, nil
}
