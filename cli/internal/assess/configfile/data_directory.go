// This file finds the directory in which a server stores its messages. Storage counts as persistent
// only if that directory is known for certain, and is otherwise an assumption.

package configfile

import (
	"cmp"
	"path"
	"slices"
	"strings"
)

const natsDefaultDir = "/tmp/nats/jetstream"

// storageFunc returns the storage of a list of directories. If their paths are uncertain, any volume
// may hold the data.
type storageFunc func(dirs Value, certain bool) Storage

// statedDirectory returns the directory that a key names, or a subdirectory of it.
func statedDirectory(settings []entry, key, subdirectory string) (dir Value, stated bool) {
	dir, _ = lookup(settings, key)
	if dir.Unresolved == "" && (dir.Text == "" || dir.Text == "null") {
		return Value{}, false
	}
	if dir.Text != "" {
		dir.Text = path.Clean(dir.Text + subdirectory)
	}
	return dir, true
}

// dataDirectory returns the data directories of Kafka, Redis or NATS, and reports whether the
// settings specify any.
func dataDirectory(system System, settings []entry) (Value, bool) {
	keys, subdirectory := []string{keyLogDirs, "log.dir"}, ""
	switch system {
	case Redis:
		keys = []string{"dir"}
	case NATS:
		keys, subdirectory = []string{keyStoreDir, "jetstream.store", "jetstream.storedir", "store_dir", "storedir"}, "/jetstream"
	}
	for _, key := range keys {
		if dir, stated := statedDirectory(settings, key, subdirectory); stated {
			return dir, true
		}
	}
	return Value{}, false
}

// locateData sets the storage of a server. defaultDir is its data directory unless the settings
// specify one, or "" if that is unknown. For RocketMQ, it is the user's home directory.
func (l *loader) locateData(s *Scope, settings []entry, defaultDir string, storageOf storageFunc) {
	fallback := Value{Text: defaultDir, At: s.At, Default: true}
	storageOfDir := func(dir Value) Storage { return storageOf(dir, !dir.Default || len(s.Gaps) == 0) }
	var storage Storage
	if s.System == RocketMQ {
		storage = l.rocketMQStorage(settings, fallback, storageOfDir)
	} else {
		dir, _ := dataDirectory(s.System, settings)
		storage = storageOfDir(cmp.Or(dir, fallback))
	}
	s.Storage, s.dataLocated = cmp.Or(storage, s.Storage), true
	s.setMetadataStorage(settings, storageOf)
}

// setMetadataStorage records the storage of a KRaft controller's log, if it has its own directory.
func (s *Scope) setMetadataStorage(settings []entry, storageOf storageFunc) {
	roles, _ := lookup(settings, keyRoles)
	switch dir, stated := statedDirectory(settings, keyMetadataDir, ""); {
	case !stated:
	case roles.Text == string(Controller):
		s.Storage = storageOf(dir, true)
	case strings.Contains(roles.Text, string(Controller)):
		s.Metadata = storageOf(dir, true)
	}
}

// addServer adds the server of a container. defaultDir is as for locateData.
func (l *loader) addServer(c *container, system System, defaultDir string, layers ...[]entry) {
	s := c.withKind(system, Broker)
	settings := slices.Concat(slices.Concat(layers...), imageVersion(system, c.image), c.derivedSettings)
	if c.complete {
		l.locateData(&s, settings, defaultDir, c.dataStorage)
	}
	l.addScope(s, settings)
}

// addHostServer adds a server from its own configuration file.
func (l *loader) addHostServer(s Scope, settings []entry) {
	// Redis uses its working directory, and the rest of an incomplete file may name a directory.
	defaultDir := map[System]string{Kafka: kafkaDefaultDir, NATS: natsDefaultDir, RocketMQ: "/home"}[s.System]
	if s.Fragment {
		defaultDir = ""
	}
	l.locateData(&s, settings, defaultDir, hostFilesystem().storage)
	l.addScope(s, settings)
}

// assumeUnresolvedStorage turns persistent storage into an assumption, unless the server's data
// directory was located and all of its configuration was read.
func (s *Scope) assumeUnresolvedStorage() {
	switch {
	case s.Storage.Reason != "":
	case !s.dataLocated:
		s.Storage = UnknownStorage(s.At)
	case len(s.Gaps) > 0:
		s.Storage = uncertainStorage(s.Gaps[0].String(), s.Gaps[0].at)
	case s.excerpt:
		s.Storage = uncertainStorage(excerptCaveat, s.At)
	}
}
