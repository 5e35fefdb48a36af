// This file finds the configuration file and the directories of a RocketMQ server. The directories
// are those of its classes MessageStoreConfig and DLedgerCommitLog.

package configfile

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/assay-project/assay/internal/trends/semver"
)

// commitLogInRootSince is the first version whose default commit log is in storePathRootDir, and
// the first with storePathDLedgerCommitLog. Before it, the default is in the home directory.
const commitLogInRootSince = "4.9.4"

var (
	rocketCommand    = lazyRegexp(`mq(broker|controller|namesrv)$`)
	rocketBroker     = lazyRegexp(`mqbroker$`)
	rocketController = lazyRegexp(`mqcontroller$`)
	rocketImage      = lazyRegexp(`(^|/)apache(rocketmq)?/rocketmq($|[:@])`)
)

func (l *loader) addRocketMQContainer(c *container) {
	version, _ := lookup(imageVersion(RocketMQ, c.image), KeyVersion)
	if rocketImage.MatchString(c.image.Text) && version.Text != "" && version.Caveat == "" {
		c.workDir = resolvePath("/home/rocketmq/rocketmq-"+version.Text+"/bin", c.workDir)
	}
	src, _ := c.configFileFromCommand(confFile)
	file := parseProperties(src)
	if !c.commandMatches(rocketBroker) {
		if hasKey(file, rocketControllerKey) || c.commandMatches(rocketController) {
			dir, stated := lookup(file, keyControllerDir)
			dir.At = cmp.Or(dir.At, c.At)
			c.Storage = c.dataStorage(dir, stated)
			l.addScope(c.withKind(RocketMQ, Controller), file, imageVersion(RocketMQ, c.image), c.derivedSettings)
		}
		return
	}
	l.noteUnusedConfigFiles(c, "name it with mqbroker -c", "broker.conf")
	l.addServer(c, RocketMQ, c.rocketMQHome(), file)
}

var homeProperty = lazyRegexp(`-Duser\.home`)

// rocketMQHome returns the home directory of the broker's user, or "" if it is unknown.
func (c *container) rocketMQHome() string {
	setsHome := c.commandMatches(homeProperty) ||
		slices.ContainsFunc(c.env, func(e entry) bool { return homeProperty.MatchString(e.Text) })
	if setsHome || !rocketImage.MatchString(c.image.Text) {
		return ""
	}
	user, _, _ := strings.Cut(c.user, ":")
	return map[string]string{"": "/home/rocketmq", "root": "/root", "0": "/root"}[user]
}

// rocketMQStorage returns the storage of a broker's messages, whose directory depends on its mode and
// version.
func (l *loader) rocketMQStorage(settings []entry, home Value, storageOf func(dir Value) Storage) Storage {
	below := func(dir Value, name string) Value {
		if dir.Text != "" {
			dir.Text = path.Join(dir.Text, name)
		}
		return dir
	}
	directory := func(key string, fallback Value) Value {
		dir, _ := statedDirectory(settings, key, "")
		return cmp.Or(dir, fallback)
	}
	root := directory("storePathRootDir", below(home, "store"))
	current := storageOf(directory("storePathCommitLog", below(root, "commitlog")))
	older := storageOf(directory("storePathCommitLog", below(home, "store/commitlog")))
	if mode, _ := lookup(settings, "enableDLegerCommitLog"); strings.EqualFold(mode.Text, "true") {
		id, _ := lookup(settings, "dLegerSelfId")
		data := below(root, "dledger-"+id.Text+"/data")
		current, older = storageOf(directory("storePathDLedgerCommitLog", data)), storageOf(data)
	}

	version, _ := lookup(settings, KeyVersion)
	if l.version != "" {
		version = Value{Text: l.version}
	}
	isVersionCertain := version.Text != "" && version.Caveat == "" && version.Assumed == ""
	switch {
	case semver.Before(version.Text, commitLogInRootSince):
		current = older
	case current.Reason == "" && older.Reason != "" && !isVersionCertain:
		current = uncertainStorage("versions before "+commitLogInRootSince+" use another directory, so state "+
			"the version with --target rocketmq@VERSION", older.At)
	}
	// The messages survive without the root directory, but their topics and consume queues do not.
	indexes := storageOf(root)
	indexes.Ephemeral = false
	return cmp.Or(current, indexes)
}
