// This file reads the mounts of containers, and finds the configuration files in them.

package configfile

import (
	"cmp"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// shortVolume matches Compose's SOURCE:TARGET[:OPTIONS]. The source may start with a drive letter.
var shortVolume = lazyRegexp(`^((?:[A-Za-z]:)?[^:]*):([/$][^:]*)(?::(.*))?$`)

var volumeName = lazyRegexp(`^\w[\w.-]*$`)

// composeMounts returns the mounts that one definition or override of a Compose service declares.
func (l *loader) composeMounts(layer *node) (all []mount) {
	for _, volume := range layer.get("volumes").list() {
		all = append(all, l.composeMount(volume))
	}
	for _, config := range layer.get("configs").list() {
		m := l.composeMount(config)
		m.readOnly = true
		all = append(all, m)
	}
	for _, dir := range layer.get("tmpfs").list() {
		target, _, _ := strings.Cut(dir.Text, ":")
		all = append(all, mount{target: target, at: dir.At, medium: memory})
	}
	for _, other := range layer.get("volumes_from").list() {
		all = append(all, mount{at: other.At, medium: unknownMedium})
	}
	return all
}

func (l *loader) composeMount(volume *node) mount {
	from := volume.text("source")
	m := mount{target: cmp.Or(volume.text("target"), volume.Text), at: volume.At, readOnly: volume.text("read_only") == "true"}
	if parts := shortVolume.FindStringSubmatch(volume.Text); parts != nil {
		from, m.target, m.readOnly = parts[1], parts[2], slices.Contains(splitList(parts[3]), "ro")
	}
	switch {
	case volume.text("type") == "tmpfs" || l.tmpfsVolumes[from] || inHostMemory(from):
		m.medium = memory
	case from == "":
		m.medium = containerLayer
		return m
	case isWithinDir(from, "/tmp"):
		m.medium = temporaryDir
	}
	m.dataVolume = volumeName.MatchString(from)
	m.open = func(relative string) (source, bool) {
		name := filepath.Join(from, relative)
		if strings.Contains(relative, "/") { // never substitute an input file for a file deep inside a data volume
			if _, exists := l.open(volume.At, name); !exists {
				return source{}, false
			}
		}
		return l.include(volume.At, name)
	}
	return m
}

func itemNamed(list *node, name string, key ...string) *node {
	for _, item := range list.list() {
		if item.text(key...) == name {
			return item
		}
	}
	return nil
}

// podMount returns a volumeMount of container c, in a pod of the resource r.
func (l *loader) podMount(c *container, r, pod, spec *node) mount {
	m := mount{target: spec.text("mountPath"), at: spec.At, readOnly: spec.text("readOnly") == "true"}
	volume := itemNamed(pod.get("volumes"), spec.text("name"), "name")
	switch {
	case itemNamed(r.get("spec", "volumeClaimTemplates"), spec.text("name"), "metadata", "name") != nil,
		volume.get("persistentVolumeClaim") != nil:
		m.dataVolume = true
	case volume == nil:
		m.medium = unknownMedium
	case cmp.Or(volume.get("emptyDir"), volume.get("ephemeral")) != nil || len(volume.fields) == 1: // emptyDir is the default
		m.medium, m.at = podVolume, volume.At
	case inHostMemory(volume.text("hostPath", "path")):
		m.medium, m.at = memory, volume.At
	case volume.get("hostPath") != nil:
		m.medium, m.at = nodeDisk, volume.At
	case cmp.Or(volume.get("configMap"), volume.get("secret"), volume.get("projected"), volume.get("downwardAPI")) != nil:
		m.medium, m.readOnly = podLayer, true
	}
	if m.medium < perInstance && c.usesInstanceVariable(spec.text("subPathExpr")) {
		m.medium = perInstance
	}
	m.open = func(relative string) (source, bool) {
		name, init := path.Join(spec.text("subPath"), relative), pod.get("initContainers")
		if m.medium != podVolume || init.list() == nil || strings.Contains(relative, "/") {
			return l.volumeFile(r, volume, name)
		}
		// An init container usually fills an empty volume from a ConfigMap.
		for _, other := range pod.get("volumes").list() {
			if src, ok := l.volumeFile(r, other, path.Base(name)); ok {
				c.Gaps = append(c.Gaps, Gap{"the init container that writes", src.name, init.At})
				return src, true
			}
		}
		return source{}, false
	}
	return m
}

// volumeFile returns a file of a ConfigMap volume.
func (l *loader) volumeFile(r, volume *node, name string) (source, bool) {
	name = cmp.Or(itemNamed(volume.get("configMap", "items"), name, "path").text("key"), name)
	file := l.configMap(r, volume.text("configMap", "name")).get(name)
	if file == nil {
		return source{}, false
	}
	l.included[file.asEmbeddedFile().id()] = true
	return file.asEmbeddedFile(), true
}

// isConfigFileArgument reports whether next, the word that follows command, is the server's
// configuration file, regardless of its name.
func isConfigFileArgument(command []Value, next string) bool {
	if len(command) == 0 || strings.IndexAny(next, "-;&|<>") == 0 {
		return false
	}
	previous := command[len(command)-1].Text
	if previous != "-c" && previous != "--config" {
		return (directStart.MatchString(previous) || redisServer.MatchString(previous)) && strings.ContainsAny(next, "/.$")
	}
	return len(command) == 1 || slices.ContainsFunc(command, func(w Value) bool {
		return rocketCommand.MatchString(w.Text) || natsServer.MatchString(w.Text)
	})
}

// configFileFromCommand returns the mounted configuration file that the command specifies, and
// reports whether it specifies one. If the file cannot be read, it adds a Gap, which records an
// unread source of settings.
func (c *container) configFileFromCommand(name lazyPattern) (source, bool) {
	for i, word := range slices.Backward(c.command) {
		if !name.MatchString(word.Text) && !isConfigFileArgument(c.command[:i], word.Text) {
			continue
		}
		file, gaps := word.Text[strings.LastIndex(word.Text, "=")+1:], len(c.Gaps)
		file = resolvePath(c.workDir, file)
		src := c.mountedFile(file)
		switch {
		case len(c.Gaps) > gaps:
		case src.path == "" && Printable(file) == file:
			c.Gaps = append(c.Gaps, Gap{"the container's file", file, word.At})
		case src.path == "":
			c.Gaps = append(c.Gaps, Gap{"the container's file", path.Base(file), word.At})
		case !path.IsAbs(file):
			c.Gaps = append(c.Gaps, Gap{"the image's working directory, which decides the path of", file, word.At})
		}
		return src, true
	}
	return source{}, false
}

// mountedFile returns the first of the paths that a mount provides. A relative path matches in any
// directory, so the caller must not rely on that file. If a mount may contain the file but cannot be
// read, mountedFile adds a Gap.
func (c *container) mountedFile(paths ...string) source {
	var gaps []Gap
	for _, file := range paths {
		mounts := c.mounts
		if path.IsAbs(file) { // the innermost mount hides the others
			innermost, _ := c.mountOf(file)
			mounts = []mount{innermost}
		}
		for _, m := range slices.Backward(mounts) {
			relative, below := strings.CutPrefix(file, path.Clean(m.target)+"/")
			same := path.Clean(m.target) == file ||
				!path.IsAbs(file) && strings.HasSuffix(m.target, "/"+strings.TrimLeft(file, "./"))
			if m.open == nil || !below && !same {
				continue
			}
			if same {
				relative = ""
			}
			if src, ok := m.open(relative); ok {
				c.filesRead = append(c.filesRead, m.at)
				return src
			}
			// A mount at a higher directory usually holds data, not configuration.
			if !strings.Contains(relative, "/") && !slices.Contains(c.filesRead, m.at) {
				gaps = []Gap{{"the container's file", path.Base(file), m.at}}
			}
		}
	}
	c.Gaps = append(c.Gaps, gaps...)
	return source{}
}

var configDirectory = lazyRegexp(`/(conf|config|kraft|etc(/\w+)?)/?$`)

// noteUnusedConfigFiles adds a note for each mounted file that has one of the names but is not read
// by the server. It does nothing if the container has a Gap, because the files that the server
// reads are then unknown.
func (l *loader) noteUnusedConfigFiles(c *container, remedy string, names ...string) {
	if len(c.Gaps) > 0 {
		return
	}
	for _, m := range c.mounts {
		if m.open == nil || m.medium == podVolume || m.mayHoldData() || slices.Contains(c.filesRead, m.at) {
			continue
		}
		for _, name := range names {
			if path.Base(m.target) == name {
				name = ""
			} else if !configDirectory.MatchString(m.target) {
				continue
			}
			if src, ok := m.open(name); ok || name == "" {
				l.markConsumed(parseProperties(src))
				c.noteIgnored(m.at, "this container", path.Join(m.target, name), remedy)
			}
		}
	}
}
