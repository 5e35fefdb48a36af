package docker

import (
	"cmp"
	"context"
	"debug/elf"
	"errors"
	"fmt"
	"os"
	"runtime"

	"github.com/assay-project/assay/internal/process/program"
)

// findProgram returns the path of the static Linux executable that runs as node and agent. arch is
// the engine's architecture as a GOARCH value. In order of preference, it uses the given path, the
// running executable, the Linux build next to it in a release archive, or a build from source.
func findProgram(ctx context.Context, path, arch string) (string, error) {
	if path != "" {
		if err := checkStatic(path, arch); err != nil {
			return "", fmt.Errorf("%s cannot run in a node's container: %w", path, err)
		}
		return path, nil
	}
	if !program.CanServeAsNode() {
		built, err := program.Build(ctx, "linux", arch)
		if err != nil {
			return "", fmt.Errorf("this program is a test or lacks assay's command line, "+
				"and building a static Linux executable of assay for the containers failed: %w", err)
		}
		return built, nil
	}
	executable, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find the running executable: %w", err)
	}
	unusableErr := checkStatic(executable, arch)
	if unusableErr == nil {
		return executable, nil
	}
	siblingPath := realPath(executable) + "-linux"
	if checkStatic(siblingPath, arch) == nil {
		return siblingPath, nil
	}
	built, err := program.Build(ctx, "linux", arch)
	if err != nil {
		return "", fmt.Errorf("the containers need a static Linux executable of assay; %s is not one (%w), "+
			"there is none at %s, and building one failed: %w", executable, unusableErr, siblingPath, err)
	}
	return built, nil
}

// checkStatic returns an error unless the file is a statically linked Linux executable for arch.
func checkStatic(path, arch string) error {
	file, err := elf.Open(path)
	if err != nil {
		return fmt.Errorf("not a Linux executable: %w", err)
	}
	defer file.Close()
	machines := map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}
	if want, ok := machines[arch]; !ok || file.Machine != want {
		return fmt.Errorf("it is for %v (want %s, like the Docker engine)", file.Machine, arch)
	}
	for _, p := range file.Progs {
		if p.Type == elf.PT_INTERP {
			return errors.New("it is not static; build it with CGO_ENABLED=0")
		}
	}
	return nil
}

// goArch converts the Docker engine's architecture name to a GOARCH value.
func goArch(engineArch string) string {
	return cmp.Or(map[string]string{"x86_64": "amd64", "aarch64": "arm64"}[engineArch], engineArch, runtime.GOARCH)
}
