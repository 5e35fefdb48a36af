// This file decides whether a server's data directory outlives the server, in the same way for every
// system and deployment format.

package configfile

import (
	"cmp"
	"path"
	"slices"
	"strings"
)

// Storage describes where a server's data is. The zero value is a disk that survives restarts.
type Storage struct {
	Ephemeral bool   // a server that is restarted or replaced starts empty
	Reason    string // why the storage is, or may be, ephemeral
	At        Position
}

// medium is the type of storage that backs a directory. The values are in order of decreasing
// durability.
type medium int

const (
	persistent     medium = iota // a named volume, bind mount or persistent volume claim
	unknownMedium                // a volume that the files do not define
	nodeDisk                     // Kubernetes' hostPath
	temporaryDir                 // /tmp of a host
	containerLayer               // no volume, or an anonymous one, in a Compose service
	outsideVolume                // containerLayer in a service that has a volume for data elsewhere
	perInstance                  // a directory on a volume, named after a container or pod whose name changes
	podVolume                    // emptyDir, or another volume that is deleted with its pod
	podLayer                     // no volume, in a pod
	memory                       // tmpfs
)

// storage describes a directory on the medium. dir is empty if it is unknown.
func (m medium) storage(dir string, at Position) Storage {
	if m == persistent {
		return Storage{}
	}
	where := map[medium]string{
		unknownMedium:  "may not be on a persistent volume: the files do not show where it is",
		nodeDisk:       "is on a hostPath volume, so a pod that moves to another node starts empty",
		temporaryDir:   "is in /tmp, which many systems clear at boot",
		containerLayer: "is on no named volume: it survives a restart, but not the removal of its container",
		outsideVolume:  "is on no volume that the service mounts, so a container that is removed and recreated starts empty",
		perInstance:    "is named after its container or pod, so one that is recreated starts empty",
		podVolume:      "is on ephemeral storage (emptyDir), which is deleted with its pod",
		podLayer:       "is on no volume, so a restarted container starts empty",
		memory:         "is in memory (tmpfs), so a restarted container or host starts empty",
	}[m]
	return Storage{
		Ephemeral: m >= outsideVolume,
		Reason:    strings.TrimSpace("the data directory "+Printable(dir)) + " " + where,
		At:        at,
	}
}

// UnknownStorage describes a data directory that the files do not locate.
func UnknownStorage(at Position) Storage { return unknownMedium.storage("", at) }

// uncertainStorage describes a data directory that is on a persistent volume, unless doubt applies.
func uncertainStorage(doubt string, at Position) Storage {
	return Storage{Reason: "the data directory may not be on a persistent volume: " + doubt, At: at}
}

// filesystem is the directory tree of a server.
type filesystem struct {
	root   medium // backs the paths that are outside all mounts
	mounts []mount
}

// mount is a file or directory that a container gets from outside.
type mount struct {
	target   string
	at       Position
	medium   medium
	readOnly bool
	// dataVolume marks a named volume or a persistent volume claim.
	dataVolume bool
	// open returns a file below the mount, or the mount itself for "". It is nil if there are no files.
	open func(relative string) (source, bool)
}

const sharedMemory = "/dev/shm"

// inHostMemory reports whether a host's directory is on one of the usual tmpfs mounts of Linux.
func inHostMemory(dir string) bool {
	m, _ := hostFilesystem().mountOf(dir)
	return m.medium == memory
}

// hostFilesystem returns the file system that is assumed when only a server's configuration file is
// known.
func hostFilesystem() filesystem {
	return filesystem{mounts: []mount{
		{target: "/tmp", medium: temporaryDir}, {target: "/run", medium: memory}, {target: "/var/run", medium: memory},
		{target: "/run/media"}, {target: "/run/desktop"}, // disks that udisks and Docker Desktop mount
	}}
}

var configPath = lazyRegexp(`\.[a-z]+$|/(etc|run|mounted-etc|conf|config|certs|secrets|scripts)(/|$)`)

// mayHoldData reports whether a mount is a persistent, writable volume that is not for
// configuration.
func (m mount) mayHoldData() bool {
	return m.medium <= nodeDisk && !m.readOnly && !configPath.MatchString(m.target)
}

func isWithinDir(dir, parent string) bool {
	return strings.HasPrefix(path.Clean(dir)+"/", strings.TrimSuffix(path.Clean(parent), "/")+"/")
}

