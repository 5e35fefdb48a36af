package docker

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/nodes/agent"
)

// baseImageRepo is the repository of images built from targets' build contexts; the tag is the hash
// of the context.
const baseImageRepo = "assay-base"

// derivedDockerfile adds assay to a third-party image. assay starts first, as root because it
// configures the firewall, and then execs the image's original command as the image's user. The working
// directory and the environment are preserved. The health check is disabled, because it would run extra
// processes alongside the node.
const derivedDockerfile = `FROM %s
COPY assay /assay
ENV ` + agent.UserEnv + `=%q
USER 0
HEALTHCHECK NONE
ENTRYPOINT ["/assay"]
CMD %s
`

// fromBuildContext builds a base image from the target's build context, and returns the tag of the
// node image derived from it.
func (b *imageBuilder) fromBuildContext(ctx context.Context, c target.Container) (string, error) {
	content, err := readAll("the build context", c.Build)
	if err != nil {
		return "", err
	}
	base := baseImageRepo + ":" + digest(content)
	tag := contentTag([]byte(derivedDockerfile), b.program, []byte(base))
	info, err := b.ensureImage(ctx, tag, func() (io.Reader, error) {
		built, err := b.ensureImage(ctx, base, func() (io.Reader, error) { return bytes.NewReader(content), nil })
		if err != nil {
			return nil, err
		}
		return b.derivedBuildContext(built)
	})
	if err != nil {
		return "", err
	}
	return tag, checkCommand(c, info, "the image of its build context")
}

// fromImage returns the tag of a node image derived from c.Image, which the engine must already
// have.
func (b *imageBuilder) fromImage(ctx context.Context, c target.Container) (string, error) {
	base, err := b.engine.api.ImageInspect(ctx, c.Image)
	if errdefs.IsNotFound(err) {
		return "", fmt.Errorf("the Docker engine has no image %q; pull it (docker pull %s) or build it first", c.Image, c.Image)
	}
	if err != nil {
		return "", fmt.Errorf("find image %s: %w", c.Image, err)
	}
	tag := contentTag([]byte(derivedDockerfile), b.program, []byte(base.ID))
	info, err := b.ensureImage(ctx, tag, func() (io.Reader, error) { return b.derivedBuildContext(base) })
	if err != nil {
		return "", err
	}
	return tag, checkCommand(c, info, fmt.Sprintf("image %q", c.Image))
}

// derivedBuildContext returns the build context of the node image derived from base.
func (b *imageBuilder) derivedBuildContext(base client.ImageInspectResult) (io.Reader, error) {
	command, user := runNodeArgs(), ""
	if base.Config != nil {
		command = append(append(command, base.Config.Entrypoint...), base.Config.Cmd...)
		user = base.Config.User
	}
	encoded, err := json.Marshal(command)
	if err != nil {
		return nil, fmt.Errorf("encode the command of image %s: %w", base.ID, err)
	}
	text := fmt.Appendf(nil, derivedDockerfile, base.ID, user, encoded)
	return buildTar(tarFile{"Dockerfile", 0o644, text}, tarFile{"assay", 0o755, b.program})
}

// checkCommand returns an error if neither the target nor the base image specifies a command.
func checkCommand(c target.Container, info client.ImageInspectResult, image string) error {
	if len(c.Command) == 0 && (info.Config == nil || len(info.Config.Cmd) <= len(runNodeArgs())) {
		return fmt.Errorf("%s has neither an entry point nor a command, and the target has none either", image)
	}
	return nil
}

// stopSignal returns the name of the signal that shuts down a container: the target's, or else the image's
// STOPSIGNAL. That may be a number or lack its prefix.
func (e *engine) stopSignal(ctx context.Context, s containerSpec) (string, error) {
	info, err := e.api.ImageInspect(ctx, s.image)
	if err != nil {
		return "", fmt.Errorf("find image %s: %w", s.image, err)
	}
	name := s.stopSignal
	if name == "" && info.Config != nil {
		name = strings.ToUpper(info.Config.StopSignal)
	}
	byNumber := map[string]string{"1": "HUP", "2": "INT", "3": "QUIT", "10": "USR1", "12": "USR2", "15": "TERM", "28": "WINCH"}
	name = cmp.Or(byNumber[name], strings.TrimPrefix(name, "SIG"), "TERM")
	if _, err := strconv.Atoi(name); err == nil {
		return name, nil
	}
	return "SIG" + name, nil
}

// readAll opens, reads and closes an input of at most maxInputBytes. Errors refer to it by
// description.
func readAll(description string, open func() (io.Reader, error)) ([]byte, error) {
	reader, err := open()
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", description, err)
	}
	content, err := io.ReadAll(io.LimitReader(reader, maxInputBytes+1))
	if c, ok := reader.(io.Closer); ok {
		err = errors.Join(err, c.Close())
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", description, err)
	}
	if len(content) > maxInputBytes {
		return nil, fmt.Errorf("%s is too large (want at most %d bytes)", description, maxInputBytes)
	}
	return content, nil
}
