// Isolation of the mounts in a model, which is the decoded output of `docker compose config`. No
// service gets a writable mount of the user's data.

package docker

import (
	"cmp"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// isolateMounts rewrites all mounts, and plans the volumes that replace their sources.
func (m *model) isolateMounts() error {
	var uses []hostPathUse
	named := make(map[string][]mapping)
	declared := lookup(m.root, "volumes")
	m.root["volumes"] = mapping{}
	for _, name := range sortedKeys(m.services) {
		s := ensureMapping(m.services, name)
		for _, from := range listAt(s, "volumes_from") {
			if strings.HasPrefix(fmt.Sprint(from), "container:") {
				return fmt.Errorf("service %s: volumes_from %v uses data outside the project: remove it", name, from)
			}
		}
		kept := []any{}
		for _, entry := range extractMounts(s) {
			switch source := stringAt(entry, "source"); entry["type"] {
			case "bind":
				use := toBindMount(entry, source)
				if givesHostAccess(use.path) {
					m.addNote("service %s runs without %s, which gives access to the host", name, source)
					continue
				}
				uses = append(uses, use)
			case "tmpfs":
				m.noteTmpfs(stringAt(entry, "target"))
			case "volume":
				named[source] = append(named[source], entry)
			case "image": // always read-only
			default:
				return fmt.Errorf("service %s: a mount of type %v may act outside the project: remove it", name, entry["type"])
			}
			kept = append(kept, entry)
		}
		s["volumes"] = kept
		for _, entry := range listAt(s, "tmpfs") {
			target, _, _ := strings.Cut(fmt.Sprint(entry), ":")
			m.noteTmpfs(target)
		}
		if strings.Contains(fmt.Sprint(s["command"], s["entrypoint"], s["environment"]), "/dev/shm") {
			m.noteTmpfs("/dev/shm")
		}
	}
	for _, name := range sortedKeys(declared) {
		uses = append(uses, m.isolateVolume(name, lookup(declared, name), named[name])...)
	}
	for _, kind := range []string{"configs", "secrets"} { // Compose mounts their files read-only
		for name := range lookup(m.root, kind) {
			if entry := lookup(m.root, kind, name); entry["file"] != nil {
				uses = append(uses, hostPathUse{entry: entry, key: "file", path: realPath(stringAt(entry, "file"))})
			}
		}
	}
	return m.isolateHostPaths(uses)
}

// extractMounts returns a service's mounts in the long syntax.
func extractMounts(s mapping) (mounts []mapping) {
	for _, entry := range listAt(s, "volumes") {
		long, ok := entry.(mapping)
		if !ok {
			long = parseMount(fmt.Sprint(entry))
		}
		mounts = append(mounts, long)
	}
	return mounts
}

// parseMount reads [SOURCE:]TARGET[:OPTIONS], which Compose 1 prints.
func parseMount(short string) mapping {
	parts := strings.Split(short, ":")
	if len(parts) == 1 {
		return mapping{"type": "volume", "target": short}
	}
	entry := mapping{"type": "volume", "source": parts[0], "target": parts[1]}
	if filepath.IsAbs(parts[0]) {
		entry["type"] = "bind"
	}
	for option := range strings.SplitSeq(strings.Join(parts[2:], ","), ",") {
		switch {
		case option == "ro":
			entry["read_only"] = true
		case option == "nocopy":
			entry["volume"] = mapping{"nocopy": true}
		case strings.EqualFold(option, "z") && entry["type"] == "bind":
			entry["bind"] = mapping{"selinux": option}
		}
	}
	return entry
}

// toBindMount turns a mount into a bind mount without options.
func toBindMount(entry mapping, source string) hostPathUse {
	relabels := lookup(entry, "bind")["selinux"] != nil
	delete(entry, "bind")
	delete(entry, "volume")
	entry["type"] = "bind"
	return hostPathUse{entry: entry, key: "source", path: realPath(source), canModify: relabels || !isSet(entry["read_only"])}
}

// noteTmpfs names a mount that may explain a loss. Directories for PID files and locks do not.
func (m *model) noteTmpfs(name string) {
	if !containsWord("/run /run/lock /var/run", path.Clean(name)) {
		m.addNote("%s is a tmpfs, which loses its contents whenever the container stops", name)
	}
}

// isolateVolume replaces a named volume. If its driver options bind a host path, isolateVolume
// converts its mounts to bind mounts and returns them.
func (m *model) isolateVolume(name string, declared mapping, mounts []mapping) (uses []hostPathUse) {
	written := slices.ContainsFunc(mounts, func(entry mapping) bool { return !isSet(entry["read_only"]) })
	options, replacement := lookup(declared, "driver_opts"), mapping{}
	var prepared *preparedVolume
	switch {
	case len(mounts) == 0:
		return nil
	case strings.Contains(stringAt(options, "o"), "bind"):
		for _, entry := range mounts {
			uses = append(uses, toBindMount(entry,
				filepath.Join(stringAt(options, "device"), stringAt(lookup(entry, "volume"), "subpath"))))
		}
		return uses
	case containsWord("tmpfs ramfs", stringAt(options, "type")):
		m.noteTmpfs(name)
		replacement["driver_opts"] = options
	case isSet(declared["external"]) && !written: // copy it to leave out the sockets of the user's instance
		prepared = m.addVolume(&preparedVolume{original: cmp.Or(stringAt(declared, "name"), name)})
	case containsWord("nfs nfs4 cifs", stringAt(options, "type")) && !written:
		replacement["driver_opts"] = options
		for _, entry := range mounts {
			ensureMapping(entry, "volume")["nocopy"] = true // the engine would fill an empty share from the image
		}
	case isSet(declared["external"]) || len(options) > 0:
		m.addNote("the shared volume %q was replaced with a new one", name)
	}
	if prepared == nil {
		m.setLabels(replacement)
		ensureMapping(m.root, "volumes")[name] = replacement
		return nil
	}
	for _, entry := range mounts {
		prepared.mountAt(entry)
	}
	return nil
}
