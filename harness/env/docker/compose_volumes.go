// The volumes that assay creates and fills before Compose starts, so that services work on copies
// of the user's data. They are filled through the gateway, assay's helper container in the project.
// That preserves owners and modes, and leaves no files on the host.

package docker

import (
	"archive/tar"
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"
)

// The directories in which the gateway mounts the new volumes and the user's original volumes.
const (
	copiesDir    = "/copies/"
	originalsDir = "/originals/"
)

// preparedVolume is a copy of a host path or of a volume. Without either, it is an empty directory
// that every user can write.
type preparedVolume struct {
	name     string
	original string // the user's volume
	root     string // the host path
	isFile   bool
	uses     []hostPathUse // references to root and to the paths below it
}

func (m *model) addVolume(v *preparedVolume) *preparedVolume {
	v.name = fmt.Sprint(m.project, ".copy-", len(m.volumes))
	m.volumes = append(m.volumes, v)
	ensureMapping(m.root, "volumes")[v.name] = mapping{"name": v.name, "external": true}
	return v
}

// mountAt makes the volume the source of a mount. Like a bind mount, it hides the image's files.
func (v *preparedVolume) mountAt(entry mapping) {
	entry["type"], entry["source"] = "volume", v.name
	ensureMapping(entry, "volume")["nocopy"] = true
}

// pathOf maps a host path to its location in the volume: "", or a path with a leading slash.
func (v *preparedVolume) pathOf(hostPath string) string {
	if v.isFile {
		return "/file"
	}
	return strings.TrimPrefix(hostPath, v.root)
}

// redirect points the host path references at the volume, whose directory on the Docker host is
// mountpoint. A subpath needs a bind mount, because older engines mount only whole volumes.
func (v *preparedVolume) redirect(mountpoint string) {
	for _, use := range v.uses {
		if inside := v.pathOf(use.path); inside == "" && use.key == "source" {
			v.mountAt(use.entry)
		} else {
			use.entry[use.key] = escapeDollars(mountpoint + inside)
		}
	}
}

// createVolumes creates the volumes, and returns the mounts that fillVolume needs in the gateway.
func (p *Project) createVolumes(ctx context.Context) (mounts []mount.Mount, err error) {
	for _, v := range p.model.volumes {
		if v.original != "" {
			// The engine would create a missing volume.
			if _, err := p.engine.api.VolumeInspect(ctx, v.original, client.VolumeInspectOptions{}); err != nil {
				return nil, fmt.Errorf("external volume %s: %w", v.original, err)
			}
			mounts = append(mounts, mount.Mount{
				Type: mount.TypeVolume, Source: v.original, Target: originalsDir + v.name,
				ReadOnly: true, VolumeOptions: &mount.VolumeOptions{NoCopy: true},
			})
		}
		created, err := p.engine.api.VolumeCreate(ctx, client.VolumeCreateOptions{Name: v.name, Labels: labels(p.name, nil)})
		if err != nil {
			return nil, fmt.Errorf("create a volume: %w", err)
		}
		v.redirect(created.Volume.Mountpoint)
		mounts = append(mounts, mount.Mount{Type: mount.TypeVolume, Source: v.name, Target: copiesDir + v.name})
	}
	return mounts, nil
}

// fillVolume writes a volume's contents.
func (p *Project) fillVolume(ctx context.Context, v *preparedVolume) error {
	content, archive := io.Pipe()
	defer content.Close()
	if v.original == "" {
		go func() { archive.CloseWithError(v.writeArchive(archive)) }()
	} else {
		// The engine locks a container during a copy, so the first must end before the second.
		data, err := readAll("volume "+v.original, func() (io.Reader, error) {
			from, err := p.engine.api.CopyFromContainer(ctx, p.gatewayName(),
				client.CopyFromContainerOptions{SourcePath: originalsDir + v.name})
			return from.Content, err
		})
		if err != nil {
			return err
		}
		go func() {
			_, err := archive.Write(data)
			archive.CloseWithError(err)
		}()
	}
	_, err := p.engine.api.CopyToContainer(ctx, p.gatewayName(),
		client.CopyToContainerOptions{DestinationPath: copiesDir, Content: content})
	if err != nil {
		return fmt.Errorf("copy %s into a volume: %w", cmp.Or(v.root, v.original, "a directory"), err)
	}
	return nil
}

// writeArchive writes the host's files, without sockets, pipes and devices. A missing source
// becomes a directory.
func (v *preparedVolume) writeArchive(w io.Writer) error {
	archive := tar.NewWriter(w)
	dirs := []string{v.root}
	for _, use := range v.uses {
		dirs = append(dirs, use.path)
	}
	err := walkTree(v.root, func(path string, info fs.FileInfo) error {
		// Source paths are already resolved, so a symbolic link within one is dangling. The engine
		// would follow it out of the copy.
		leadsToSource := slices.ContainsFunc(dirs, func(dir string) bool { return isWithin(dir, path) })
		if isSpecial(info) || leadsToSource && info.Mode().Type() == fs.ModeSymlink {
			return nil
		}
		dirs = slices.DeleteFunc(dirs, func(dir string) bool { return dir == path })
		return archiveFile(archive, v.name+v.pathOf(path), path, info)
	})
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		if err := archive.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: v.name + v.pathOf(dir), Mode: 0o777}); err != nil {
			return err
		}
	}
	return archive.Close()
}

func archiveFile(archive *tar.Writer, name, path string, info fs.FileInfo) error {
	link, _ := os.Readlink(path)
	header, err := tar.FileInfoHeader(info, link)
	if err != nil {
		return err
	}
	header.Name = name
	if runtime.GOOS != "linux" { // Docker Desktop gives every container user the owner's access
		header.Mode |= header.Mode >> 6 & 0o7 * 0o11
	}
	if !info.Mode().IsRegular() {
		return archive.WriteHeader(header)
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := archive.WriteHeader(header); err != nil {
		return err
	}
	if _, err := io.CopyN(archive, file, header.Size); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}
