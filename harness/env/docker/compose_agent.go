// The image and settings of the helper containers that assay adds to a Compose project: the network
// gateway, and the sidecars that apply network faults. All of them run `assay agent`.

package docker

import (
	"context"
	"debug/elf"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"

	"github.com/assay-project/assay/internal/nodes/agent"
	"github.com/assay-project/assay/internal/process/program"
)

const dynamicDockerfile = "FROM scratch\nCOPY root /\nENV LD_LIBRARY_PATH=/lib\nENTRYPOINT [\"" + binaryPath + "\"]\n"

func (p *Project) agentConfig(command string) *container.Config {
	return &container.Config{
		Image: p.agentImage, Env: []string{agent.ContainerEnv + "=1"}, Labels: labels(p.name, nil),
		Cmd: []string{"agent", command}, OpenStdin: true,
	}
}

// buildAgentImage returns an image that runs this program. `go install` links dynamically and
// leaves no source for a static build, so in that case the image includes the shared libraries.
func buildAgentImage(ctx context.Context, e *engine) (string, error) {
	logger := slog.New(slog.DiscardHandler)
	paths := dynamicFiles()
	if len(paths) == 0 {
		builder, err := newImageBuilder(ctx, e, "", logger)
		if err != nil {
			return "", err
		}
		return builder.fromScratch(ctx)
	}
	files, contents := []tarFile{{"Dockerfile", 0o644, []byte(dynamicDockerfile)}}, [][]byte{[]byte(dynamicDockerfile)}
	for _, path := range paths {
		data, err := os.ReadFile(path.host)
		if err != nil {
			return "", err
		}
		files, contents = append(files, tarFile{"root" + path.image, 0o755, data}), append(contents, data)
	}
	tag, builder := contentTag(contents...), &imageBuilder{engine: e, logger: logger}
	_, err := builder.ensureImage(ctx, tag, func() (io.Reader, error) { return buildTar(files...) })
	return tag, err
}

// imagePath is a file's path on the host and in an image.
type imagePath struct{ host, image string }

// dynamicFiles returns the running program with its loader and libraries, or nothing if it is not
// a dynamically linked Linux program that can serve as a node.
func dynamicFiles() []imagePath {
	executable, _ := os.Executable()
	file, err := elf.Open(executable)
	if err != nil {
		return nil
	}
	defer file.Close()
	section := file.Section(".interp")
	if section == nil || !program.CanServeAsNode() {
		return nil
	}
	name, _ := section.Data()
	loader := strings.TrimRight(string(name), "\x00")
	paths := []imagePath{{executable, binaryPath}, {loader, loader}}
	mapped, _ := os.ReadFile("/proc/self/maps")
	for _, path := range slices.Compact(slices.Sorted(strings.FieldsSeq(string(mapped)))) {
		if !strings.Contains(path, ".so") {
			continue
		}
		if library, err := elf.Open(path); err == nil {
			names, _ := library.DynString(elf.DT_SONAME)
			for _, name := range names {
				paths = append(paths, imagePath{path, "/lib/" + name})
			}
			_ = library.Close()
		}
	}
	return paths
}