// storage returns the least durable storage of a list of directories. If their paths are uncertain,
// any volume may hold the data.
func (f filesystem) storage(dirs Value, certain bool) Storage {
	worst, result := persistent, Storage{}
	hasVolume := slices.ContainsFunc(f.mounts, mount.mayHoldData)
	printable := Printable(strings.NewReplacer(", ", "", ",", "").Replace(dirs.Text)) != redacted
	for dir := range strings.SplitSeq(dirs.Text, ",") {
		dir = strings.TrimSpace(dir)
		m, known := f.mountOf(dir)
		switch {
		case hasVolume && m.medium != persistent && m.target == "" && (!certain || !known):
			m.medium, dir = unknownMedium, ""
		case hasVolume && m.medium == containerLayer:
			m.medium = outsideVolume
		case m.medium == persistent && (m.target == "" && !known || f.hasEphemeralMountIn(dir)):
			m.medium = unknownMedium
		}
		if !printable || !certain && m.target == "" {
			dir = ""
		}
		if m.medium > worst {
			worst, result = m.medium, m.medium.storage(dir, cmp.Or(m.at, dirs.At))
		}
	}
	switch {
	case worst != persistent:
	case dirs.Assumed != "":
		return uncertainStorage("the environment may override the placeholder "+dirs.Assumed, dirs.At)
	case dirs.Caveat != "":
		return uncertainStorage(dirs.Caveat, dirs.At)
	}
	return result
}

// hasEphemeralMountIn reports whether a part of a directory is on a writable mount that does not
// outlive the server.
func (f filesystem) hasEphemeralMountIn(dir string) bool {
	return slices.ContainsFunc(f.mounts, func(m mount) bool {
		isPart := isWithinDir(m.target, dir) && !isWithinDir(dir, m.target)
		return isPart && m.medium >= containerLayer && !m.readOnly
	})
}

// mountOf returns the innermost mount that contains a directory, or the root with an empty target.
// known is false if a relative path, a placeholder or a mount below the directory makes the result
// uncertain.
func (f filesystem) mountOf(dir string) (found mount, known bool) {
	found, known = mount{medium: f.root}, path.IsAbs(dir) && !strings.ContainsAny(dir, "${<")
	for _, m := range slices.Concat([]mount{{target: sharedMemory, medium: memory}}, f.mounts) {
		switch {
		case path.IsAbs(dir) && isWithinDir(dir, m.target):
			if found.target == "" || isWithinDir(m.target, found.target) {
				found = m
			}
		case m.mayHoldData() && (!path.IsAbs(m.target) || strings.ContainsAny(m.target, "${<") ||
			dir != "/" && isWithinDir(m.target, dir)):
			known = false
		}
	}
	return found, known
}

const hostnameVariable = "HOSTNAME"

// variableReference matches $A, ${A}, $(A) and `a`.
var variableReference = lazyRegexp("(?:\\$[({]?|`)(\\w+)[)}`]?")

func (c *container) usesInstanceVariable(text string) bool {
	return slices.ContainsFunc(variableReference.FindAllStringSubmatch(text, -1), func(m []string) bool {
		return slices.Contains(c.instanceVariables, m[1]) || slices.Contains(c.instanceVariables, strings.ToUpper(m[1]))
	})
}

// dataStorage is like filesystem.storage. In addition, a directory that is named after the container
// is lost with it, even on a volume.
func (c *container) dataStorage(dirs Value, certain bool) Storage {
	if dirs.Text != "" && !strings.ContainsAny(dirs.Text, "${<,") {
		dirs.Text = resolvePath(c.workDir, dirs.Text)
	}
	if dirs.Unresolved != "" { // Compose takes the variable from the host
		return c.storage(dirs, certain)
	}
	named := c.usesInstanceVariable(dirs.Text)
	dirs.Text = strings.ReplaceAll(dirs.Text, "$"+hostnameVariable, hostnameVariable)
	storage := c.storage(dirs, certain)
	if named && !storage.Ephemeral && slices.ContainsFunc(c.mounts, mount.mayHoldData) {
		return perInstance.storage(variableReference.ReplaceAllString(dirs.Text, "$1"), dirs.At)
	}
	return storage
}

// addImageVolumes adds the anonymous volumes that an image declares. In Docker, each shadows the same
// path in a volume that is mounted at a parent directory.
func (c *container) addImageVolumes(dirs ...string) {
	for _, dir := range dirs {
		shadows := slices.ContainsFunc(c.mounts, func(m mount) bool { return m.mayHoldData() && isWithinDir(dir, m.target) })
		if shadows && c.root == containerLayer {
			c.mounts = slices.Insert(c.mounts, 0, mount{target: dir, medium: containerLayer})
		}
	}
}

// declaredStorage returns the storage that the values of a chart or of an operator's resource ask for.
func declaredStorage(values *node) (storage Storage) {
	for _, key := range []string{"persistence", "persistentVolume", "storage"} {
		for _, volume := range slices.Concat(values.get(key).list(), values.get(key, "volumes").list()) {
			if enabled := volume.get("enabled"); strings.EqualFold(enabled.text(), "false") {
				return podVolume.storage("", enabled.At)
			}
			if kind := volume.get("type"); kind.text() == "ephemeral" || kind.text() == "emptyDir" {
				return podVolume.storage("", kind.At)
			}
			for _, choice := range []*node{volume, volume.get("enabled"), volume.get("type")} {
				if templateMarker.MatchString(choice.text()) {
					storage = unknownMedium.storage("", choice.At)
				}
			}
		}
	}
	return storage
}
