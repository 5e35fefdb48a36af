// This file derives a Kafka broker's settings as the start script of its image does.

package configfile

import (
	"slices"
	"strings"
)

const (
	keyLogDirs      = "log.dirs"
	kafkaDefaultDir = "/tmp/kafka-logs"
	sampleDir       = "/tmp/kraft-combined-logs"
	// imageVolume is an anonymous volume of Apache's and Confluent's images.
	imageVolume = "/var/lib/kafka/data"
)

var (
	apacheImage    = lazyRegexp(`(^|/)apache/kafka`)
	confluentImage = lazyRegexp(`(^|/)(cp-(kafka|server|enterprise-kafka)|confluent-local)($|[:@])`)
	bitnamiImage   = lazyRegexp(`bitnami|-debian-\d+-r\d+`)
	directStart    = lazyRegexp(`kafka-server-start`)
	imageScript    = lazyRegexp(`docker/(run|configure)|start-kafka|/(run|setup)\.sh`)
	// launcherVariable matches the converted variables that Apache's image does not pass to the broker.
	launcherVariable = lazyRegexp(`opts$|^(version|jmx\.hostname)$|log4j`)
)

// sampleSettings returns the durability settings in which Kafka's sample config/server.properties
// differs from the broker's defaults.
func sampleSettings(at Position) (all []entry) {
	for _, key := range []string{
		"offsets.topic.replication.factor", "transaction.state.log.replication.factor", "transaction.state.log.min.isr",
	} {
		all = append(all, entry{key, Value{Text: "1", At: at, Default: true}})
	}
	return all
}

func (l *loader) addKafkaContainer(c *container, variables []entry) {
	settings, dir, remedy := l.kafkaImageSettings(c, variables)
	l.noteUnusedConfigFiles(c, remedy, "server.properties", "kafka.properties", "broker.properties")
	if apacheImage.MatchString(c.image.Text) || confluentImage.MatchString(c.image.Text) {
		c.addImageVolumes(imageVolume)
	}
	l.addServer(c, Kafka, dir, settings, optionAssignments(parseLongOptions(c.command), "override"))
}

// kafkaImageSettings returns a broker's settings, its default data directory, and how to make the
// image read a mounted file.
func (l *loader) kafkaImageSettings(c *container, variables []entry) (settings []entry, dir, remedy string) {
	image, sample := c.image.Text, sampleSettings(c.image.At)
	known := plainEnvImage.MatchString(image) || confluentImage.MatchString(image) || bitnamiImage.MatchString(image)
	named, isNamed := c.configFileFromCommand(kafkaConfigFile)
	file := func(paths ...string) []entry {
		if isNamed {
			return parseProperties(named)
		}
		return parseProperties(c.mountedFile(paths...))
	}
	switch {
	case c.commandMatches(directStart) && !c.commandMatches(imageScript) && named.path != "" &&
		(known || !isKafkaBroker(variables)):
		l.ignoreVariables(c, variables, "the command bypasses the image's start script")
		return file(), kafkaDefaultDir, "the command names another file"
	case apacheImage.MatchString(image):
		const path = "/mnt/shared/config/server.properties"
		settings, dir = slices.Concat(file(path), variables), kafkaDefaultDir
		if !slices.ContainsFunc(settings, func(e entry) bool { return !launcherVariable.MatchString(e.key) }) {
			settings = file("/etc/kafka/docker/server.properties")
		}
		if len(settings) == 0 {
			settings, dir = sample, sampleDir
		}
		return settings, dir, "mount it at " + path
	case bitnamiImage.MatchString(image):
		const path = "/bitnami/kafka/config/server.properties"
		if mounted := file("/opt"+path, path); mounted != nil {
			l.ignoreVariables(c, variables, "a mounted server.properties replaces all variables")
			return mounted, kafkaDefaultDir, "another file replaces it"
		}
		return slices.Concat(sample, l.withoutLogDir(c, variables)), "/bitnami/kafka/data", "mount it at " + path
	case imageName(image) == "confluent-local":
		return slices.Concat(sample, file(), l.withoutLogDir(c, variables)), sampleDir, "use KAFKA_ variables"
	case confluentImage.MatchString(image):
		return slices.Concat(file(), l.withoutLogDir(c, variables)), imageVolume, "use KAFKA_ variables"
	case strings.Contains(image, "wurstmeister/"):
		if mounted := file("/opt/kafka/config/server.properties"); mounted != nil {
			sample = slices.DeleteFunc(mounted, func(e entry) bool { return e.key == keyLogDirs })
		}
		return slices.Concat(sample, l.withoutLogDir(c, variables)), "/kafka/kafka-logs-$" + hostnameVariable, "use KAFKA_ variables"
	}
	c.markUnknownImage()
	mounted := file("/mnt/shared/config/server.properties", "/bitnami/kafka/config/server.properties", "server.properties")
	return slices.Concat(mounted, variables), "", ""
}

// withoutLogDir removes log.dir, for an image that sets log.dirs.
func (l *loader) withoutLogDir(c *container, variables []entry) []entry {
	l.ignoreVariables(c, selectAs(variables, "log.dir", "log.dir"), "log.dirs overrides it")
	return slices.DeleteFunc(variables, func(e entry) bool { return e.key == "log.dir" })
}

// durabilityKey matches the broker settings that affect durability. The user gets a note if one of
// them is ignored.
var durabilityKey = lazyRegexp(`replication\.factor$|^min\.insync\.replicas$|\.min\.isr$|^unclean\.|^log\.(flush\.|dirs?$)`)

func (l *loader) ignoreVariables(c *container, variables []entry, reason string) {
	l.markConsumed(variables)
	for _, e := range variables {
		if durabilityKey.MatchString(e.key) {
			c.noteIgnored(e.At, "this container", e.key, reason)
		}
	}
}
